"""Parses the names of DVC stages."""


class StageName:
    """The parts of a stage name, such as `restore@bicubic-parallax-bi_x4`.

    Attributes:
        kind: the stage's definition in dvc.yaml: `restore`.
        key: the text after `@`; empty if there is none.
        keys: the params.yaml entries that the key names: `bicubic`, `parallax` and `bi_x4`.
    """

    def __init__(self, name: str) -> None:
        self.kind, _, self.key = name.partition("@")
        self.keys = self.key.split("-")
