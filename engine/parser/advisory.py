"""Calls of PostgreSQL's advisory lock functions, such as `SELECT pg_advisory_lock(42)`, are parsed as statements.

DuckDB has no blocking functions, so each call must be a separate statement. Its arguments may be any expressions.
`commands/locks.py` evaluates them and executes the call.
"""

from __future__ import annotations

import re
from enum import Enum

from ..errors import NotSupportedError, ProgrammingError
from ..lazy import dataclass, regex
from ..types import Column, fold
from .lexer import Kind, Lexeme, matching_parenthesis, significant
from .reader import Piece, Reader


class Scope(Enum):
    """The scope determines how long an advisory lock is held."""

    SESSION = "session"
    TRANSACTION = "transaction"


class AdvisoryAction(Enum):
    """These are the actions of the `pg_advisory_…` functions."""

    LOCK = "lock"
    TRY = "try"
    UNLOCK = "unlock"
    UNLOCK_ALL = "unlock all"


@dataclass(frozen=True, slots=True)
class AdvisoryCall:
    """This is a parsed advisory lock call with zero to two key `arguments`. `column` names its result."""

    action: AdvisoryAction
    scope: Scope
    shared: bool
    arguments: tuple[Piece, ...]
    column: str

    @property
    def result(self) -> Column:
        """Return the name and type of the call's result column: BOOLEAN for try and unlock, otherwise VARCHAR."""
        returns_boolean = self.action in (AdvisoryAction.TRY, AdvisoryAction.UNLOCK)
        return Column(self.column, "BOOLEAN" if returns_boolean else "VARCHAR")


_FUNCTION = regex(
    r"pg_(?:(?P<try>try_)?advisory_(?P<xact>xact_)?lock(?P<shared>_shared)?"
    r"|advisory_unlock(?P<of>_shared|_all)?)"
)
_MAY_BE_ADVISORY = re.compile(r"\bpg_(?:try_)?advisory_", re.IGNORECASE)


def may_be_advisory(text: str) -> bool:
    """Return whether a text mentions an advisory lock function."""
    return _MAY_BE_ADVISORY.search(text) is not None


def parse_advisory(text: str) -> AdvisoryCall | None:
    """Parse an advisory lock call, or return None if the statement has none.

    Raises NotSupportedError for a call inside a larger statement, and ProgrammingError for a wrong argument count.
    """
    if not may_be_advisory(text):
        return None
    lexemes = significant(text)
    calls = [index for index in range(len(lexemes) - 1) if _function_at(lexemes, index) is not None]
    if not calls:
        return None
    call = _standalone_call(text, lexemes, calls[0]) if len(calls) == 1 else None
    if call is None:
        raise NotSupportedError(
            f"{lexemes[calls[0]].identifier}() inside a larger statement is not supported",
            hint=f"Call it in a separate statement: SELECT {lexemes[calls[0]].identifier}(…).",
            position=lexemes[calls[0]].start + 1,
        )
    return call


def _function_at(lexemes: list[Lexeme], index: int) -> re.Match[str] | None:
    """Return the regex match for the name of an advisory lock function called at a lexeme, or None."""
    lexeme = lexemes[index]
    if lexeme.kind not in (Kind.WORD, Kind.QUOTED) or lexemes[index + 1].text != "(":
        return None
    return _FUNCTION.fullmatch(fold(lexeme.identifier))


def _standalone_call(text: str, lexemes: list[Lexeme], at: int) -> AdvisoryCall | None:
    """Return the call at `at` if the statement is only SELECT, that call and an optional alias; otherwise None."""
    found = _function_at(lexemes, at)
    closing = matching_parenthesis(lexemes, at + 1)
    before = [fold(lexeme.identifier) for lexeme in lexemes[:at]]
    if found is None or closing is None or before not in (["select"], ["select", "pg_catalog", "."]):
        return None
    rest = [lexeme for lexeme in lexemes[closing + 1 :] if lexeme.text != ";"]
    if rest and rest[0].upper == "AS":
        rest = rest[1:]
    if len(rest) > 1 or (rest and rest[0].kind not in (Kind.WORD, Kind.QUOTED)):
        return None
    column = rest[0].identifier if rest else lexemes[at].identifier
    arguments = _arguments(text, lexemes[at + 2 : closing])
    action = _action(found)
    if len(arguments) not in ((0,) if action is AdvisoryAction.UNLOCK_ALL else (1, 2)):
        raise ProgrammingError(
            f"{lexemes[at].identifier}() takes "
            + ("no arguments" if action is AdvisoryAction.UNLOCK_ALL else "one BIGINT or two INTEGERs"),
            sqlstate="42883",
            position=lexemes[at].start + 1,
        )
    scope = Scope.TRANSACTION if found["xact"] else Scope.SESSION
    shared = bool(found["shared"]) or found["of"] == "_shared"
    return AdvisoryCall(action, scope, shared, arguments, column)


def _action(found: re.Match[str]) -> AdvisoryAction:
    """Return the action that a matched advisory function name stands for: lock, try, unlock or unlock all."""
    if "unlock" in found[0]:
        return AdvisoryAction.UNLOCK_ALL if found["of"] == "_all" else AdvisoryAction.UNLOCK
    return AdvisoryAction.TRY if found["try"] else AdvisoryAction.LOCK


def _arguments(text: str, lexemes: list[Lexeme]) -> tuple[Piece, ...]:
    """Split a call's argument list into expressions."""
    if not lexemes:
        return ()
    start, end = lexemes[0].start, lexemes[-1].end
    inner = Reader(text[start:end])
    return tuple(
        Piece(piece.text, start + (piece.offset or 0))
        for span in inner.listed(0, inner.end)
        if (piece := inner.piece(*span)) is not None
    )
