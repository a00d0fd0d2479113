"""Names resolve by the search path. Cases that plain DuckDB can verify are in `tests/comparisons/compatibility`."""

from __future__ import annotations

import shutil
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError, ProgrammingError
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.parser.show import UNRESERVED_LISTS
from duckraft.engine.planner.tier import Tier
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows
from tests.engine.two_nodes import two_nodes

pytestmark = pytest.mark.sql


def run(session: Session, script: str) -> Session:
    for sql in script.split(";"):
        session.execute(sql).close()
    return session


def tenant(database: Database, schema: str) -> Session:
    script = f"CREATE SCHEMA {schema}; USE {schema}; CREATE TABLE t (k INTEGER PRIMARY KEY, v VARCHAR)"
    return run(database.session(), script)


@pytest.mark.slow
@pytest.mark.internals
def test_sessions_with_different_search_paths_share_no_plan(database: Database) -> None:
    sessions = {schema: tenant(database, schema) for schema in "ab"}
    for key in range(4):  # From the second one on, the shapes are known.
        for schema, session in sessions.items():
            session.execute("INSERT INTO t VALUES (?, ?)", [key, schema])
            assert rows(session, "SELECT v FROM t WHERE k = ?", [key]) == [(schema,)]
            assert rows(session, "SELECT min(v), max(v), count(*) FROM t") == [(schema, schema, key + 1)]
    assert sessions["a"].plan("SELECT v FROM t WHERE k = 1").tier is Tier.ROUTE


@pytest.mark.slow
def test_the_wal_records_resolved_names(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2, threads=1) as database:
        database.session().execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v VARCHAR)")
        run(tenant(database, "a"), "INSERT INTO t VALUES (1, 'x'), (2, 'y'); UPDATE t SET v = upper(v)")
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    with Database.open(tmp_path / "killed", threads=1) as database:
        assert rows(database.session(), "SELECT v FROM a.t UNION ALL SELECT v FROM t ORDER BY v") == [
            ("X",),
            ("Y",),
        ]


@pytest.mark.slow
def test_a_node_forwards_resolved_names_to_the_primary() -> None:
    with two_nodes() as node, tenant(node.database, "a") as session:
        assert node.primary is not None
        run(session, "INSERT INTO t VALUES (1, 'a'); BEGIN; UPDATE t SET v = v || current_schema()")
        assert rows(session, "SELECT v FROM t") == [("aa",)]
        session.execute("COMMIT")
        assert not any("USE" in sql or "search_path" in sql for sql in node.sent)
        node.primary.session().execute("DROP TABLE a.t")
        assert rows(session, "SELECT count(*) FROM t") == [(3,)]


@pytest.mark.internals
def test_privileges_are_checked_on_the_resolved_object(database: Database) -> None:
    owner = tenant(database, "hr")
    run(owner, "CREATE USER ada SUPERUSER; CREATE USER bob; CREATE TABLE main.t AS SELECT 'open' AS v")
    owner.execute("GRANT SELECT ON main.t TO bob")
    bob = database.session(Client(user="bob", protocol="lines"))
    assert rows(bob, "SELECT v FROM t") == [("open",)]
    bob.execute("USE hr")
    assert error_of(bob, "SELECT v FROM t").sqlstate == "42501"
    owner.execute("GRANT SELECT ON t TO bob")
    assert rows(bob, "SELECT v FROM t") == []
    assert error_of(bob, "EXPLAIN (SQL) FROM t").sqlstate == "42501"
    assert error_of(bob, "EXPLAIN ANALYSE DROP TABLE t").sqlstate == "42501"


@pytest.mark.internals
def test_duckraft_statements_follow_the_search_path(database: Database) -> None:
    session = tenant(database, "a")
    run(
        session,
        "CREATE TABLE u (k INTEGER) SHARD BY HASH (k) COLOCATE WITH t; BEGIN; LOCK TABLE t, u; COMMIT",
    )
    assert len(rows(session, "SHOW SHARDS FROM u")) == 3
    assert rows(session, "SHOW SHARD OF t FOR VALUES (1)")
    session.execute("ALTER TABLE u REFERENCE")
    table = database.gateway.find_table(("a", "u"))
    assert table is not None
    assert table.is_reference


def test_error_positions_refer_to_the_original_sql(database: Database) -> None:
    sql = "SELECT current_schema() FROM t, t AS again WHERE nosuch"
    assert error_of(tenant(database, "a"), sql).position == sql.index("nosuch") + 1


def test_an_open_result_survives_name_lookups(database: Database) -> None:
    session = run(
        database.session(), "ATTACH ':memory:' AS side; USE side; CREATE TABLE t AS FROM range(50000)"
    )
    first = session.execute("FROM t")
    assert rows(session, "SELECT abs(count(*))::INTEGER FROM t") == [(50000,)]
    assert len(first.fetchall()) == 50000


WORDS = (
    "( ) , . ; 't' t a CREATE DROP ALTER COMMENT GRANT SHOW EXPLAIN PRAGMA TABLE TABLES VIEW INDEX SEQUENCE SCHEMA"
    " COLUMN TRIGGER ON OF FROM OWNED SHARD SELECT current_schemas current_setting"
)


@pytest.mark.internals
@settings(max_examples=300, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(words=st.lists(st.sampled_from(WORDS.split()), max_size=7))
def test_any_text_is_resolved_and_only_once(session: Session, words: list[str]) -> None:
    if session.context.settings.search_path is None:
        run(session, "CREATE SCHEMA a; USE a; CREATE TABLE t (k INTEGER)")
    with suppress(ProgrammingError):
        once = session.resolution(" ".join(words), only_names=True)
        assert once is None or session.resolution(once.text, only_names=True) is None


@pytest.mark.parametrize(
    "sql", ["SET search_path = 'duckraft_s0'", "ALTER DATABASE memory SET ALIAS TO other"]
)
def test_internal_objects_are_neither_searched_nor_renamed(session: Session, sql: str) -> None:
    session.execute("CREATE TABLE t AS SELECT 1 AS x")
    assert error_of(session, sql).sqlstate in ("3F000", "42501")
    assert rows(session, "FROM t") == [(1,)]


@pytest.mark.parametrize("name", UNRESERVED_LISTS)
def test_show_prefers_a_table_to_an_unreserved_list_of_the_same_name(session: Session, name: str) -> None:
    run(session, f"CREATE SCHEMA other; CREATE TABLE other.{name} (mine INTEGER)")
    with suppress(OperationalError):  # There is no archive.
        assert "column_name" not in [column.name for column in session.execute(f"SHOW {name}").columns]
    run(session, "USE other")
    assert [row[0] for row in rows(session, f"SHOW {name};")] == ["mine"]
    run(session, f"USE main; CREATE VIEW {name} AS SELECT 1 AS ours")
    assert [row[0] for row in rows(session, f"show {name.lower()}")] == ["ours"]
