"""Joins finished clips into shard files, on the nodes whose workers wrote the clips."""

from __future__ import annotations

import logging
import shutil
from collections import deque
from collections.abc import Sequence
from pathlib import Path
from uuid import uuid4

import ray
from ray import ObjectRef
from ray.exceptions import RayError, RayTaskError
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

from pipelines.clips.storage import writer

log = logging.getLogger(__name__)


def join(shards: writer.Shards, nodes: Sequence[str], drafts: Path, label: str) -> None:
    """Join finished clips into shard files, in parallel on the given Ray nodes.

    The driver writes the shards itself if no node is available or there is only one shard. The
    tasks reserve no core; otherwise a finished stage could wait behind a training that has taken
    all cores in the meantime.

    Args:
        shards: the clips of each shard, by the shard's path.
        nodes: the ids of nodes that see the clips' files. Each entry runs one task at a time, so a
            node that is listed twice runs two.
        drafts: the folder in which a task writes its shard, before the driver moves it into place.
        label: the prefix of warnings.
    """
    waiting = deque(shards)
    idle = list(nodes) if len(shards) > 1 else []
    running: dict[ObjectRef[None], tuple[Path, Path, str]] = {}
    task = ray.remote(writer.join)
    while running or (waiting and idle):
        while waiting and idle:
            shard = waiting.popleft()
            draft = drafts / f"{uuid4().hex}.arrow"
            node = idle.pop()
            on_node = NodeAffinitySchedulingStrategy(node, soft=False)
            call = task.options(num_cpus=0, max_retries=0, scheduling_strategy=on_node).remote(
                {draft: shards[shard]}
            )
            running[call] = shard, draft, node
        (call,), _ = ray.wait(list(running))
        shard, draft, node = running.pop(call)
        try:
            ray.get(call)
        except RayError as error:
            if isinstance(error, RayTaskError) and isinstance(error.cause, OSError):
                raise error.cause from error
            log.warning(
                f"{label}: a worker was lost ({type(error).__name__}): writing {shard.name} again"
            )
            draft.unlink(missing_ok=True)
            waiting.append(shard)
        else:
            shutil.move(draft, shard)
            idle.append(node)
    writer.join({shard: shards[shard] for shard in waiting})
