"""The documentation: its links, the files that it names, its commands and YAML examples, and its
tense. Nothing is run.
"""

from __future__ import annotations

import re
import shlex
import subprocess
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cache
from itertools import dropwhile, groupby, takewhile
from pathlib import Path
from typing import Any

import pytest
import typer
import yaml
from dvc.cli.parser import get_main_parser

import models
import vsr
from benchmarks.__main__ import NAMES as BENCHMARKS
from docs.site import conf
from docs.site import references as generated
from pipelines import cli, params
from pipelines.clips.datasets.registry import DATASETS
from pipelines.evaluation.metrics import METRICS
from pipelines.evaluation.protocols import PROTOCOLS
from pipelines.params import references
from pipelines.params.degradations import step_classes
from pipelines.params.protocols import OwnProtocol
from pipelines.weights.registry import REGISTRY, network_weights
from pipelines.workspace import creation, studies
from tests.support import choices, guide

ROOT = params.ROOT
LISTED = subprocess.run(
    ["git", "ls-files"], cwd=ROOT, capture_output=True, text=True, check=True
).stdout.splitlines()
PAGES = [name for name in LISTED if name.endswith(".md")]
MANUAL = [page for page in PAGES if not page.startswith("tests/")]
"""The pages about today's release."""
CONTINUES = {"docs/own-code.md": "docs/training.md"}
"""The pages whose examples build on those of another."""
NAMED = {
    "--study": "study",
    "--suite": "suite",
    "--method": "network",
    "--weights": "weights or experiment",
    "--metrics": "metric",
    "--protocol": "protocol",
    "degrade --recipe": "recipe",
    "add": "study",
    "card": "network",
    "compare": "target",
    "export-network": "network or weights",
    "fetch": "data set",
    "repro": "target",
    "submit": "target",
    "weights": "weights",
}
"""The kind of name that an option of `vsr` takes, or the arguments of a command."""
DIARY = re.compile(
    r"(?<!\bis )(?<!\bare )(?<!\bbe )\bused to\b|\b(so far|until now|previously|formerly|originally|what failed|turned out)\b"
    r"|\b(was|were|been) (fixed|mended)\b|\b(measured|from) before\b|\bbefore (it used|and after)\b|\b(earlier|later) run\b"
    r"|[*|] ?before[.:]|\| now \||\bnow (has|have|is|are)\b|\bissue #?\d",
    re.IGNORECASE,
)
"""Phrases that tell the project's history, which belongs into commits."""


def _text(page: str) -> str:
    return (ROOT / page).read_text(encoding="utf-8")


def _prose(page: str) -> str:
    """A page without its blocks of code."""
    return re.sub(r"^ *```.*?^ *```", "", _text(page), flags=re.DOTALL | re.MULTILINE)


def _anchors(page: str) -> set[str]:
    """The anchors that GitHub gives to the headings of a page, and those written in HTML."""
    headings = re.findall(r"^#+ (.*)$", _prose(page), re.MULTILINE)
    written = re.findall(r'<a id="(.*?)">', _prose(page))
    return {
        *written,
        *(re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings),
    }


@pytest.mark.parametrize("page", PAGES)
def test_links_lead_somewhere(page: str) -> None:
    for link in re.findall(r"\]\(([^)\s]+)\)", _prose(page)):
        if re.match(r"https?:", link):
            continue
        path, _, anchor = link.partition("#")
        target = (ROOT / page).parent / path if path else ROOT / page
        assert target.exists(), link
        assert not anchor or anchor in _anchors(str(target.resolve().relative_to(ROOT))), link


@pytest.mark.parametrize("page", PAGES)
def test_files_that_are_named_exist(page: str) -> None:
    folders = "|".join(
        sorted(
            {name.partition("/")[0] for name in LISTED if "/" in name and name[0] != "."} - {"vsr"}
        )
    )  # also the prefix of MLflow's experiments
    for name in set(re.findall(rf"`((?:{folders})/[\w./-]*)`", _text(page))):
        assert (ROOT / name).exists(), name


def _blocks(page: str, *languages: str) -> list[str]:
    """The blocks of code of a page that are in one of these languages."""
    found = re.findall(r"^ *```(\w*)\n(.*?)^ *```", _text(page), re.DOTALL | re.MULTILINE)
    return [code for language, code in found if language in languages]


@dataclass(frozen=True)
class Call:
    """A command that a page shows. One in a block is `complete`; one in a sentence may lack
    arguments.
    """

    program: str
    words: list[str]
    complete: bool


