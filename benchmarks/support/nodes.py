"""A Ray cluster of several nodes on this machine's loopback address."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager

from ray.cluster_utils import Cluster

from pipelines.runtime.shortcuts.local_ray import local_ray
from pipelines.runtime.shortcuts.loopback import on_loopback
from pipelines.support.patching import with_items


@contextmanager
def one_core_nodes(count: int) -> Iterator[Cluster]:
    """Run `count` nodes of one core each during the block, and point `RAY_ADDRESS` to them."""
    with on_loopback(), local_ray():
        cluster = Cluster(shutdown_at_exit=False)
        try:
            for _ in range(count):
                cluster.add_node(num_cpus=1, object_store_memory=2**29, include_dashboard=False)
            with with_items(os.environ, {"RAY_ADDRESS": cluster.address}):
                yield cluster
        finally:
            cluster.shutdown()
