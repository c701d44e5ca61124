"""A pretrained diffusion pipeline, or some of its parts, for networks to start from."""

from __future__ import annotations

from collections.abc import Sequence

from models.common.frozen import LAYOUTS, Frozen
from models.common.registry import Network, register, unknown_name


@register("pipeline")
class Pipeline(Network):
    """Has no parameters of its own, only handles to frozen parts, see `models.common.frozen`.

    Args:
        parts: the parts to take from the pipeline; by default all that it has.

    Raises:
        ValueError: there is no part of such a name.
    """

    restores = False

    def __init__(self, parts: Sequence[str] | None = None) -> None:
        super().__init__()
        if isinstance(parts, str):
            raise ValueError(
                f"option 'parts' of {self.name} is {parts!r}: give a list, such as [{parts}]."
            )
        for part in parts or ():
            if part not in LAYOUTS:
                raise ValueError(unknown_name(f"value in parts of {self.name}", str(part), LAYOUTS))
        self.frozen = {part: Frozen(part) for part in parts or LAYOUTS}