def _calls(code: str, complete: bool) -> Iterator[Call]:
    """The calls of `PROGRAMS` in shell code, without variables before them and redirections after
    them.
    """
    for line in code.replace("\\\n", " ").splitlines():
        if not re.search(rf"\b({'|'.join(PROGRAMS)}) ", line):
            continue
        lexer = shlex.shlex(line, posix=True, punctuation_chars="|&;")
        lexer.whitespace_split = True
        for _, group in groupby(lexer, lambda word: word in ("|", "||", "&", "&&", ";")):
            words = list(
                takewhile(
                    lambda word: word != ">", dropwhile(lambda word: re.match(r"\w+=", word), group)
                )
            )
            if words and words[0] in PROGRAMS:
                yield Call(words[0], words[1:], complete)


def _calls_of(page: str) -> Iterator[Call]:
    for block in _blocks(page, "sh", "bash"):
        yield from _calls(block, complete=True)
    for span in re.findall(r"`([^`]+)`", _prose(page)):
        yield from _calls(" ".join(span.split()), complete=False)


def _is_placeholder(word: str) -> bool:
    return bool(re.search(r"[A-Z]{2}|^[A-Z]$|…|<\w+>", word))


@cache
def _vsr() -> Any:
    """The command `vsr`, built but not run."""
    return typer.main.get_command(cli.application())


@cache
def _names() -> dict[str, set[str]]:
    """The names that commands and examples may use, by kind, with those that the pages tell the
    reader to make.
    """
    shipped = studies.shipped().values()
    examples = [yaml.safe_load(block) for page in MANUAL for block in _blocks(page, "yaml")]
    trees = [*(study.tree for study in shipped), *examples]
    tested = {
        name
        for tree in trees
        for key in ("experiments", "baselines", "externals", "claims")
        for name in tree.get(key) or ()
    }
    comparisons = {name for tree in trees for name in tree.get("comparisons") or ()}
    compared = {*params.load().experiments, "papers_mine"}
    networks = {*models.names(), "nearest", "mine", "moving", "recurrent"}
    weights = {*REGISTRY, *network_weights()}
    return {
        "study": {study.name for study in shipped},
        "suite": {name for tree in trees for name in tree.get("suites") or ()}
        | comparisons
        | {"mine"},
        "target": tested
        | comparisons
        | compared
        | {"mine_tuned", "thumbnails", *yaml.safe_load(_text("dvc.yaml"))["stages"]},
        "network": networks,
        "weights": weights,
        "weights or experiment": weights | tested | compared,
        "network or weights": networks | weights,
        "recipe": {*params.load().recipes, "camera_x4"},
        "data set": set(DATASETS),
        "metric": {*METRICS, "mae"},
        "protocol": {*PROTOCOLS, *(part.name for part in PROTOCOLS["y"].parts())},
    }


def _check_names(kind: str, values: Iterable[str]) -> None:
    """Check the values that are neither placeholders nor files. Of a stage, the part before `@`
    counts.
    """
    for name in (value.partition("@")[0] for value in values):
        if kind == "protocol" and OwnProtocol.from_name(name):
            continue
        if not _is_placeholder(name) and not re.search(r"/|\.[a-z]+$", name):
            assert name in _names()[kind], f"there is no {kind} {name}"


def _check_vsr(call: Call) -> None:
    name, *words = call.words
    if _is_placeholder(name):
        return
    words = [word for word in words if word != "--debug"]  # `cli.main` takes it from any command
    if name.startswith("-"):
        command, words = _vsr(), call.words
    else:
        assert name in _vsr().commands, f"there is no command {name}"
        command = _vsr().commands[name]
    context = command.context_class(command)
    valued = {
        option
        for each in command.params
        if not getattr(each, "is_flag", True)
        for option in each.opts
    }
    if not call.complete and words and words[-1] in valued:
        words = [*words, "VALUE"]
    given, surplus, _ = command.make_parser(context).parse_args(list(words))
    assert not surplus, f"too many arguments: {surplus}"
    for each in command.params:
        value = given.get(each.name)
        values = (
            [value]
            if isinstance(value, str)
            else list(value)
            if isinstance(value, list | tuple)
            else []
        )
        assert values or not (each.required and call.complete), f"{each.name} is missing"
        if values and each.callback is None and not any(map(_is_placeholder, values)):
            each.process_value(context, value)
        key = each.opts[0] if each.param_type_name == "option" else ""
        if kind := NAMED.get(f"{name} {key}".strip()) or NAMED.get(key):
            _check_names(kind, (part for word in values for part in word.split(",")))


def _check_make(call: Call) -> None:
    targets = re.findall(r"^([\w-]+):(?!=)", _text("Makefile"), re.MULTILINE)
    for word in call.words:
        assert word in targets or "=" in word, f"there is no target {word}"


def _check_dvc(call: Call) -> None:
    if len(call.words) == 1 and not call.complete:
        assert re.search(rf"^ +{call.words[0]} ", _dvc_parser().format_help(), re.MULTILINE), (
            "there is no such command"
        )
        return
    parsed = _dvc_parser().parse_args(call.words)
    if call.words[0] == "repro":
        _check_names("target", parsed.targets)


