"""DDL has the same effect on a distributed table as on a local one."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.engine.gateway.shards.definitions import constraints_of
from tests.engine.cluster.distributed.ddl.test_schema_changes import definitions
from tests.engine.ddl.transactional.migration import run
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.slow

ON = "ON GROUPS (east, west, north)"


@pytest.mark.parametrize(
    "action", ["ALTER v TYPE TINYINT USING v + 1", "ADD CHECK (v < 1000)", "ADD w INT CHECK (v < 1000)"]
)
def test_a_rejection_by_the_last_group_changes_no_other_group(session, groups, action):
    ((last,),) = rows(groups["west"].session(), "SELECT min(id) FROM t")
    run(session, f"UPDATE t SET v = 1000 WHERE id = {last}")
    before = definitions(groups), rows(session, "SELECT sum(v) FROM t")
    assert error_of(session, f"ALTER TABLE t {action}").sqlstate[:2] in ("22", "23")
    assert (definitions(groups), rows(session, "SELECT sum(v) FROM t")) == before


@pytest.mark.not_slow
def test_constraints_keep_their_names(session, home):
    def names():
        return {
            one.name: one.kind
            for one in constraints_of(home.gateway.instance, home.catalog.table_of(("main", "u")))
        }

    run(
        session,
        f"CREATE TABLE u (a INT CONSTRAINT small CHECK (a < 9), k INT CONSTRAINT pk PRIMARY KEY) {ON}",
    )
    assert names() == {"small": "CHECK", "pk": "PRIMARY KEY"}
    run(session, "ALTER TABLE u RENAME CONSTRAINT small TO tiny", "ALTER TABLE u RENAME a TO b")
    assert names() == {"tiny": "CHECK", "pk": "PRIMARY KEY"}
    run(session, "ALTER TABLE u DROP CONSTRAINT tiny", "INSERT INTO u VALUES (10, 1)")
    assert names() == {"pk": "PRIMARY KEY"}


def test_an_index_has_a_comment_and_a_unique_name(session):
    run(session, "CREATE TABLE here (a INT)", "CREATE INDEX i ON here (a)", "CREATE INDEX j ON t (v)")
    assert error_of(session, "CREATE INDEX i ON t (s)").sqlstate == "42P07"
    assert error_of(session, "CREATE INDEX j ON here (a)").sqlstate == "42P07"
    run(session, "COMMENT ON INDEX j IS 'by v'")
    assert rows(session, "SELECT comment FROM duckdb_indexes() WHERE index_name = 'j'") == [("by v",)]


def test_dropping_a_sequence_cascades_to_its_tables_unless_rolled_back(session, groups):
    run(session, "CREATE SCHEMA s", "CREATE SEQUENCE s.q", "ALTER TABLE t ALTER v SET DEFAULT nextval('s.q')")
    run(session, "BEGIN", "DROP SEQUENCE s.q CASCADE", "ROLLBACK")
    assert rows(session, "SELECT count(*) FROM t") == [(1000,)]
    run(session, "DROP SCHEMA s CASCADE")
    assert definitions(groups) == [[], [], []]


def test_a_volatile_conversion_is_the_same_in_all_copies(session, groups):
    run(session, f"CREATE TABLE r (k INT PRIMARY KEY, type INT NOT NULL, z INT) REFERENCE {ON}")
    run(session, "INSERT INTO r SELECT i, i, i FROM range(9) r(i)")
    run(session, "ALTER TABLE r ALTER COLUMN type TYPE DOUBLE USING type + random()")
    found = rows(session, "FROM r ORDER BY k")
    assert [k < value < z + 1 for k, value, z in found] == [True] * 9
    assert [rows(one.session(), "FROM r ORDER BY k") for one in groups.values()] == [found] * 3


@pytest.mark.parametrize("clause", ["", ON])
def test_create_table_as_keeps_lengths(session, home, clause):
    run(session, f"CREATE TABLE u (a VARCHAR(5), b VARCHAR(7) COLLATE nocase) {ON}")
    run(session, f"CREATE TABLE w {clause} AS SELECT b AS c, a, a || b AS d FROM u")
    assert [one.declared.lower() for one in home.catalog.table_of(("main", "w")).columns] == [
        "varchar(7)",
        "varchar(5)",
        "",
    ]


def test_export_and_import_are_part_of_a_transaction(session, home, groups, tmp_path):
    run(session, "BEGIN", "DELETE FROM t WHERE id >= 10", f"EXPORT DATABASE '{tmp_path}/out'", "ROLLBACK")
    for end, count in (("ROLLBACK", 1000), ("COMMIT", 10)):
        run(session, "BEGIN", "DROP TABLE t", f"IMPORT DATABASE '{tmp_path}/out'", end)
        assert rows(session, "SELECT count(*) FROM t") == [(count,)]
    assert set(home.catalog.grouped["main", "t"].groups) == set(groups)


@pytest.mark.parametrize("sql", ["CHECKPOINT", "FORCE CHECKPOINT memory", "CALL checkpoint()"])
@pytest.mark.usefixtures("session")
def test_a_checkpoint_reaches_each_group_that_is_up(home, groups, monkeypatch, sql):
    done, open_session = [], home.gateway.groups.open_session

    def but_not_east(group, *more):
        if group == "east":
            raise OperationalError("no primary", sqlstate="57P03")
        return open_session(group, *more)

    monkeypatch.setattr(home.gateway.groups, "open_session", but_not_east)
    for name, one in {"home": home, **groups}.items():
        monkeypatch.setattr(one.gateway.transactions, "checkpoint", lambda name=name: done.append(name))
    run(other := home.session(), sql)
    (warning,) = other.take_notices()
    assert (sorted(done), '"east"' in warning.message) == (["home", "north", "west"], True)


def test_a_renamed_table_keeps_its_indexes_and_defaults(session):
    run(
        session,
        "CREATE INDEX i ON t (v)",
        "ALTER TABLE t RENAME TO u",
        "INSERT INTO u (id) FROM range(-5, 0)",
    )
    assert rows(session, "SELECT table_name, index_name FROM duckdb_indexes()") == [("u", "i")]
    assert rows(session, "SELECT count(ts) FROM u") == [(1005,)]
