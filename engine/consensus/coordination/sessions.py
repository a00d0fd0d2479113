"""Commands that are sent again are done once: the results of each client's last commands are kept for its retries.

A client opens a session and numbers its commands. Each says below which number the client has all results; those are
forgotten. A command whose result is kept is not done again; one that is older is a straggler of a network that nobody
waits for. A session that was forgotten (only as many are kept as SESSIONS_MAX, the latest used) refuses all of
its commands: whether it did one of them is not known any more.

Promises: a command of a session is done at most once, however often it comes. The table depends on nothing but the
commands and their order.
Leaves to others: doing them (`keyspace.py`), opening another session when one is refused (`raft_store.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import field
from typing import Any

from ...lazy import dataclass
from .commands import Refused, Retry, encode_result, text, untext

SESSIONS_MAX = 1024


@dataclass(slots=True)
class _Session:
    done_below: int = 0
    results: dict[int, bytes] = field(default_factory=dict)


class Sessions:
    """All sessions, those used last at the end."""

    def __init__(self) -> None:
        self._last = 0
        self._sessions: dict[int, _Session] = {}

    def open(self) -> int:
        """A new session; its number was never used before."""
        self._last += 1
        self._sessions[self._last] = _Session()
        if len(self._sessions) > SESSIONS_MAX:
            del self._sessions[next(iter(self._sessions))]
        return self._last

    def once(self, retry: Retry, do: Callable[[], bytes]) -> bytes:
        """The result of a command: what is kept, or what `do` tells now."""
        session = self._sessions.pop(retry.session, None)
        if session is None:
            return encode_result(Refused(session=retry.session))
        self._sessions[retry.session] = session
        if retry.done_below > session.done_below:
            session.done_below = retry.done_below
            session.results = {
                number: kept for number, kept in session.results.items() if number >= retry.done_below
            }
        if retry.sequence < session.done_below:
            return encode_result(Refused(session=retry.session))
        if retry.sequence not in session.results:
            session.results[retry.sequence] = do()
        return session.results[retry.sequence]

    def fields(self) -> list[object]:
        """All of it, as JSON can hold it."""
        sessions = [
            [
                number,
                session.done_below,
                [[sequence, text(kept)] for sequence, kept in sorted(session.results.items())],
            ]
            for number, session in self._sessions.items()
        ]
        return [self._last, sessions]

    @classmethod
    def from_fields(cls, fields: list[Any]) -> Sessions:
        """What `fields` was made of."""
        table = cls()
        table._last, sessions = fields
        for number, done_below, results in sessions:
            kept = {sequence: untext(result) for sequence, result in results}
            table._sessions[number] = _Session(done_below, kept)
        return table
