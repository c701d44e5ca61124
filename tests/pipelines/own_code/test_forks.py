"""Classes of a fork that is laid out like BasicSR load without its other packages."""

import textwrap

import pytest

from pipelines.own_code import OwnCodeError, Piece
from pipelines.params.own_code import OwnCode
from pipelines.support.importing import user_code

CATALOGUE = """
    import importlib, pathlib
    from forked.utils import REGISTRY
    names = sorted(file.stem for file in pathlib.Path(__file__).parent.glob("*_arch.py"))
    modules = [importlib.import_module(f"forked.archs.{name}") for name in names]
    def build(name):
        return REGISTRY[name]()
"""
REGISTRY = """
    REGISTRY = {}
    def register(class_):
        assert class_.__name__ not in REGISTRY
        return REGISTRY.setdefault(class_.__name__, class_)
"""
FORK = {
    "__init__.py": "from .archs import *\nfrom .train import *\nfrom .version import __version__",
    "train.py": "import a_missing_package",
    "utils/__init__.py": "from .database import Client\nfrom .registry import REGISTRY, register",
    "utils/database.py": "import a_missing_package\nclass Client: ...",
    "utils/registry.py": REGISTRY,
    "archs/__init__.py": CATALOGUE,
    "archs/broken_arch.py": "import a_missing_package",
    "archs/flow_arch.py": "from forked.utils import register\n@register\nclass Flow: ...",
    "archs/net_arch.py": "from .flow_arch import Flow\nclass Net(Flow): ...",
    "archs/needy_arch.py": "from forked.utils import Client",
    "archs/lookup_arch.py": "from forked.utils import REGISTRY\ndef make(): return REGISTRY['Flow']()",
    "archs/nested_arch.py": "def make():\n    from forked.archs import build\n    return build('Flow')",
}


@pytest.fixture
def create(tmp_path):
    for name, source in FORK.items():
        file = tmp_path / "fork/forked" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(textwrap.dedent(source))

    def create(reference):
        entry = OwnCode(code=f"fork/forked/archs/{reference}")
        return Piece(entry, "the class", root=tmp_path).create()

    return create


def test_classes_of_one_fork_share_its_modules_and_leave_it_untouched(create, tmp_path):
    flow, net = create("flow_arch.py:Flow"), create("net_arch.py:Net")
    assert isinstance(net, type(flow))
    assert not list(tmp_path.rglob("__pycache__"))


@pytest.mark.parametrize("file", ["lookup_arch.py", "nested_arch.py"])
def test_a_class_finds_another_in_the_registry(create, file):
    assert type(create(f"{file}:make")).__name__ == "Flow"


def test_a_package_that_the_class_needs_is_named(create):
    with pytest.raises(OwnCodeError, match=r"'a_missing_package' \(.*database.py, line 1"):
        create("needy_arch.py:Client")


def test_the_sources_leave_out_the_trainer_and_other_networks(create, tmp_path):
    files = user_code.Repository(tmp_path / "fork/forked/archs/net_arch.py").files
    assert {"forked.archs.flow_arch", "forked.utils.registry"} <= files.keys()
    assert not {"forked.train", "forked.archs.broken_arch"} & files.keys()
