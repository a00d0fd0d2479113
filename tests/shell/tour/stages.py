"""In the tour's fake `Stage`, all users share one in-memory database, and no cluster is started."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from duckraft.engine.database import Database
from duckraft.engine.session import Session


class FakeStage:
    """This class replaces `Stage` in tests. It records commands in `commands` instead of running them."""

    def __init__(self, folder: Path | None = None, *, keeps: bool = False) -> None:
        self.commands: list[Sequence[str]] = []
        self._database = Database.open(None, shards=2)
        self._sessions: dict[str, Session] = {}

    def command(self, words: Sequence[str]) -> str:
        self.commands.append(words)
        return "3 nodes ready\n"

    def session(self, who: str = "") -> Session:
        return self._sessions.setdefault(who, self._database.session())

    def close_user_sessions(self) -> None:
        for who in [who for who in self._sessions if who]:
            self._sessions.pop(who).close()

    def __enter__(self) -> FakeStage:
        return self

    def __exit__(self, *_: object) -> None:
        self._database.close()
