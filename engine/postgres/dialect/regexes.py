"""PostgreSQL's regular expressions and the patterns of SIMILAR TO are converted for DuckDB's library, RE2."""

from __future__ import annotations

import re

from ...errors import DataError

_BRACKET = r"\[\^?\]?(?:\[:\w+:\]|\\.|[^\]])*\]"
RE2_STEPS = (
    (r"\\[\\B]", r"\\x5c"),  # From here on, every backslash begins an escape.
    (r"\\b", r"\\x08"),
    (r"\\Z", r"\\z"),
    (rf"({_BRACKET})|(\\[wW])", "\\1\x01\\2\x02"),  # \w gets brackets unless it is inside some.
    ("\x01\x02", ""),
    ("\x01", "["),
    ("\x02", "]"),
    (r"\\w", "[:alnum:]_"),
    (r"\\W", r"\\pM\\p{Nl}\\p{No}\\p{Pd}\\p{Ps}\\p{Pe}\\p{Pi}\\p{Pf}\\p{Po}\\pS\\pZ\\pC"),
    (r"\[:alnum:\]", r"\\pL\\p{Nd}"),
    (r"\[:alpha:\]", r"\\pL"),
    (r"\[:upper:\]", r"\\p{Lu}"),
    (r"\[:lower:\]", r"\\p{Ll}"),
)
"""These substitutions convert a PostgreSQL regular expression for RE2, whose classes are ASCII only."""
_ANY_CHARACTER = re.compile(rf"(?>{_BRACKET}|\\.|[^.\\\[])*+[.]", re.DOTALL)
_SIMILAR = {"%": ".*", "_": ".", "(": "(?:", ".": r"\.", "^": r"\^", "$": r"\$"}
"""These characters of a SIMILAR TO pattern are spelled differently in a regular expression."""
_GROUP = re.compile(r"\\.|\[\^?\]?[^\]]*\]|(\((?!\?))", re.DOTALL)


def for_re2(regex: str) -> str:
    """Convert a regular expression. In PostgreSQL `.` also matches a line break."""
    regex = _with_re2_classes(regex)
    return f"(?s){regex}" if _ANY_CHARACTER.match(regex) else regex


def _with_re2_classes(regex: str) -> str:
    """Return a regular expression with RE2's spelling of its escapes and classes."""
    for old, new in RE2_STEPS:
        regex = re.sub(old, new, regex)
    return regex


def similar_regex(pattern: str, escape: str = "\\") -> str:
    """Convert a SIMILAR TO pattern to a regular expression. An escaped letter means what it does in one, as `\\d`."""
    escaped = f"{re.escape(escape)}." if escape else "(?!)"
    tokens = re.findall(rf"{escaped}|\[\^?\]?(?:\[:\w+:\]|{escaped}|[^\]])*\]|.", pattern, re.DOTALL)

    def literally(token: str) -> str:
        if len(token) == 1:
            return "\\\\" if token == "\\" else token
        return f"\\{token[1]}" if token[1].isascii() else token[1]

    def converted(token: str) -> str:  # A bracket expression has escapes, but no wildcards.
        return _SIMILAR.get(token) or "".join(map(literally, re.findall(f"{escaped}|.", token, re.DOTALL)))

    return _with_re2_classes("".join(map(converted, tokens)))


def substring_regex(pattern: str, escape: str, position: int) -> str:
    """Return a regular expression whose only group is the result of `substring(… SIMILAR … ESCAPE …)`."""
    pieces = pattern.split(f'{escape}"') if escape else [pattern]
    if len(pieces) == 1:
        return f"(?s)^({similar_regex(pattern, escape)})$"
    if len(pieces) != 3:
        raise DataError(
            "SQL regular expression may not contain more than two escape-double-quote separators",
            sqlstate="2200C",
            position=position,
        )
    before, wanted, after = (similar_regex(piece, escape) for piece in pieces)
    # The prefix must match non-greedily.
    return f"(?s)^(?:{before.replace('.*', '.*?')})({wanted})(?:{after})$"


def count_capture_groups(regex: str) -> int:
    """Return the number of capture groups in a regular expression."""
    return sum(found[1] is not None for found in _GROUP.finditer(regex))
