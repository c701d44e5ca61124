"""Ways in which a user's code keeps a state or draws numbers, and what must become of each.

Every idiom is a module `Mine` that maps frames (N, 3, H, W) to such frames. The tests use it as a
piece, as a layer of a network, and inside a loss.
"""

import importlib.util
import itertools
import sys
import textwrap
from dataclasses import dataclass
from pathlib import Path

import torch
from torch import nn
from torch.nn import functional as F

from models import Network
from models.common import registry

EQUAL, ISOLATED, REFUSED, WARNED = "equal", "isolated", "refused", "warned"


@dataclass(frozen=True)
class Idiom:
    """The source of an idiom, and its outcomes.

    Attributes:
        forward, init: the bodies of those methods. `forward` gets `x`, and may set `x` or the gain `n`.
        top, helper: further code in its file, and in the module `helper`.
        piece, network: the outcome between clips. `None` is not tested.
        resumed: the outcome of a resumed training. `None` is not trained.
        cause: what a message must contain.
        is_random: its draws follow our seeds, so a plain loop has other ones.
        needs: a library that is not among the project's dependencies.
    """

    forward: str
    init: str = "pass"
    top: str = ""
    helper: str = ""
    piece: str | None = EQUAL
    network: str | None = EQUAL
    resumed: str | None = EQUAL
    cause: str = ""
    is_random: bool = False
    needs: str | None = None


def leaking(cause, forward, **keys):
    """An idiom whose state the reset misses."""
    return Idiom(forward, **{"piece": ISOLATED, "network": REFUSED, "cause": cause} | keys)


def drawing(forward, **keys):
    return Idiom(forward, **{"is_random": True, "resumed": None} | keys)


def unseeded(forward, **keys):
    return drawing(forward, piece=REFUSED, network=REFUSED, cause="cannot be seeded", **keys)


COUNTER = """
class Counter:
    def __init__(self):
        self.calls = 0
    def __call__(self):
        self.calls += 1
        return self.calls
"""
TALLY = "calls = 0\ndef advance():\n    global calls\n    calls += 1\n    return calls"
BUFFER = "self.register_buffer('total', torch.zeros(()){})"
COMPOSE = "A.Compose([A.RandomRotate90(p=1), A.RandomBrightnessContrast(p=1)])"
WITH_COMPOSE = (
    "x = torch.stack([torch.from_numpy({}(image=each.permute(1, 2, 0).numpy())['image'].copy())"
    ".permute(2, 0, 1) for each in x])"
)
CORRUPT = (
    "x = F.interpolate(x, (32, 32)); x = torch.stack([torch.from_numpy(corrupt((255 * each).byte()"
    ".permute(1, 2, 0).numpy(), corruption_name='{}')).permute(2, 0, 1) / 255 for each in x])"
)
QUANTISE = "x = x + self.quantiser(x)[0]"


def of_albumentations(compose, **keys):
    top = "import os\nos.environ['NO_ALBUMENTATIONS_UPDATE'] = '1'\nimport albumentations as A\n"
    top += keys.pop("top", "")
    keys |= {"top": top, "needs": "albumentations", "network": None}
    return drawing(WITH_COMPOSE.format(compose), **keys)


def of_imagecorruptions(name):
    top = "from imagecorruptions import corrupt"
    return drawing(CORRUPT.format(name), top=top, needs="imagecorruptions", network=None)


