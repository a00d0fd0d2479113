"""`db.coordination` shares advisory locks with SQL, and manages settings."""

from __future__ import annotations

from threading import Thread

import pytest

from duckraft.engine.admin.coordination import LockMode
from duckraft.engine.database import Database
from duckraft.engine.errors import (
    LockTimeoutError,
    NotSupportedError,
    ProgrammingError,
)
from duckraft.engine.session import Session
from tests.engine.admin.fake_cluster import FakeCluster
from tests.engine.admin.support import sqlstate_of


def test_advisory_locks_are_shared_with_sql(database: Database, session: Session) -> None:
    locks = database.coordination
    with locks.acquire("import") as held:
        assert session.execute("SELECT owner, key FROM duckraft.locks").fetchall() == [(held.owner, "import")]
        assert sqlstate_of(lambda: session.execute("LOCK RESOURCE 'import' NOWAIT")) == "55P03"
        with pytest.raises(LockTimeoutError):
            locks.acquire("import", timeout_s=0)
        with pytest.raises(LockTimeoutError):
            locks.acquire("import", timeout_s=0.01)
        assert locks.try_acquire("import") is None
    session.execute("LOCK RESOURCE 'import' NOWAIT")
    locks.release("import", owner=session.name)
    assert sqlstate_of(lambda: session.execute("UNLOCK RESOURCE 'import'")) == "55000"


def test_shared_locks_are_compatible_and_reentrant(database: Database) -> None:
    locks = database.coordination
    shared = [locks.acquire("a", mode=LockMode.SHARED), locks.acquire("a", mode="shared", timeout_s=0)]
    assert locks.try_acquire("a") is None
    for one in shared:
        one.release()
    assert sqlstate_of(shared[0].release) == "55000"
    for _ in range(2):
        locks.acquire("a", owner="me", timeout_s=0)
    locks.release("a", owner="me")
    assert locks.try_acquire("a", owner="you") is None
    locks.release("a", owner="me")
    assert locks.try_acquire("a", owner="you") is not None


def test_a_lock_with_a_time_to_live_outlives_its_session(database: Database, session: Session) -> None:
    with database.session() as other:
        [(token,)] = other.execute("LOCK RESOURCE 'import' TTL '30s'").fetchall()
        assert other.execute("LOCK RESOURCE 'import' TTL '1min'").fetchall() == [(token,)]
    for statement in ("LOCK RESOURCE 'import' NOWAIT", "LOCK RESOURCE 'import' TTL '30s' TIMEOUT '10ms'"):
        assert sqlstate_of(lambda sql=statement: session.execute(sql)) == "55P03"  # type: ignore[misc]
    [held] = database.transactions.locks()
    assert (held.owner, held.key, held.granted, held.token) == (other.name, "import", True, token)
    session.execute(f"UNLOCK RESOURCE 'import' TOKEN {token}")
    with database.coordination.acquire("import", ttl_s=30) as lock:
        assert lock.token is not None
        assert lock.token > token
        assert database.coordination.try_acquire("import", ttl_s=30) is None
    assert database.transactions.locks() == []
    assert sqlstate_of(lock.release) == "55000"


@pytest.mark.slow
def test_a_waiter_acquires_a_lock_when_its_ttl_expires(database: Database, session: Session) -> None:
    lock = database.coordination.acquire("import", ttl_s=1)
    waiter = Thread(target=session.execute, args=("LOCK RESOURCE 'import'",))
    waiter.start()
    while len(database.transactions.locks()) < 2:
        pass
    assert [(one.granted, one.blocked_by) for one in database.transactions.locks()] == [
        (False, [lock.owner]),
        (True, []),
    ]
    waiter.join()
    assert [(one.owner, one.token) for one in database.transactions.locks()] == [(session.name, None)]
    assert sqlstate_of(lock.release) == "55000"


@pytest.mark.parametrize("ttl_s", [0, 0.03, 1e9])
def test_a_ttl_must_be_within_bounds(database: Database, ttl_s: float) -> None:
    assert sqlstate_of(lambda: database.coordination.acquire("import", ttl_s=ttl_s)) == "22023"
    assert database.transactions.locks() == []


def test_settings_of_the_database_are_read_and_set(database: Database, session: Session) -> None:
    database.coordination.set_setting("threads", 1)
    assert database.coordination.setting("Threads") == "1"
    assert session.execute("SHOW SETTINGS WHERE name = 'threads'").fetchall()[0][1] == "1"
    assert database.coordination.settings()["lock_timeout"] == "0"
    assert sqlstate_of(lambda: database.coordination.setting("nosuch")) == "42704"
    assert sqlstate_of(lambda: database.coordination.set_setting("threads = 2; x", 1)) == "42704"
    with pytest.raises((NotSupportedError, ProgrammingError)):
        database.coordination.set_setting("lock_timeout", 5)


def test_settings_of_the_cluster_are_read_set_and_watched(database: Database, cluster: FakeCluster) -> None:
    coordination = database.coordination
    watched = coordination.watch_cluster_settings()
    assert next(watched) == coordination.cluster_settings()
    setting = Thread(target=coordination.set_cluster_setting, args=("Absence_Timeout", 9000))
    setting.start()
    assert next(watched)["absence_timeout"] == "9s" == coordination.cluster_setting("ABSENCE_TIMEOUT")
    setting.join()
    coordination.set_cluster_setting("absence_timeout", None)
    assert next(watched)["absence_timeout"] == "5s"
    assert len(list(coordination.watch_cluster_settings(timeout_s=0.01))) == 1
    assert sqlstate_of(lambda: coordination.cluster_setting("nosuch")) == "42704"
    assert [node.name for node in coordination.members()] == ["n1", "n2", "n3"]
    assert coordination.leader() == "n2"


def test_a_standalone_database_has_no_cluster_settings(database: Database) -> None:
    for call in (database.coordination.cluster_settings, database.coordination.watch_cluster_settings):
        assert sqlstate_of(call) == "55000"
