"""`SELECT pg_cancel_backend(12)` and `SELECT pg_terminate_backend(12)` are emulated.

They run as CANCEL SESSION and KILL SESSION, and require the same privileges. An unknown PID causes a warning, as in
PostgreSQL. Calls inside larger statements are not handled, and fail as undefined functions.
"""

from __future__ import annotations

from ..errors import Notice
from ..gateway.results.result import Result
from ..parser.lexer import Kind
from ..parser.words import Words
from ..types import Column, Parameters, fold
from .client import PostgresClient
from .statement import Statement

_COMMANDS = {"pg_cancel_backend": "CANCEL SESSION", "pg_terminate_backend": "KILL SESSION"}


class Signal(Statement):
    """A `Signal` cancels or terminates a backend. `number` is its PID, or None if the PID is in `$1`."""

    def __init__(self, state: PostgresClient, function: str, number: int | None, column: str) -> None:
        self._state = state
        self._function = function
        self._number = number
        self._column = column
        self.query = "SELECT CAST($1 AS INTEGER)" if number is None else ""

    def describe(self) -> tuple[Column, ...]:
        """Return the one Boolean column, which reports whether the signal was sent."""
        return (Column(self._column, "BOOLEAN"),)

    def run(self, parameters: Parameters = None) -> Result:
        """Cancel the target session's statement, or terminate the session."""
        self._state.check_usable()
        given = list(parameters.values()) if isinstance(parameters, dict) else list(parameters or ())
        number = self._number if self._number is not None else next(iter(given), None)
        done = None if number is None else self._send(int(number))
        return Result(self.describe(), "SELECT", rows=[(done,)], rowcount=1)

    def _send(self, number: int) -> bool:
        """Cancel or kill the session with this PID and return True. Warn and return False if there is none."""
        session = self._state.session
        if session.context.gateway.sessions.find(f"s{number}") is None:
            message = f"PID {number} is not a PostgreSQL server process"
            self._state.add_notice(Notice(message, sqlstate="01000", severity="WARNING"))
            return False
        session.execute(f"{_COMMANDS[self._function]} 's{number}'").close()
        return True


def find_signal(state: PostgresClient, sql: str) -> Statement | None:
    """Parse a lone `SELECT pg_cancel_backend(…)` or `pg_terminate_backend(…)`. Return None for any other SQL."""
    words = Words(sql, "")
    words.take("SELECT")
    words.take("PG_CATALOG", ".")
    function = fold(words.next.identifier) if words.next is not None else ""
    words.index += 1
    if function not in _COMMANDS or not words.take("(") or words.next is None:
        return None
    lexeme = words.next
    words.index += 1
    if lexeme.kind is Kind.NUMBER and lexeme.text.isdigit():
        number = int(lexeme.text)
    elif lexeme.text == "$1":
        number = None
    else:
        return None
    if not words.take(")"):
        return None
    words.take("AS")
    column = function if words.at_end else words.name()
    return Signal(state, function, number, column) if words.at_end else None
