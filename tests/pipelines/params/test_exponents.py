"""Numbers such as `1e-3`, which PyYAML takes for text."""

from ruamel.yaml import YAML

from pipelines.params import yaml_files

TEXT = """
sha256: 1234e567
loss: {options: {eps: 1e-3, steps: [1e3, 2.5E4, -.5e+1], name: "1e-3", inner: {rate: 1e-05}}}
"""


def test_options_are_read_as_dvc_reads_them_and_checksums_stay_text(tmp_path):
    (tmp_path / "a.yaml").write_text(TEXT)
    read = yaml_files.read(tmp_path / "a.yaml")
    assert read["loss"] == YAML(typ="safe").load(TEXT)["loss"]
    assert read["loss"]["options"]["eps"] == 0.001 and read["sha256"] == "1234e567"
