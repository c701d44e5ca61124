"""The defaults that are read from a network's source are those of its constructor."""

import inspect

import pytest

from models.common.registry import network_class
from pipelines.runtime.reuse import option_defaults


@pytest.mark.parametrize("method", ["basicvsr", "safmn", "lite"])
def test_defaults_are_those_of_the_signature(method, tmp_path):
    parameters = inspect.signature(network_class(method)).parameters
    found = option_defaults.find(tmp_path, method, None)
    assert found == {name: parameters[name].default for name in found}


def test_a_named_class_is_read_without_being_imported(tmp_path):
    (tmp_path / "mine.py").write_text(
        "import absent\n"
        "class Other:\n    def __init__(self, width=1): ...\n"
        "class Net:\n    def __init__(self, scale, width=64, act=absent.f, *, bias=True, depth): ...\n"
    )
    assert option_defaults.find(tmp_path, "mine", "mine.py:Net") == {"width": 64, "bias": True}
    assert option_defaults.find(tmp_path, "mine", "gone.py:Net") == {}
