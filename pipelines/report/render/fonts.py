"""Finds installed fonts for characters that matplotlib's own font lacks, such as Chinese ones."""

from __future__ import annotations

from matplotlib import font_manager
from matplotlib.ft2font import FT2Font

DEFAULT = "DejaVu Sans"
"""The font that comes with matplotlib. It has Latin, Greek and Cyrillic letters."""

FOR_PDF = {"pdf.fonttype": 42}
"""The style of a paper's figure: publishers refuse matplotlib's default, Type 3 fonts."""

_REGULAR = 400
"""The weight of a font that is neither light nor bold."""


def families_for(text: str) -> tuple[list[str], set[str]]:
    """Choose font families that together can draw a text, and make them known to matplotlib.

    Returns:
        The families for matplotlib's `font.family`, beginning with `DEFAULT`, and the characters
        that no installed font has.
    """
    families = [DEFAULT]
    missing = {character for character in text if not character.isspace()}
    missing -= _characters_of(font_manager.get_font(font_manager.findfont(DEFAULT)), missing)
    if not missing:
        return families, missing
    for path, font in _installed():
        found = _characters_of(font, missing)
        if found:
            font_manager.fontManager.addfont(path)
            families.append(font.family_name)
            missing -= found
        if not missing:
            break
    return families, missing


def _characters_of(font: FT2Font, characters: set[str]) -> set[str]:
    """Those of the characters that a font has."""
    return {character for character in characters if font.get_char_index(ord(character))}


def _installed() -> list[tuple[str, FT2Font]]:
    """The path and the font of each installed font that matplotlib can scale, regular ones first.

    The system is asked anew, because matplotlib's cached list lacks fonts that were installed
    later.
    """
    found = []
    for path in font_manager.findSystemFonts():
        try:
            font = FT2Font(path)
            entry = font_manager.ttfFontProperty(font)  # refuses bitmaps, such as colour emoji
        except OSError, RuntimeError, ValueError:
            continue
        is_regular = entry.style == "normal" and entry.weight == _REGULAR
        found.append((not is_regular, path, font))
    return [(path, font) for _, path, font in sorted(found)]
