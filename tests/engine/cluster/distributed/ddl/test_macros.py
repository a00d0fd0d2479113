"""The groups have the current definition of each macro that their tables call."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from tests.engine.cluster.distributed.ddl.test_schema_changes import lose_at_each_step
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.ddl.transactional.migration import run
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.slow


def in_groups(groups, query):
    return [rows(group.session(), query) for group in groups.values()]


@pytest.mark.not_slow
def test_a_nested_macro_follows_replacement_and_rollback(session):
    run(session, "CREATE MACRO factor() AS 2", "CREATE MACRO scaled(x) AS x * factor()")
    run(session, "CREATE TABLE u (k INT PRIMARY KEY, g AS (scaled(k))) ON GROUPS (east, west)")
    run(session, "INSERT INTO u FROM range(10)", "CREATE OR REPLACE MACRO factor() AS 3")
    assert rows(session, "SELECT sum(g) FROM u") == [(135,)]
    run(session, "BEGIN", "CREATE MACRO four() AS 4", "CREATE OR REPLACE MACRO factor() AS four()")
    assert rows(session, "SELECT sum(g) FROM u") == [(180,)]
    run(session, "ROLLBACK")
    assert rows(session, "SELECT sum(g) FROM u") == [(135,)]


def test_an_unused_macro_copy_is_refreshed(session):
    run(session, "CREATE MACRO f() AS 1", "ALTER TABLE t ADD x INT DEFAULT f()", "ALTER TABLE t DROP x")
    run(session, "CREATE OR REPLACE MACRO f() AS 2", "ALTER TABLE t ADD x INT DEFAULT f()")
    assert rows(session, "SELECT DISTINCT x FROM t") == [(2,)]


def test_a_volatile_default_is_the_same_in_all_copies(session, groups):
    run(session, "CREATE MACRO dice() AS random()")
    run(session, "CREATE TABLE r (k INT, a DOUBLE DEFAULT dice()) REFERENCE ON GROUPS (east, west, north)")
    run(
        session,
        "INSERT INTO r (k) VALUES (1)",
        "INSERT INTO r (k) FROM range(2, 5)",
        "INSERT INTO r VALUES (5, DEFAULT)",
    )
    run(session, "UPDATE r SET a = DEFAULT WHERE k = 2", "ALTER TABLE r ADD b DOUBLE DEFAULT dice()")
    assert in_groups(groups, "FROM r ORDER BY k") == [rows(session, "FROM r ORDER BY k")] * 3


def test_a_dropped_macro_stops_writes_until_it_is_back(session, home, groups, tmp_path):
    insert = "INSERT INTO t (id) FROM range(5000, 5010)"
    run(session, "CREATE MACRO f() AS 1", "ALTER TABLE t ALTER v SET DEFAULT f()", "DROP MACRO f")
    assert error_of(session, insert).sqlstate == "42883"
    home.close()
    with Database.open(tmp_path / "home") as reopened:
        reopened.gateway.groups = InProcess(groups)
        session = reopened.session()
        assert error_of(session, insert).sqlstate == "42883"
        run(session, "CREATE MACRO f() AS 2", insert)
        assert rows(session, "SELECT sum(v) FROM t WHERE id >= 5000") == [(20,)]


def test_a_macro_that_groups_cannot_have_is_refused(session):
    run(session, "CREATE SEQUENCE q", "CREATE MACRO f() AS nextval('q')")
    assert error_of(session, "ALTER TABLE t ALTER v SET DEFAULT f()").sqlstate == "0A000"


def test_a_macro_shadows_a_built_in_function_as_on_a_local_table(session):
    run(session, "CREATE MACRO abs(x) AS system.main.abs(x) + 100")
    for name, clause in (("l", ""), ("d", "ON GROUPS (east, west)")):
        columns = "(k INT PRIMARY KEY CHECK (abs(k) > 50), v INT DEFAULT abs(-1), g AS (abs(k)))"
        run(session, f"CREATE TABLE {name} {columns} {clause}", f"CREATE INDEX {name}_abs ON {name} (abs(k))")
        run(session, f"INSERT INTO {name} (k) VALUES (-9)", f"INSERT INTO {name} (k) FROM range(5)")
        run(session, f"UPDATE {name} SET v = abs(v) WHERE abs(k) = 102")
    query = "SELECT *, abs(k), system.main.abs(k) FROM {} ORDER BY k"
    assert rows(session, query.format("d"))[0] == (-9, 101, 109, 109, 9)
    for step in ("BEGIN", "DROP MACRO abs", "ROLLBACK", "DROP MACRO abs", "CREATE MACRO abs(x) AS x + 200"):
        run(session, step)
        assert rows(session, query.format("d")) == rows(session, query.format("l")), step


@pytest.mark.parametrize("release", ["ALTER TABLE t ALTER v DROP DEFAULT", "DROP TABLE t"])
def test_no_copy_shadows_a_built_in_function_after_its_macro_is_dropped(session, groups, release):
    run(
        session,
        "CREATE MACRO abs(x) AS 7",
        "ALTER TABLE t ALTER v SET DEFAULT abs(1)",
        release,
        "DROP MACRO abs",
    )
    run(session, "CREATE TABLE u (k INT PRIMARY KEY) ON GROUPS (east, west, north)")
    assert in_groups(groups, "SELECT abs(-1)") == [[(1,)]] * 3


def test_no_copy_shadows_a_built_in_function_after_its_schema_is_dropped(session):
    create = "CREATE TABLE s.u (k INT PRIMARY KEY, g AS (abs(k))) ON GROUPS (east, west)"
    run(
        session,
        "CREATE SCHEMA s",
        "CREATE MACRO s.abs(x) AS 7",
        create,
        "DROP SCHEMA s CASCADE",
    )
    run(session, "CREATE SCHEMA s", create, "INSERT INTO s.u (k) VALUES (-1)")
    assert rows(session, "SELECT g FROM s.u") == [(1,)]


def test_a_shadowing_macro_stays_while_a_table_can_move_to_an_empty_group(session):
    run(session, "CREATE MACRO abs(x) AS 7")
    run(session, "ALTER TABLE t SHARD BY HASH (id) ON GROUPS (east, west) REVERSIBLE FOR '10min'")
    assert error_of(session, "DROP MACRO abs").sqlstate == "55006"


def test_the_groups_agree_with_the_catalog_after_a_crash(session, home, groups, monkeypatch):
    run(session, "CREATE MACRO f() AS 0", "ALTER TABLE t ALTER v SET DEFAULT f()")
    outcomes = set()
    for step in lose_at_each_step("CREATE OR REPLACE MACRO f() AS {}", home, monkeypatch):
        value = int(home.catalog.definitions[0].sql.split()[-1])
        assert in_groups(groups, "SELECT f()") == [[(value,)]] * 3
        outcomes.add(value == step)
    assert outcomes == {False, True}
