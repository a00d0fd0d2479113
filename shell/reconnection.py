"""The shell reconnects to a server and reports the session state that was lost.

An open transaction, settings, temporary tables and prepared statements all end with their session. `SessionObjects`
records their names as statements create them, so that the user can be told what is gone. `interpreter.py` decides when
to reconnect.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence

from duckraft.engine.errors import OperationalError
from duckraft.engine.parser.api import Lexeme, begins_as_write, significant

RECONNECT_TIMEOUT_S = 30.0
"""Reconnection is retried for this long, to outlast a server restart or a failover."""

_PAUSE_S = 0.2
_HEAD_CHARS = 500
"""Only this many characters of a statement are examined, since the relevant names come first."""
_NOISE_WORDS = frozenset({"OR", "REPLACE", "IF", "NOT", "EXISTS", "SESSION", "LOCAL"})
_NOT_SESSION_SETTINGS = frozenset({"GLOBAL", "CLUSTER", "TRANSACTION", "VARIABLE", "CONSTRAINTS"})


class SessionObjects:
    """`SessionObjects` tracks the names of a session's settings, temporary tables and prepared statements."""

    def __init__(self) -> None:
        self._settings: dict[str, None] = {}
        self._tables: dict[str, None] = {}
        self._prepared: dict[str, None] = {}

    def note(self, sql: str) -> None:
        """Record the setting, temporary table or prepared statement that a successful statement made or dropped."""
        if begins_as_write(sql):
            return
        lexemes = [lexeme for lexeme in significant(sql[:_HEAD_CHARS]) if lexeme.upper not in _NOISE_WORDS]
        words = [lexeme.upper for lexeme in lexemes[:4]]
        match words:
            case ["SET", first, *_] if first not in _NOT_SESSION_SETTINGS:
                self._settings[lexemes[1].identifier] = None
            case ["RESET", "ALL", *_]:
                self._settings.clear()
            case ["RESET", _, *_]:
                self._settings.pop(lexemes[1].identifier, None)
            case ["CREATE", "TEMP" | "TEMPORARY", _, _]:
                self._tables[_name(lexemes[3:])] = None
            case ["DROP", _, _, *_]:
                self._tables.pop(_name(lexemes[2:]), None)
            case ["PREPARE", _, *_]:
                self._prepared[lexemes[1].identifier] = None
            case ["DEALLOCATE", *_, "ALL"]:
                self._prepared.clear()
            case ["DEALLOCATE", _, *_]:
                self._prepared.pop(lexemes[-1].identifier, None)

    def lose(self, transaction_state: str) -> str:
        """Return a sentence that lists the session state lost with a connection, or "", and forget that state.

        It covers settings, temporary tables, prepared statements and, according to `transaction_state`, a transaction.
        """
        gone = ["the open transaction"] if transaction_state != "none" else []
        for kind, names in (
            ("the settings", self._settings),
            ("the temporary tables", self._tables),
            ("the prepared statements", self._prepared),
        ):
            if names:
                gone.append(f"{kind} {', '.join(names)}")
                names.clear()
        return f"Lost with the previous connection: {'; '.join(gone)}." if gone else ""


def reconnect[AnySession](
    open_session: Callable[[], AnySession], timeout_s: float, notify: Callable[[str], None]
) -> AnySession:
    """Retry until a session opens, and return it.

    Raises OperationalError after `timeout_s`, or at once if authentication fails.
    """
    end = time.monotonic() + timeout_s
    has_reported = False
    while True:
        try:
            return open_session()
        except OperationalError as error:
            if time.monotonic() >= end or str(error.sqlstate).startswith("28"):
                raise
        if not has_reported:
            notify(f"No server is reachable. Retrying for {timeout_s:.0f} s; press Ctrl-C to stop.")
            has_reported = True
        time.sleep(_PAUSE_S)


def _name(lexemes: Sequence[Lexeme]) -> str:
    """Return the last part of the qualified name at the start of `lexemes`."""
    index = 0
    while len(lexemes) > index + 2 and lexemes[index + 1].text == ".":
        index += 2
    return lexemes[index].identifier
