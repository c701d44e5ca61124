"""The `VSR_*` environment variables, each with its type, default and meaning.

They control where work runs and which inputs are accepted, never what a stage computes. A value is
read at every use, because stages and tests set variables at run time. The comment above a variable
is its entry in docs/reference/environment.md, unless it begins with "Internal".
"""

from __future__ import annotations

import math
import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from pipelines.support.errors import VSRError


@dataclass
class Setting[Value, Default]:
    """An environment variable. `expected` completes the error message "set it to …"."""

    name: str
    default: Default
    parse: Callable[[str], Value]
    expected: str = ""
    valid: Callable[[str], bool] = bool

    def get(self) -> Value | Default:
        """Return the current value, or the default if the variable is unset or empty.

        Raises:
            VSRError: `valid` rejects the text, or it cannot be parsed.
        """
        text = os.environ.get(self.name)
        if not text:
            return self.default
        with suppress(ValueError):
            if self.valid(text):
                return self.parse(text)
        raise VSRError(f"{self.name} is {text!r}: set it to {self.expected}.")


def integer[Default](
    name: str, default: Default, expected: str = "a whole number, at least 1", least: int = 1
) -> Setting[int, Default]:
    """Declare a variable that holds an integer of at least `least`."""
    return Setting(name, default, int, expected, lambda text: int(text) >= least)


_ON = ("true", "yes", "on")
_OFF = ("0", "false", "no", "off")


def switch[Default](name: str, default: Default) -> Setting[bool, Default]:
    """Declare a variable that is on (1, true, yes, on) or off (0, false, no, off), in any case."""
    expected = "1 or 0 (true, yes, on, false, no and off work too)"
    return Setting(name, default, _is_on, expected, _is_switch)


def _is_switch(text: str) -> bool:
    word = text.strip().lower()
    return word.isdecimal() or word in _ON or word in _OFF


def _is_on(text: str) -> bool:
    return text.strip().lower() not in _OFF


def _folders(text: str) -> list[Path]:
    return [Path(name) for name in text.split(os.pathsep) if name]


@dataclass(frozen=True)
class Limit:
    """An upper limit, counted in `unit`. The environment `variable` overrides `default`."""

    variable: str
    default: int
    unit: str

    @property
    def most(self) -> int:
        """The current limit. Raises `VSRError` if the variable is not a positive integer."""
        expected = f"a number of {self.unit}, such as {2 * self.default}"
        return integer(self.variable, self.default, expected).get()

    def check(self, amount: int, what: str) -> None:
        """Raise `VSRError` if `amount` exceeds the limit. The message starts with `what`."""
        if amount > self.most:
            raise VSRError(
                f"{what}, above the limit of {self.most:,} {self.unit}: if that is intended, "
                f"raise {self.variable}."
            )


# The cores of a local cluster; by default all.
WORKERS = integer("VSR_WORKERS", None, "a whole number of cores, at least 1")
# A stage whose estimated work on one core is shorter than this runs without Ray; 0 for never.
SMALL_SECONDS = integer("VSR_SMALL_SECONDS", 10, "a whole number of seconds", least=0)
# The GPUs that a stage with a network asks for; 0 for the CPU. By default, those of the cluster.
GPUS = integer("VSR_GPUS", None, "a whole number of GPUs, or to 0 for the CPU", least=0)
# The seconds that it waits for them. A new node has to boot and download the container image.
GPU_WAIT = integer("VSR_GPU_WAIT", 1200, "a whole number of seconds", least=0)
# The fraction of a GPU that each worker of a pool reserves.
GPU_SHARE = Setting(
    "VSR_GPU_SHARE", 1.0, float, "a number above 0 and at most 1", lambda text: 0 < float(text) <= 1
)
# On a cluster's node: the GB for copies of the driver's files; by default half of the free disk.
NODE_CACHE = Setting(
    "VSR_NODE_CACHE",
    None,
    float,
    "the size of the file cache on a node in GB, above 0",
    lambda text: 1 <= float(text) * 1e9 < math.inf,
)
# 1 if all nodes see the workspace and the weights at the same paths, so that they copy no files.
SHARED_DISK = switch("VSR_SHARED_DISK", default=False)
# The most GB of restored frames that wait in TMPDIR under `vsr restore --cluster`.
SPOOL = Setting(
    "VSR_SPOOL", 8.0, float, "a size in GB, above 0", lambda text: 1 <= float(text) * 1e9 < math.inf
)
# 0 runs DVC and Ray without the patches that only save time.
SHORTCUTS = switch("VSR_SHORTCUTS", default=True)
# 0 starts a run even if its estimate exceeds the free disk space, as on a compressing file system.
CHECK_DISK = switch("VSR_CHECK_DISK", default=True)
# 1 shows the traceback of every error, as `--debug` does.
DEBUG = Setting("VSR_DEBUG", False, _is_on)  # refuses no value: it is read while errors are printed
# 1 runs all work of a stage in the stage's own process, without Ray, as `vsr debug` does.
IN_PROCESS = switch("VSR_IN_PROCESS", default=False)
# The git branch whose aliases and runs a report updates in MLflow; by default the one that is
# checked out. Set it on a detached HEAD, as in CI.
BRANCH = Setting("VSR_BRANCH", None, str)
# On a cluster's head: the folder in which submitted jobs run, or keep their checkpoints.
JOBS = Setting("VSR_JOBS", "~/vsr-jobs", str)  # `runtime/job.py` cannot import it, and repeats it