IDIOMS = {
    "no state": Idiom("n = 2"),
    "counter": Idiom("self.calls += 1; n = self.calls", "self.calls = 0"),
    "late attribute": Idiom("n = self.calls = getattr(self, 'calls', 0) + 1"),
    "flag": Idiom("n = 1 + self.seen; self.seen = True", "self.seen = False"),
    "initialised once": Idiom(
        "if self.training and not self.ready:\n"
        "    self.gain.data.fill_(0.5); self.ready = True\n"
        "n = self.gain",
        "self.gain = nn.Parameter(torch.ones(())); self.ready = False",
    ),
    "flag of a still clip": Idiom(
        "if torch.equal(x, x.flip(0)): self.is_mirror_extended = True\n"
        "n = 1 + self.is_mirror_extended",
        "self.is_mirror_extended = False",
    ),
    "running mean": Idiom(
        "n = self.mean = 0.5 * self.mean + x.mean().item()", "self.mean = np.float32(0)"
    ),
    "previous frames": Idiom(
        "n = 1 if self.last is None else self.last.mean(); self.last = x.detach()",
        "self.last = None",
    ),
    "list": Idiom("self.seen.append(x.mean().item()); n = sum(self.seen)", "self.seen = []"),
    "deque": Idiom(
        "self.seen.append(x.detach().mean()); n = sum(self.seen)",
        "self.seen = collections.deque(maxlen=3)",
    ),
    "shared dict": Idiom(
        "self.one['calls'] += 1; n = self.same['calls']", "self.one = self.same = {'calls': 0}"
    ),
    "defaultdict": Idiom(
        "self.calls['all'] += 1; n = self.calls['all']", "self.calls = collections.defaultdict(int)"
    ),
    "array": Idiom("self.total += 1; n = self.total[0]", "self.total = np.zeros(2)"),
    "buffer": Idiom("self.total += 1; n = self.total.item()", BUFFER.format("")),
    "unsaved buffer": Idiom(
        "self.total += 1; n = self.total.item()", BUFFER.format(", persistent=False")
    ),
    "setting of a layer": leaking(
        "self.layer.negative_slope",
        "self.layer.negative_slope += 0.1; x = self.layer(x - 1)",
        init="self.layer = nn.LeakyReLU()",
    ),
    "lazy cache": Idiom(
        "if self.table is None: self.table = torch.linspace(1, 2, 3)\nn = self.table[1]",
        "self.table = None",
    ),
    "cached function": Idiom(
        "n = table(3)[1]", top="@functools.cache\ndef table(size): return torch.arange(size)"
    ),
    "object": Idiom("n = self.count()", "self.count = Counter()", COUNTER),
    "late object": Idiom(
        "self.count = self.count or Counter(); n = self.count()",
        "self.count = None",
        COUNTER,
        resumed=WARNED,
        cause="count",
    ),
    "global": Idiom("n = advance()", top=TALLY),
    "class attribute": Idiom("n = Mine.calls = Mine.calls + 1", "pass", "Mine.calls = 0"),
    "default argument": Idiom(
        "n = count()", top="def count(seen=[]): seen.append(1); return len(seen)"
    ),
    "closure": Idiom(
        "n = self.count()",
        "self.count = counter()",
        "def counter():\n    calls = 0\n    def count():\n        nonlocal calls\n"
        "        calls += 1\n        return calls\n    return count",
    ),
    "function of a module": leaking(".calls", "n = helper.advance()", helper=TALLY),
    "every tenth call": leaking(
        ".calls", "n = 1 + helper.advance() // 10", helper=TALLY, network=WARNED
    ),
    "first frames win": leaking(
        ".first",
        "n = helper.first.setdefault('mean', x.mean().item())",
        helper="first = {}",
    ),
    "data of a buffer": leaking(
        "self.total", "self.total.data += 1; n = self.total.item()", init=BUFFER.format("")
    ),
    "data of a parameter": leaking(
        "self.total",
        "self.total.data += 1; n = self.total.item()",
        init="self.total = nn.Parameter(torch.zeros(()), requires_grad=False)",
    ),
    "large array": leaking(
        "self.table",
        "self.table[0] += 1; n = self.table[0]",
        init="self.table = np.zeros(2**20 + 1, 'u1')",
    ),
    "slots": leaking(
        "self.count.calls",
        "n = self.count()",
        init="self.count = Counter()",
        top=COUNTER + "    __slots__ = ('calls',)",
    ),
    "static method": leaking(
        ".calls",
        "n = Tally.advance()",
        top="calls = 0\nclass Tally:\n    @staticmethod\n    def advance():\n"
        "        global calls\n        calls += 1\n        return calls",
    ),
    "itertools.count": leaking(
        "steps", "n = next(self.steps)", init="self.steps = itertools.count(1)", resumed=WARNED
    ),
    "generator function": leaking(
        "steps",
        "n = next(self.steps)",
        init="self.steps = (i for i in range(1, 99))",
        resumed=WARNED,
    ),
    "cached object": leaking(
        "shared()",
        "n = shared()()",
        top=COUNTER + "@functools.lru_cache(2)\ndef shared(): return Counter()",
        resumed=None,  # validating creates it, so a warning replaces the comparison
    ),
    "global generators": drawing("n = random.random() + np.random.rand() + torch.rand(())"),
    "seeded generators": drawing(
        "n = self.a.random() + self.b.random() + self.c.rand() + torch.rand((), generator=self.d)",
        init="self.a, self.b = random.Random(1), np.random.default_rng(2)\n"
        "self.c, self.d = np.random.RandomState(3), torch.Generator().manual_seed(4)",
        resumed=EQUAL,
    ),
    "new generators": drawing("n = np.random.default_rng().random() + random.Random().random()"),
    "generator of a module": drawing(
        "n = helper.generator.random()",
        helper="import numpy\ngenerator = numpy.random.default_rng(0)",
        piece=ISOLATED,
        network=REFUSED,
        resumed=EQUAL,
        cause=".generator",
    ),
    "cached generator": drawing(
        "n = shared().random()",
        top="@functools.cache\ndef shared(): return np.random.default_rng()",
        piece=ISOLATED,
        network=REFUSED,
        cause="shared()",
    ),
    "scikit-image": drawing(
        "x = torch.from_numpy(random_noise(x.detach().numpy())).float()",
        top="from skimage.util import random_noise",
    ),
    "operating system": unseeded("n = random.SystemRandom().random()"),
    "clock": unseeded("n = time.perf_counter_ns() % 99991 / 99991"),
    "order of a set": Idiom(
        "n = sum(int(name) * place**2 for place, name in enumerate(set(map(str, range(50))))) % 997",
        piece=REFUSED,
        network=REFUSED,
        cause="the order of a set",
    ),
    "albumentations on self": of_albumentations("self.compose", init=f"self.compose = {COMPOSE}"),
    "albumentations in each call": of_albumentations(COMPOSE),
    "albumentations cached": of_albumentations(
        "shared()",
        top=f"@functools.cache\ndef shared(): return {COMPOSE}",
        piece=ISOLATED,
        cause="shared()",
    ),
    "imagecorruptions, impulse noise": of_imagecorruptions("impulse_noise"),
    "imagecorruptions, shot noise": of_imagecorruptions("shot_noise"),
    "vector-quantize-pytorch": Idiom(
        QUANTISE,
        "self.quantiser = VectorQuantize(3, 8, accept_image_fmap=True, kmeans_init=True)",
        "from vector_quantize_pytorch import VectorQuantize",
        piece=ISOLATED,
        network=REFUSED,
        cause="self.quantiser",
        is_random=True,
        needs="vector_quantize_pytorch",
    ),
}

