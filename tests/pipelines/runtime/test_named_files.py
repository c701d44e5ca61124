"""The data files that a user's code reads are among its dependencies."""

import pytest

from pipelines.runtime.dependencies import fingerprints, named_files
from pipelines.workspace import creation


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        ("torch.load('./part.pth')", ["part.pth"]),
        ("def build(path='part.pth', other='absent.pth'): ...", ["part.pth"]),
        ("open('notes.txt', encoding='ascii')", ["notes.txt"]),
        ("open('notes.txt', 'a')", []),
        ("open('notes.txt'); open('notes.txt', mode='w')", []),
        ("torch.save(state, 'part.pth')", []),
        ("print('notes.txt')", []),
        ("not Python", []),
    ],
)
def test_files_count_if_the_code_only_reads_them(tmp_path, code, expected):
    for name in "part.pth", "notes.txt", "net.py":
        (tmp_path / name).write_text(code)
    assert list(named_files.of_code([tmp_path / "net.py"], tmp_path)) == expected


@pytest.mark.slow
def test_a_file_in_the_options_outdates_only_its_profile(tmp_path):
    creation.create(root := tmp_path / "ws", creation.params_of(["starter"]).text)
    (root / "networks/net.py").write_text("class Net: ...")
    with (root / "recipes/methods.yaml").open("a") as file:
        file.write(
            "mine:\n"
            "  plain: {network: {class: 'networks/net.py:Net', scale: 4, takes: clip}}\n"
            "  warm: {options: {flow: {path: part.pth}}}\n"
        )
    (root / "part.pth").write_text("1")
    fingerprints.write(root)
    (root / "part.pth").write_text("22")
    assert fingerprints.write(root) == [fingerprints.PROFILES / "mine.warm.json"]
