"""An expression is searched for reads of the session's role or of its custom settings."""

from __future__ import annotations

from collections.abc import Callable

from ..lazy import dataclass
from .edits import Edit, edited
from .reader import Reader

CURRENT_USER, SESSION_USER = "pg.current_user", "pg.session_user"
"""The names of the roles are read like custom settings of these names."""

_USERS = {
    **dict.fromkeys(("CURRENT_USER", "CURRENT_ROLE", "USER"), CURRENT_USER),
    "SESSION_USER": SESSION_USER,
}


@dataclass(frozen=True, slots=True)
class SessionValue:
    """A `SessionValue` names a custom setting in lowercase. If unset, a required one is an error instead of NULL."""

    name: str
    is_required: bool = False


def with_session_values(sql: str, replacement: Callable[[SessionValue, str], str]) -> str:
    """Return SQL with each `current_user`, `current_setting('a.b')` and the like replaced by a callback's result.

    `replacement` receives the role or setting that is read, and the original text.
    """
    reader, edits = Reader(sql), []
    for at in range(reader.end):
        before = reader.word(at - 1) or (reader.symbol(at - 1) if at else "")
        first = at - 2 if before == "." and reader.word(at - 2) == "PG_CATALOG" else at
        if (
            first < at or before not in (".", "AS", "FROM", "JOIN") or reader.word(at - 2) == "DISTINCT"
        ) and (found := _call(reader, at)):
            start, end = reader.lexemes[first].start, reader.lexemes[found[1]].end
            edits.append(Edit(start, end, replacement(found[0], sql[start:end])))
    return edited(sql, edits)


def _call(reader: Reader, at: int) -> tuple[SessionValue, int] | None:
    """Return the role or custom setting that the expression at `at` reads, with its last lexeme's index, or None."""
    word = reader.word(at)
    closing = reader.closing(at + 1) if reader.symbol(at + 1) == "(" else None
    if word in _USERS and reader.symbol(at + 1) != "." and closing in (None, at + 2):
        return SessionValue(_USERS[word]), closing or at
    if word not in ("CURRENT_SETTING", "GETVARIABLE") or closing is None:
        return None
    name = (reader.lexemes[at + 2].string or "").lower()
    rest = "".join(lexeme.text for lexeme in reader.lexemes[at + 3 : closing]).lower().removeprefix("::text")
    if "." not in name or rest not in ("", ",true", ",false"):
        return None
    return SessionValue(name, word == "CURRENT_SETTING" and rest != ",true"), closing