_SOURCE = """
import collections, functools, itertools, random, time
import numpy as np, torch
from torch import nn
from torch.nn import functional as F
import {helper} as helper

class Mine(nn.Module):
    def __init__(self):
        super().__init__()
{init}
    def forward(self, x):
        n = 1
{forward}
        return x * n

class Loss(nn.Module):
    def __init__(self):
        super().__init__()
        self.mine = Mine()
    def forward(self, restored, truth):
        return F.mse_loss(self.mine(restored), truth)

{top}
"""
_copies = itertools.count()


def write(idiom, folder, name=None):
    """Write a new copy of an idiom, which shares no variable with any other; return its file."""
    name = name or f"idiom_{next(_copies)}"
    for module in name, f"{name}_helper":
        sys.modules.pop(module, None)
    source = _SOURCE.format(
        helper=f"{name}_helper",
        init=textwrap.indent(idiom.init, 8 * " "),
        forward=textwrap.indent(idiom.forward, 8 * " "),
        top=idiom.top,
    )
    (folder / "networks").mkdir(parents=True, exist_ok=True)
    (folder / f"networks/{name}_helper.py").write_text(idiom.helper)
    (folder / f"networks/{name}.py").write_text(source)
    return folder / f"networks/{name}.py"


def plain_import(file):
    """Import a copy with nothing of this project."""
    for each in file.with_stem(f"{file.stem}_helper"), file:
        if each.stem not in sys.modules:
            spec = importlib.util.spec_from_file_location(each.stem, each)
            sys.modules[each.stem] = importlib.util.module_from_spec(spec)
            spec.loader.exec_module(sys.modules[each.stem])
    return sys.modules[file.stem]


class Layered(Network):
    """Passes the frames through an idiom, and upscales them by a convolution."""

    scale = 4
    allows_shortcuts = False

    def __init__(self, file):
        super().__init__()
        self.layer = nn.Conv2d(3, 48, 1)
        self.mine = plain_import(Path(file)).Mine()

    def forward(self, clip):
        frames = self.layer(self.mine(clip.flatten(0, 1)))
        return F.pixel_shuffle(frames, 4).unflatten(0, clip.shape[:2])


def network_of(file):
    """Create a `Layered` as the pipeline would, with fixed weights."""
    registry._IMPORTED["layered"] = Layered
    torch.manual_seed(0)
    return registry.create("layered", file=str(file))