# The processes of a training; by default one per GPU while more GPUs shorten a step, else one.
TRAIN_WORKERS = integer("VSR_TRAIN_WORKERS", None)
# The cores of each; by default its share of a node's. Without GPUs, parallel stages divide that.
TRAIN_CPUS = integer("VSR_TRAIN_CPUS", None)
# The most samples that a training process computes at a time; by default its share of the batch,
# halved until it fits into the GPU.
TRAIN_MICROBATCH = integer("VSR_TRAIN_MICROBATCH", None)
# 1 shards the optimiser's state across the training processes, which saves memory.
TRAIN_SHARDED = switch("VSR_TRAIN_SHARDED", default=None)
# Where trainings copy their checkpoints, such as `s3://bucket/prefix`, to resume when the driver's
# disk is lost.
CHECKPOINTS = Setting("VSR_CHECKPOINTS", None, str)
# The most seconds between a training's checkpoints. It also writes one after each validation.
CHECKPOINT_SECONDS = integer("VSR_CHECKPOINT_SECONDS", 600)
# The seconds without a step after which each worker of a training says which line it is running.
STALL_SECONDS = integer("VSR_STALL_SECONDS", 300)
# A Unix time at which trainings write an extra checkpoint. The Slurm job sets it.
CHECKPOINT_AT = integer("VSR_CHECKPOINT_AT", None)

# Colon-separated folders that are searched for weights before `~/.cache/vsr` and the publishers.
WEIGHTS = Setting("VSR_WEIGHTS", (), _folders)
# The same for data sets, whose cache is `~/.cache/vsr/datasets`.
DATA = Setting("VSR_DATA", (), _folders)
# A folder of your own networks, outside a workspace. A workspace always uses its `networks/`.
NETWORKS = Setting("VSR_NETWORKS", None, str)  # read by `models.common.registry`
# 1 downloads nothing, and says at once what is missing.
OFFLINE = switch("VSR_OFFLINE", default=False)

# The most pixels of an input frame. The default equals 16384×8192.
MAX_PIXELS = Limit("VSR_MAX_PIXELS", 2**27, "pixels")
# The most pixels of a restored frame. 8K, upscaled four times, fits into the default.
MAX_OUTPUT_PIXELS = Limit("VSR_MAX_OUTPUT_PIXELS", 2**29, "pixels")
# The greatest depth of the folders that are searched for clips.
MAX_DEPTH = Limit("VSR_MAX_DEPTH", 32, "levels")
# The most bytes of a file that lists clips. The longest list of Vimeo-90K has 2 MB.
MAX_LIST_BYTES = Limit("VSR_MAX_LIST_BYTES", 2**25, "bytes")
# The most values in a YAML file, with its aliases expanded. The shipped recipes have a thirtieth.
MAX_YAML_VALUES = Limit("VSR_MAX_YAML_VALUES", 1_000_000, "values")
# The most GB that an archive may unpack to. Vimeo-90K, the largest data set, has 82 GB.
MAX_UNPACKED_GB = Setting("VSR_MAX_UNPACKED_GB", 200, float, "a number of gigabytes")

# Internal, set by `vsr repro`: the number of stages that share the cluster.
PARALLEL_STAGES = integer("VSR_PARALLEL_STAGES", 1)
# Internal, likewise: the address of the local cluster that it started for them.
OWN_CLUSTER = Setting("VSR_OWN_CLUSTER", None, str)
# Internal, likewise: stages attach data to their lines; see `console/status.py`.
STATUS = switch("VSR_STATUS", default=False)
# Internal: the workspace whose cells and footage the running command has already recorded.
REFRESHED = Setting("VSR_REFRESHED", None, str)
# Internal: the file through which a stage tells DVC the code and params that it ran.
RAN_WITH = Setting("VSR_RAN_WITH", None, str)
# Internal: set for the stages of a `dvc repro` that has run the stage `code`.
CODE_IS_FRESH = switch("VSR_CODE_IS_FRESH", default=False)
# Internal: set for the stages of `dvc repro --force`, which reuse no finished work.
FORCED = switch("VSR_FORCED", default=False)
# Internal: the scratch workspace of `vsr repro --trial`.
TRIAL = Setting("VSR_TRIAL", None, str)
# Internal: socket of the fork server. The server and its client are scripts that read it directly.
FORK_SERVER = Setting("VSR_FORK_SERVER", None, str)
# Internal: set for forked stages whose cluster is the user's, and so may lack this code.
SEND_CODE = switch("VSR_SEND_CODE", default=False)
