"""Locks on distributed tables block other sessions, and savepoints roll back in every group."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import (
    Error,
    IntegrityError,
    OperationalError,
    ProgrammingError,
)
from duckraft.engine.session import Session


@pytest.fixture
def other(home: Database, session: Session) -> Iterator[Session]:
    """Provide a second session that does not wait for the locks of the transaction in `session`."""
    session.execute("BEGIN")
    with home.session() as other:
        other.execute("SET lock_timeout = '50ms'")
        yield other


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(
    ("sql", "count"),
    [
        ("SELECT id FROM t WHERE id = 7 FOR UPDATE", 1),
        ("SELECT id FROM t WHERE v = 7 ORDER BY id LIMIT 3 FOR UPDATE", 3),
        ("LOCK TABLE t", 0),
    ],
)
def test_rows_stay_locked_until_the_transaction_ends(
    session: Session, other: Session, sql: str, count: int
) -> None:
    result = session.execute(sql)
    assert len(result.fetchall() if result.columns else []) == count
    with pytest.raises(OperationalError):
        other.execute("UPDATE t SET v = 0 WHERE id = 7")
    session.execute("ROLLBACK")
    assert other.execute("UPDATE t SET v = 0 WHERE id = 7").rowcount == 1


def test_unsupported_locking_is_rejected(session: Session) -> None:
    with pytest.raises(ProgrammingError, match="transaction blocks"):
        session.execute("LOCK TABLE t")


@pytest.mark.slow
def test_savepoints_roll_back_in_all_groups(session: Session) -> None:
    count = "SELECT count(*) FROM t"
    session.execute("BEGIN")
    session.execute("SAVEPOINT a")  # No group has a transaction yet.
    session.execute("DELETE FROM t WHERE id >= 500")
    session.execute('SAVEPOINT "B b"')
    with pytest.raises(IntegrityError):
        session.execute("INSERT INTO t (id) SELECT i FROM range(499, 700) r(i)")
    with pytest.raises(OperationalError, match="aborted"):
        session.execute(count)
    session.execute('ROLLBACK TO "B b"')
    assert session.execute(count).fetchall() == [(500,)]
    session.execute("ROLLBACK TO a")
    assert session.execute(count).fetchall() == [(1000,)]
    session.execute("DELETE FROM t WHERE id = 1")
    session.execute("RELEASE a")
    with pytest.raises(Error):
        session.execute("ROLLBACK TO a")
    session.execute("ROLLBACK")
    assert session.execute(count).fetchall() == [(1000,)]
