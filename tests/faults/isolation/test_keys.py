"""Cross-shard keys hold under concurrent sessions, in `constraints/*.test` and in random transactions.

Each file has one script and each session's results at READ COMMITTED, and then at the other levels; `--rewrite`
regenerates it. At READ COMMITTED they match a real PostgreSQL, including lock waits.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.transactions.locks import LockInfo, Mode
from duckraft.engine.types import Column
from tests.proxy import postgresql
from tests.support.golden import check_file, read_cases

from . import keys
from .history import Level
from .script import Script, play, read_level, transcript

pytestmark = pytest.mark.slow

FILES = sorted((Path(__file__).parent / "constraints").glob("*.test"))


class PostgreSQL:
    """This adapts a PostgreSQL session for scripts."""

    def __init__(self, address: str) -> None:
        self._connection = psycopg.connect(address, autocommit=True)

    def execute(self, sql: str) -> Result:
        try:
            cursor = self._connection.execute(sql.encode())
        except psycopg.Error as error:
            raise Error(str(error), sqlstate=error.sqlstate) from None
        columns = tuple(Column(one.name, "VARCHAR") for one in cursor.description or ())
        return Result(columns, cursor.statusmessage or "", rows=cursor.fetchall() if columns else [])

    def cancel(self) -> None:
        self._connection.cancel()

    def close(self) -> None:
        self._connection.close()

    def locks(self) -> list[LockInfo]:
        found = self.execute(
            "SELECT pid::TEXT, pg_blocking_pids(pid)::TEXT[] FROM pg_stat_activity"
        ).fetchall()
        return [LockInfo(pid, pid, (), Mode.EXCLUSIVE, not others, 0, tuple(others)) for pid, others in found]


@pytest.fixture(scope="module")
def database() -> Iterator[Database]:
    with Database.open() as opened:
        yield opened


@pytest.fixture(scope="module")
def address() -> Iterator[str]:
    with postgresql.private_server(["fsync=off"]) as found:
        yield found


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_session_results_match_the_golden_file(path: Path, database: Database, rewrite: bool) -> None:
    script = Script.parse(read_cases(path)[0].command)
    with database.session() as session:

        def run(command: str) -> str:
            keys.make(session)
            level = read_level(command) or Level.READ_COMMITTED
            events = play(script, level, database.session, database.gateway.transactions.locks.snapshot)
            assert session.execute(keys.VIOLATIONS_QUERY).fetchall() == []
            assert "ERROR 40P01" not in [event.outcome for event in events]
            return transcript(events)

        check_file(path, run, rewrite)


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_postgresql_waits_and_fails_at_the_same_places(path: Path, address: str) -> None:
    case = read_cases(path)[0]
    with closing(PostgreSQL(address)) as session:
        keys.make(session, has_shards=False)
        events = play(
            Script.parse(case.command), Level.READ_COMMITTED, lambda: PostgreSQL(address), session.locks
        )
    assert transcript(events) == case.output


@pytest.mark.parametrize("level", [Level.READ_COMMITTED, Level.REPEATABLE_READ, Level.SERIALIZABLE], ids=str)
def test_random_transactions_leave_no_duplicate_and_no_orphan(level: Level) -> None:
    with Database.open() as database:
        outcomes, wrong = keys.run(database.session, level, seconds=2, sessions=4, seed=0)
    assert wrong == []
    assert outcomes["committed"] >= 4
