"""From results to tables, comparisons and answers."""
