"""Joins finished clips to shards on the nodes whose workers have written them."""

from __future__ import annotations

import shutil
import sys
from collections import deque
from collections.abc import Sequence
from pathlib import Path
from uuid import uuid4

import ray
from ray import ObjectRef
from ray.exceptions import RayError, RayTaskError
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

from pipelines.clips.storage import writer


def join(shards: writer.Shards, nodes: Sequence[str], drafts: Path, label: str) -> None:
    """Write shards in Ray tasks, one at a time for each entry of `nodes`. The driver writes them if there is no node, or only one shard.

    The tasks reserve no core: a finished stage would otherwise wait for one behind a training that has taken them meanwhile.
    """
    waiting, idle = deque(shards), list(nodes) if len(shards) > 1 else []
    running: dict[ObjectRef[None], tuple[Path, Path, str]] = {}
    task = ray.remote(writer.join)
    while running or (waiting and idle):
        while waiting and idle:
            shard, draft, node = waiting.popleft(), drafts / f"{uuid4().hex}.arrow", idle.pop()
            there = NodeAffinitySchedulingStrategy(node, soft=False)
            call = task.options(num_cpus=0, max_retries=0, scheduling_strategy=there).remote(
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
            print(
                f"{label}: a worker was lost ({type(error).__name__}): writing {shard.name} again",
                file=sys.stderr,
            )
            draft.unlink(missing_ok=True)
            waiting.append(shard)
        else:
            shutil.move(draft, shard)
            idle.append(node)
    writer.join({shard: shards[shard] for shard in waiting})
