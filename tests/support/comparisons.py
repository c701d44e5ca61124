"""A study that is one comparison, on generated clips."""

from tests.support import choices

NINE = ["dcgu", "seem", "dap", "rdg", "ada_vsr", "sdatc", "star", "basicvsr", "edvr"]
FIVE = ["bi_x4", "bd_x4", "aniso_x4", "crf25_x4", "bi_x4_t2"]


def collage(seed, side=256, frames=33, **clips):
    entry = {"kind": "collage", "source": "data/code/parallax.json", "seed": seed}
    return entry | {"height": side, "width": side, "frames": frames, "clips": clips}


def study(**keys):
    """The tree of `choices.put` for the comparison `papers`, with these keys in place of its own."""
    shipped = choices.shipped()
    return {
        "corpora": {"own": collage(1, side=512, train=2, validation=1, test=1)},
        "comparisons": {"papers": {"methods": NINE, "corpus": "own", "degradations": FIVE} | keys},
        "methods": shipped["methods"],
        "recipes": shipped["recipes"],
    }