def _check_python(call: Call) -> None:
    """Check a module's options against its calls of `add_argument`, since most build their parser
    only when they are run.
    """
    if call.words[0] != "-m":
        return
    module, *words = call.words[1:]
    path = ROOT / module.replace(".", "/")
    if module in ("venv", "pip"):
        return
    file = path / "__main__.py" if path.is_dir() else path.with_suffix(".py")
    assert file.is_file(), f"there is no module {module}"
    source = file.read_text(encoding="utf-8")
    assert "__main__" in source, f"{module} cannot be run"
    options = re.findall(r'add_argument\(\s*"(--[\w-]+)"', source)
    for word in words:
        if word.startswith("--"):
            assert word.partition("=")[0] in options, f"{module} has no option {word}"
        elif module == "benchmarks" and not _is_placeholder(word):
            assert word in BENCHMARKS, f"there is no benchmark {word}"


_dvc_parser = cache(get_main_parser)
PROGRAMS = {"vsr": _check_vsr, "make": _check_make, "dvc": _check_dvc, "python": _check_python}


@pytest.mark.parametrize("page", MANUAL)
def test_commands_are_valid(page: str) -> None:
    for call in _calls_of(page):
        try:
            if call.words:
                PROGRAMS[call.program](call)
        except Exception as error:
            pytest.fail(f"{call.program} {' '.join(call.words)}: {error}")


def test_commands_of_every_program_are_found() -> None:
    found = Counter(call.program for page in MANUAL for call in _calls_of(page))
    assert found["vsr"] > 100 and all(found[program] > 10 for program in PROGRAMS)


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("vsr restor a b", "no command"),
        ("vsr restore a b --wieghts FILE", "No such option"),
        ("vsr restore a", "is missing"),
        ("vsr restore a b c", "too many"),
        ("vsr restore a b --window many", "integer"),
        ("cat a | X=1 vsr restore - - --method bicubik > b  # remark", "no network bicubik"),
        ("vsr export-network safmn_x4 safmn.onnx", "no network or weights"),
        ("vsr score a b --metrics psnr,snr", "no metric snr"),
        ("vsr init a --study none", "no study"),
        ("vsr repro -j 2 basicvsr_none", "no target"),
        ("make demos", "no target"),
        ("dvc repro --forced", "parser error"),
        ("dvc repro trian@NAME", "no target"),
        ("python -m benchmarks.none", "no module"),
        ("python -m benchmarks.memory --tiles 96", "no option"),
        ("python -m benchmarks none", "no benchmark"),
    ],
)
def test_a_wrong_command_is_noticed(line: str, error: str) -> None:
    (call,) = _calls(line, complete=True)
    with pytest.raises(Exception, match=error):
        PROGRAMS[call.program](call)


def _merged(tree: dict[str, Any], fragment: dict[str, Any]) -> dict[str, Any]:
    """The content of params.yaml and its recipes with the entries of a fragment."""
    merged = dict(tree)
    for key, value in fragment.items():
        if isinstance(value, list):
            merged[key] = list(dict.fromkeys([*tree.get(key, ()), *value]))
        elif isinstance(value, str):
            merged[key] = value
        else:
            deeper = key == "tests" or (key == "methods" and key in tree)
            merged[key] = _merged(tree[key], value) if deeper else {**tree.get(key, {}), **value}
    return merged


def _placed(example: dict[str, Any]) -> dict[str, Any]:
    """An example under the key that it belongs to. It may show bare recipes, experiments or
    profiles of a method.
    """
    first = next(iter(example.values()))
    if "thumbnails" in example:  # CONTRIBUTING adds this key, and test_contributing.py tries it
        return {}
    if example.keys() & params.Params.model_fields.keys():
        return {key: value for key, value in example.items() if key != "version"}
    if isinstance(first, list):
        return {
            "recipes": {
                name: [step for step in steps if step["op"] != "vignette"]
                for name, steps in example.items()
            }
        }
    return {"experiments" if "method" in first else "methods": example}


def _check_examples(blocks: Iterable[str]) -> None:
    """Add YAML examples one after the other to the studies `systems` and `benchmark`,
    and check it after each.
    """
    tree = choices.systems().model_dump(exclude_unset=True)
    tree = _merged(
        tree,
        {
            key: value
            for key, value in studies.shipped()["benchmark"].tree.items()
            if key != "version"
        },
    )
    # The corpus of `vsr init --footage`.
    tree["corpora"]["footage"] = {"kind": "videos", "source": "../videos", "split": "train"}
    for block in blocks:
        tree = _merged(tree, _placed(yaml.safe_load(block)))
        loaded = params.Params.model_validate(tree)
        references.check(loaded)
        for name, profiles in loaded.methods.items():
            if not any(profile.network for profile in profiles.values()):
                _check_names("network", [name])
        _check_names(
            "weights",
            (
                each.weights
                for each in (*loaded.baselines.values(), *loaded.starts.values())
                if each.weights
            ),
        )
        for test in loaded.tests.corpora.values():
            _check_names("metric", test.metrics)
            _check_names("protocol", test.protocols)


