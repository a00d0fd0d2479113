"""A user with few privileges cannot block writers, release other users' leases, or run a statement forever."""

from __future__ import annotations

import json
from collections.abc import Callable

import pytest

from duckraft.engine.access.codec import access_from_json, access_to_json
from duckraft.engine.consensus.coordination import locks as leased
from duckraft.engine.consensus.coordination.store import Put, Transaction
from duckraft.engine.database import Database
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from duckraft.engine.transactions import lock_manager
from tests.engine.access.conftest import SessionFactory, refused
from tests.engine.gateway.support import rows

ENDLESS = "SELECT count(*) FROM range(1000000000000) WHERE hash(range) = 1"
WRITE = "UPDATE orders SET total = 0"


def fill(session: Session) -> None:
    for sql in (
        "CREATE TABLE orders (id INTEGER PRIMARY KEY, total INTEGER)",
        "INSERT INTO orders SELECT range, 1 FROM range(8)",
        "CREATE TABLE notes (id INTEGER)",
        "CREATE USER eve",
        "CREATE USER bob",
        "CREATE ROLE staff",
        "GRANT staff TO bob",
        "GRANT SELECT ON orders TO bob",
        "GRANT INSERT ON notes TO bob",
    ):
        session.execute(sql)


@pytest.fixture
def database(database_with: Callable[..., Database]) -> Database:
    return database_with(fill)


def run(session: Session, *statements: str) -> Session:
    for sql in statements:
        session.execute(sql).fetchall()
    return session


@pytest.mark.parametrize(
    ("level", "more", "blocked"),
    [
        ("SERIALIZABLE", "SELECT count(*) FROM orders", "ALTER TABLE orders ADD more INT"),
        ("REPEATABLE READ", "SELECT pg_advisory_xact_lock(1)", "ALTER TABLE orders ADD more INT"),
        ("SERIALIZABLE", "INSERT INTO notes SELECT id FROM orders", "DELETE FROM orders"),
    ],
)
def test_a_prepared_reader_blocks_nobody(
    session: Session, as_user: SessionFactory, level: str, more: str, blocked: str
) -> None:
    bob = run(
        as_user("bob"), f"BEGIN ISOLATION LEVEL {level}", "FROM orders", more, "PREPARE TRANSACTION 'r'"
    )
    run(session, "SET lock_timeout = 200", WRITE, blocked)
    run(bob, "COMMIT PREPARED 'r'")
    assert rows(session, "SELECT count(*) FROM notes") == [(8 if "notes" in more else 0,)]


@pytest.mark.sql("embedded", "distributed")
def test_an_open_reader_gives_way_unless_it_may_write(
    session: Session, as_user: SessionFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lock_manager, "GRACE_S", 0.02)
    monkeypatch.setattr(lock_manager, "_DEADLOCK_CHECK_S", 0.02)
    bob = run(as_user("bob"), "BEGIN ISOLATION LEVEL SERIALIZABLE", "FROM orders")
    run(session, "SET lock_timeout = '20s'", WRITE)
    assert refused(bob, "COMMIT") == "40001"

    run(session, "GRANT SELECT ON orders TO eve")
    eve = run(as_user("eve"), "BEGIN ISOLATION LEVEL REPEATABLE READ", "FROM orders")
    run(session, "ALTER TABLE orders ADD more INT")
    assert refused(eve, "COMMIT") == "40001"

    run(session, "GRANT UPDATE ON orders TO bob", "SET lock_timeout = 200")
    run(bob, "BEGIN ISOLATION LEVEL SERIALIZABLE", "FROM orders")
    assert refused(session, WRITE) == "55P03"
    run(bob, "COMMIT")


