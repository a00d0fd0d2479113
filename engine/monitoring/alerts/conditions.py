"""Alert conditions are evaluated as queries, in read-only sessions with a timeout.

Any failure is returned in `Evaluation.error`, and a closed session is replaced. A condition runs with exactly the
privileges of its rule's owner. `watch.py` schedules the evaluations, and `database.py` opens the sessions.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Any, Protocol

from ...catalog.alert_rules import AlertRule
from ...errors import Error, ProgrammingError, QueryCanceledError
from ...parser.brackets import NESTING, outermost
from ...parser.lexer import Kind, Lexeme, significant
from ...parser.sequences import may_advance_sequence
from .states import Evaluation

TIMEOUT_S, RETRY_TIMEOUT_S = 3.0, 10.0
"""These are the timeouts for a normal evaluation and for the retry after a timeout."""

_SESSION_SETUP = (
    "SET consistency = 'weak'",  # Monitoring matters most when there is no quorum.
    "SET default_transaction_read_only = on",
    "SELECT 1 FROM duckraft.state",  # This triggers lazy loading before the timeout applies.
)
"""Each new session runs these statements first."""
_COMPARES = frozenset({"=", "==", "<", ">", "<=", ">=", "<>", "!=", "IS"})
_COMPOUND_KEYWORDS = frozenset({"AND", "OR", "NOT", "IN", "BETWEEN", "LIKE", "ILIKE", "SIMILAR", "CASE"})
_OPENING, _CLOSING = frozenset("([{"), frozenset(")]}")
_MAX_TEXT_LENGTH = 500
_USER_IS_GONE = "28000"


class AlertSession(Protocol):
    """This protocol is the part of a database session that alert evaluation uses."""

    @property
    def closed(self) -> bool:
        """Return whether the session is closed."""
        ...

    def execute(self, sql: str) -> Any:
        """Run one statement. Raises errors.Error."""
        ...

    def cancel(self) -> None:
        """Cancel the running statement. Any thread may call this."""
        ...

    def close(self) -> None:
        """Close the session."""
        ...


class Conditions:
    """`Conditions` evaluates alert conditions. Only `cancel` is thread-safe.

    `open_session` takes a role name, which is empty for the embedding program.
    """

    def __init__(self, open_session: Callable[[str], AlertSession]) -> None:
        self._open = open_session
        self._sessions: dict[str, AlertSession] = {}

    def evaluate(self, rule: AlertRule, *, patiently: bool = False) -> Evaluation:
        """Run a rule's condition as its owner, and return its truth and compared value, or its error.

        `patiently` selects the longer timeout.
        """
        limit_s = RETRY_TIMEOUT_S if patiently else TIMEOUT_S
        try:
            session = self._session(rule.owner)
            session.execute(f"SET statement_timeout = '{limit_s * 1000:.0f}ms'").close()
            ((is_true, value),) = session.execute(condition_query(rule.condition)).fetchall()
        except Error as error:
            if error.sqlstate == _USER_IS_GONE and rule.owner in self._sessions:
                self._sessions.pop(rule.owner).close()  # A new role may have this name by now.
            return Evaluation(
                error=error.message[:_MAX_TEXT_LENGTH], was_cut_short=isinstance(error, QueryCanceledError)
            )
        if isinstance(value, float) and not math.isfinite(value):
            return Evaluation(
                error="value is not a number because of a division by zero; use nullif(…, 0) to get NULL"
            )
        return Evaluation(is_true is True, None if value is None else _format_value(value))

    def cancel(self) -> None:
        """Cancel the evaluation in progress."""
        for session in list(self._sessions.values()):
            session.cancel()

    def close(self) -> None:
        """End the sessions."""
        for session in self._sessions.values():
            session.close()
        self._sessions.clear()

    def _session(self, owner: str) -> AlertSession:
        """Return the cached read-only session of a rule's owner, opening a new one if it is missing or closed."""
        known = self._sessions.get(owner)
        if known is None or known.closed:
            known = self._open(owner)
            try:
                for statement in _SESSION_SETUP:
                    known.execute(statement).fetchall()
            except Error:
                known.close()
                raise
            self._sessions[owner] = known
        return known


def condition_query(condition: str) -> str:
    """Return a query for a condition's truth value and its compared value, which is `x` in `x > 5`."""
    compared = _left_operand(condition)
    return f"SELECT ({condition}\n), {'NULL' if compared is None else f'({compared})'}"


def check(condition: str, run: Callable[[str], Any]) -> None:
    """Validate a condition, using `run` to execute SQL as its owner.

    Raises errors.Error, with a position relative to the condition, if it can never be evaluated.
    """
    if may_advance_sequence(condition):
        raise ProgrammingError("alert condition cannot modify data or sequences", sqlstate="42501")
    if not _is_one_expression(condition):
        raise ProgrammingError("unbalanced parentheses in alert condition", sqlstate="42601")
    try:
        kind = run(f"DESCRIBE {condition_query(condition)}").fetchall()[0][1]
    except Error as error:
        at = (error.position or 0) - len("DESCRIBE SELECT (")
        error.position = at if 0 < at <= len(condition) else None
        raise
    if kind != "BOOLEAN":
        raise ProgrammingError(
            f"alert condition must be Boolean, not {kind}",
            sqlstate="42804",
            hint="Add a comparison, such as … > 5.",
        )


def _is_one_expression(condition: str) -> bool:
    """Return whether the brackets balance, so that the condition cannot escape from the enclosing query."""
    depth = 0
    for lexeme in significant(condition):
        if lexeme.kind is Kind.SYMBOL:
            depth += (lexeme.text in _OPENING) - (lexeme.text in _CLOSING)
        if depth < 0:
            return False
    return depth == 0


def _left_operand(condition: str) -> str | None:
    """Return the left operand if a condition is a single comparison, otherwise None."""
    at: Lexeme | None = None
    for lexeme in _outside_parentheses(significant(condition)):
        word = lexeme.upper or lexeme.text
        if word in _COMPARES and at is None:
            at = lexeme
        elif word in _COMPARES or (word in _COMPOUND_KEYWORDS and not (word == "NOT" and at is not None)):
            return None
    return None if at is None else condition[: at.start].strip()


def _outside_parentheses(lexemes: Sequence[Lexeme]) -> list[Lexeme]:
    """Return the lexemes outside all parentheses and brackets."""
    return [lexemes[at] for at in outermost(lexemes) if lexemes[at].text not in NESTING]


def _format_value(value: object) -> str:
    """Format a value for display, rounding floats below 100 to three significant digits."""
    if isinstance(value, float):
        return f"{value:.0f}" if abs(value) >= 100 else f"{value:.3g}"
    return str(value)[:_MAX_TEXT_LENGTH]