@pytest.mark.parametrize(
    "page", [page for page in MANUAL if page not in guide.PAGES and _blocks(page, "yaml")]
)
def test_yaml_examples_fit_the_schema(page: str) -> None:
    earlier = _blocks(CONTINUES[page], "yaml") if page in CONTINUES else []
    _check_examples([*earlier, *_blocks(page, "yaml")])


def test_the_edits_of_the_guide_fit_the_schema(tmp_path: Path) -> None:
    """One after the other, in one workspace."""
    edits = [
        step for page in guide.PAGES for step in guide.steps(page) if isinstance(step, guide.Edit)
    ]
    creation.create(tmp_path, creation.params_of(["papers"]).text)
    for number, edit in enumerate(edits):
        guide.apply(edit, tmp_path)
        # The guide shows the comparison two pages before its corpus.
        if any("footage:" in each.content for each in edits[: number + 1]):
            params.load(tmp_path / "params.yaml")
    assert {"papers_mine", "ablation_no_skip_seed2"} <= params.load(
        tmp_path / "params.yaml"
    ).experiments.keys()


@pytest.mark.parametrize(
    ("block", "error"),
    [
        ("corpora: {a: {kind: videos, source: a, splitt: test}}", "splitt"),
        ("baselines: {a: {method: basicvsr, profile: tiny, prior: none}}", "tiny"),
        (
            "baselines: {a: {method: safmn, profile: published, prior: none, weights: safmn_x4}}",
            "no weights",
        ),
        ("a_x4: [{op: bicubik, scale: 4}]", "bicubik"),
    ],
)
def test_a_wrong_example_is_noticed(block: str, error: str) -> None:
    with pytest.raises(Exception, match=error):
        _check_examples([block])


@pytest.mark.parametrize("page", MANUAL)
def test_pages_describe_the_present(page: str) -> None:
    assert [found.group() for found in DIARY.finditer(" ".join(_prose(page).split()))] == []


def test_folders_of_the_map_exist() -> None:
    """The table of docs/architecture.md names packages in short after the first of a row."""
    for row in re.findall(r"^\| (`pipelines/.*?) \|", _text("docs/architecture.md"), re.MULTILINE):
        for name in re.findall(r"`(?:pipelines/)?(\w+)/`", row):
            assert Path(ROOT / "pipelines" / name).is_dir(), name


def test_no_page_or_message_installs_the_vsr_of_pypi() -> None:
    """That is another project. A path or a URL installs this one."""
    by_name = re.compile(r"""(install|uv add|uvx)( -\S+)* ['"]?vsr(\[[^\]]*\])?(?![\w/\[.-]| @)""")
    files = [
        name
        for name in LISTED
        if name.endswith((".md", ".py", ".yaml", ".sh", "file")) and (ROOT / name).is_file()
    ]
    assert [name for name in files if by_name.search(_text(name))] == []


@pytest.mark.parametrize("name", generated.PAGES)
def test_the_references_are_those_of_the_code(name: str) -> None:
    assert _text(f"docs/reference/{name}") == generated.page(name), "run `make docs`"


def test_the_references_have_every_key_and_flag() -> None:
    schemas = _text("docs/reference/params.md") + _text("docs/reference/recipes.md")
    for key in "hold_out", "clip_length", "inherits", "pred_iou_threshold", "sigma_x", "without":
        assert f"| `{key}` |" in schemas
    for op in step_classes():
        assert f"| `op` | `{op}` |" in schemas
    commands = _text("docs/reference/commands.md")
    for name, command in _vsr().commands.items():
        section = commands.partition(f"### vsr {name}\n")[2].partition("\n#")[0]
        options = (each for each in command.params if each.param_type_name == "option")
        assert all(each.opts[0] in section for each in options if not each.hidden), name


def test_the_readme_and_the_site_list_every_page_once() -> None:
    assert sorted(conf.include_patterns) == sorted(MANUAL)


def test_the_public_names_are_those_that_the_manual_lists() -> None:
    section = _text("docs/python.md").partition("## What is public")[2]
    for module, item in zip((vsr, models), section.split("\n\n")[2].split("\n- "), strict=True):
        assert set(re.findall(r"`(\w+)`", item.partition(":")[2])) == set(module.__all__)
