"""Work on Ray: the cluster, the pool of workers, and trainings."""