def test_a_lease_belongs_to_the_role_that_took_it(session: Session, as_user: SessionFactory) -> None:
    ((token,),) = rows(as_user("eve"), "LOCK RESOURCE 'leader' TTL '1min'")
    release, renew = (
        f"UNLOCK RESOURCE 'leader' TOKEN {token}",
        f"LOCK RESOURCE 'leader' TTL '9s' TOKEN {token}",
    )
    assert [refused(as_user("bob"), sql) for sql in (release, renew)] == ["42501", "42501"]
    assert rows(as_user("eve"), renew) == [(token,)]
    run(session, "DROP USER eve", "CREATE USER eve", "GRANT OPERATE ON SYSTEM TO staff")
    assert refused(as_user("eve"), release) == "42501"
    assert refused(as_user("bob"), release) == ""


def test_a_lease_of_an_earlier_version_is_released_by_its_token(
    database: Database, as_user: SessionFactory
) -> None:
    store = database.gateway.coordination
    value = json.dumps({"owner": "s1", "ttl_s": 60, "since": 0}).encode()
    put = Put(leased.PREFIX + b"old", value, store.grant(60).id)
    token = store.commit(Transaction((), (put,))).revision
    assert refused(as_user("bob"), f"UNLOCK RESOURCE 'old' TOKEN {token}") == ""


@pytest.mark.timed
def test_no_setting_lifts_a_statement_limit(database: Database, session: Session) -> None:
    bob = database.session(Client("bob", "postgres"))
    bob.begin_with({"statement_timeout": "1h"})
    run(bob, "ALTER USER bob SET statement_timeout = 0", "FROM orders")
    run(session, "ALTER ROLE staff STATEMENT LIMIT '100ms'", "ALTER USER bob STATEMENT LIMIT '1h'")
    for sql in ("SET statement_timeout = 0", "RESET statement_timeout"):
        assert refused(run(bob, sql), ENDLESS) == "57014"
    assert run(bob, "SET statement_timeout = 50").context.timeout_s == 0.05


def test_a_role_cannot_lift_its_own_statement_limit(
    database: Database, session: Session, as_user: SessionFactory
) -> None:
    run(session, "ALTER ROLE staff STATEMENT LIMIT '1min'", "ALTER USER eve STATEMENT LIMIT 30000")
    assert refused(as_user("eve"), "ALTER USER eve STATEMENT LIMIT NULL") == "42501"
    run(session, "GRANT MANAGE USERS ON SYSTEM TO bob")
    bob = as_user("bob")
    for sql in ("ALTER ROLE staff STATEMENT LIMIT '2min'", "REVOKE staff FROM bob", "DROP ROLE staff"):
        assert refused(bob, sql) == "42501"
    assert refused(bob, "ALTER USER eve STATEMENT LIMIT 'soon'") == "22023"
    run(bob, "ALTER USER eve STATEMENT LIMIT NULL")
    limits = "SELECT user_name, statement_limit_ms FROM duckraft.users WHERE statement_limit_ms > 0"
    assert rows(session, limits) == [("staff", 60_000)]
    assert access_from_json(access_to_json(database.catalog.access)) == database.catalog.access
    run(session, "ALTER USER bob SUPERUSER")
    assert bob.context.timeout_s is None


@pytest.mark.parametrize("option", ["CONCURRENCY LIMIT 2", "PRIORITY LOW"])
def test_a_role_cannot_raise_its_own_quota(session: Session, as_user: SessionFactory, option: str) -> None:
    run(session, f"ALTER ROLE staff {option}", "GRANT MANAGE USERS ON SYSTEM TO bob")
    for sql in ("ALTER ROLE staff CONCURRENCY LIMIT 3 PRIORITY NULL", "REVOKE staff FROM bob"):
        assert refused(as_user("bob"), sql) == "42501"
    assert refused(as_user("bob"), f"ALTER USER eve {option}") == ""


def test_quotas_need_all_nodes_to_be_upgraded(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(database.gateway, "node_formats", lambda: {"n2": 14})
    assert refused(session, "ALTER ROLE staff PRIORITY LOW") == "55000"
    assert refused(session, "CREATE USER ada CONCURRENCY LIMIT 1") == "55000"
    assert refused(session, "ALTER ROLE staff PRIORITY NULL") == ""
