"""Turns any text into LaTeX that needs no package, and tells which characters pdflatex lacks."""

from __future__ import annotations

import unicodedata

_RESERVED = {
    **{character: f"\\{character}" for character in "&%$#_{}"},
    "\\": r"\textbackslash{}",
    "~": r"\textasciitilde{}",
    "^": r"\textasciicircum{}",
    "`": r"\textasciigrave{}",
    "<": r"\textless{}",
    ">": r"\textgreater{}",
    "|": r"\textbar{}",
    # After the `\\` that ends a row, these would be read as its arguments.
    "[": "{[}",
    "]": "{]}",
    "*": "{*}",
    "–": "--",
}

_SYMBOLS = {
    "×": r"\times",
    "·": r"\cdot",
    "−": "-",
    "±": r"\pm",
    "°": r"^\circ",
    "′": "'",
    "≤": r"\leq",
    "≥": r"\geq",
    "≈": r"\approx",
    "≠": r"\neq",
    "∞": r"\infty",
    "∇": r"\nabla",
    "∂": r"\partial",
    "ℓ": r"\ell",
    "↑": r"\uparrow",
    "↓": r"\downarrow",
    "→": r"\rightarrow",
    "←": r"\leftarrow",
    "\N{MICRO SIGN}": r"\mu",
    "\N{INCREMENT}": r"\Delta",
    "\N{GREEK SMALL LETTER FINAL SIGMA}": r"\varsigma",
}
"""Characters that math mode has, with their commands."""

_GREEK_AS_LATIN = dict(zip("ΑΒΕΖΗΙΚΜΝΟΡΤΧο", "ABEZHIKMNOPTXo", strict=True))
"""LaTeX has no commands for the Greek letters that look like Latin ones."""

_BEYOND_ASCII = "ÆæŒœØøŁłßı¡¿§©®—‘’“”…†‡•€£"
_ACCENTS = "\u0300\u0301\u0302\u0303\u0304\u0306\u0307\u0308\u030a\u030b\u030c\u0327"
"""What pdflatex reads as it is, in its default font: these characters, and these accents."""


def _replacements() -> dict[int, str]:
    """The LaTeX for each character that cannot stay as it is, as a table for `str.translate`."""
    math = dict(_SYMBOLS)
    for letter in "αβγδεζηθικλμνξπρστυφχψωΓΔΘΛΞΠΣΥΦΨΩ":
        name = unicodedata.name(letter).split()[-1].lower().replace("lamda", "lambda")
        math[letter] = "\\" + (name.capitalize() if letter.isupper() else name)
    for plain, raised, lowered in zip("0123456789+-", "⁰¹²³⁴⁵⁶⁷⁸⁹⁺⁻", "₀₁₂₃₄₅₆₇₈₉₊₋", strict=True):
        math[raised] = f"^{plain}"
        math[lowered] = f"_{plain}"
    in_text = {character: f"${command}$" for character, command in math.items()}
    return str.maketrans(_RESERVED | _GREEK_AS_LATIN | in_text)


_REPLACEMENTS = _replacements()


def escape(text: str) -> str:
    """Escape text for LaTeX, on one line. Greek letters and common symbols become commands."""
    # macOS writes the accents of file names as separate characters, which pdflatex cannot read.
    composed = unicodedata.normalize("NFC", text)
    return " ".join(composed.split()).translate(_REPLACEMENTS)


def unknown_to_pdflatex(escaped: str) -> str:
    """The characters of an escaped text that pdflatex may lack, such as Chinese ones, each once."""
    unknown = []
    for character in sorted(set(escaped)):
        decomposed = unicodedata.normalize("NFD", character)
        letter, accents = decomposed[0], decomposed[1:]
        is_latin = letter.isascii() and len(accents) <= 1 and set(accents) <= set(_ACCENTS)
        # pdflatex knows composed letters up to the end of Unicode's block Latin Extended-A.
        if not (is_latin and character <= "\u017f") and character not in _BEYOND_ASCII:
            unknown.append(character)
    return "".join(unknown)
