"""Retried commands are deduplicated by caching the results of each client's recent commands.

A client opens a session and numbers its commands. Each command acknowledges all results below some number, which are
then dropped. A command with a cached result is not executed again, and an older one is a delayed message that no client
waits for. Only the SESSIONS_MAX most recently used sessions are retained. An evicted session rejects all commands,
since it is no longer known which were executed.

A session's command is thus executed at most once. The table depends only on the commands and their order. `keyspace.py`
executes them, and `raft_store.py` opens a new session after a rejection.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import field
from typing import Any

from ...lazy import dataclass
from .commands import Refused, Retry, bytes_to_text, encode_result, text_to_bytes

SESSIONS_MAX = 1024


@dataclass(slots=True)
class _Session:
    """A `_Session` caches one client's results by sequence number, from `done_below` on."""

    done_below: int = 0
    results: dict[int, bytes] = field(default_factory=dict)


class Sessions:
    """`Sessions` holds all client sessions, the most recently used last."""

    def __init__(self) -> None:
        self._last = 0
        self._sessions: dict[int, _Session] = {}

    def open(self) -> int:
        """Open a session for deduplicating retries and return its new number, evicting the idlest if too many."""
        self._last += 1
        self._sessions[self._last] = _Session()
        if len(self._sessions) > SESSIONS_MAX:
            del self._sessions[next(iter(self._sessions))]
        return self._last

    def once(self, retry: Retry, execute: Callable[[], bytes]) -> bytes:
        """Return the cached result of a command, or call `execute` and cache its result.

        The result is `Refused` if the session was evicted or has already acknowledged the command.
        """
        session = self._sessions.pop(retry.session, None)
        if session is None:
            return encode_result(Refused(session=retry.session))
        self._sessions[retry.session] = session
        if retry.done_below > session.done_below:
            session.done_below = retry.done_below
            session.results = {
                number: cached for number, cached in session.results.items() if number >= retry.done_below
            }
        if retry.sequence < session.done_below:
            return encode_result(Refused(session=retry.session))
        if retry.sequence not in session.results:
            session.results[retry.sequence] = execute()
        return session.results[retry.sequence]

    def fields(self) -> list[object]:
        """Return all sessions with their cached command results as JSON values, for a snapshot."""
        sessions = [
            [
                number,
                session.done_below,
                [[sequence, bytes_to_text(cached)] for sequence, cached in sorted(session.results.items())],
            ]
            for number, session in self._sessions.items()
        ]
        return [self._last, sessions]

    @classmethod
    def from_fields(cls, fields: list[Any]) -> Sessions:
        """Rebuild the sessions and their cached command results from a snapshot's JSON values."""
        table = cls()
        table._last, sessions = fields
        for number, done_below, results in sessions:
            cached = {sequence: text_to_bytes(result) for sequence, result in results}
            table._sessions[number] = _Session(done_below, cached)
        return table
