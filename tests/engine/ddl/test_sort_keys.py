"""SORTED BY is validated, follows its columns, and survives everything that copies or moves a table."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.monitoring.samples import Samples
from tests.engine.cluster.distributed.both import opened
from tests.engine.gateway.support import error_of, rows

TABLE = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b TEXT, tags INT[])"
LOAD = "INSERT INTO t (id, a) SELECT range, -range FROM range(40)"
KEY = '"a" DESC NULLS FIRST, "b"'


def key_after(session, *statements, table="t"):
    for sql in statements:
        session.execute(sql).close()
    return rows(session, f"SELECT sort_key FROM duckraft.sort_keys WHERE table_name = '{table}'")[0][0]


@pytest.mark.sql
@pytest.mark.parametrize(
    "clauses", ["SORTED BY ({}) SHARD BY HASH (id)", "SHARD BY HASH (id) SORTED BY ({})"]
)
def test_the_key_follows_ddl(session, clauses):
    assert key_after(session, f"{TABLE} {clauses.format(KEY)}", LOAD) == KEY
    assert key_after(session, "BEGIN", "ALTER TABLE t RESET SORTED BY", "ROLLBACK") == KEY
    assert key_after(session, "ALTER TABLE t RESET SORTED BY") is None
    assert (
        key_after(session, "ALTER TABLE t SET SORTED BY (a, b, id)", "ALTER TABLE t RENAME a TO c")
        == '"c", "b", "id"'
    )
    assert key_after(session, "ALTER TABLE t DROP b", "ALTER TABLE t RENAME TO u", table="u") == '"c"'
    assert key_after(session, "ALTER TABLE u ADD rowid INT", table="u") is None


@pytest.mark.sql
def test_optimize_sorts_every_shard(session):
    inversions = "SELECT count(*) FROM t x JOIN t y ON y.rowid = x.rowid + 1 WHERE y.a < x.a"
    key_after(session, TABLE, LOAD, "ALTER TABLE t SET SORTED BY (a)")
    assert rows(session, inversions)[0][0] > 30
    session.execute("OPTIMIZE TABLE t")
    assert rows(session, inversions) == [(0,)]
    assert rows(session, "SELECT rows, sorted_rows, runs FROM duckraft.sort_keys") == [(40, 40, 1)]


@pytest.mark.slow
@pytest.mark.sql
def test_a_materialized_view_is_sorted_like_a_table(session):
    create = "CREATE MATERIALIZED VIEW m SORTED BY (a) AS SELECT a, id FROM t"
    assert key_after(session, TABLE, LOAD, create, "REFRESH MATERIALIZED VIEW m", table="m") == '"a"'
    assert (
        key_after(session, "ALTER MATERIALIZED VIEW m SET SORTED BY (id)", "OPTIMIZE TABLE m", table="m")
        == '"id"'
    )


@pytest.mark.sql
def test_wrong_statements_change_nothing(session):
    session.execute(f"{TABLE} SORTED BY ({KEY})")
    states = {
        "ALTER TABLE t SET SORTED BY (missing)": "42703",
        "ALTER TABLE t SET SORTED BY (a, A)": "42701",
        "ALTER TABLE t SET SORTED BY (tags)": "0A000",
        "ALTER TABLE t SET SORTED BY (lower(b))": "0A000",
        "ALTER TABLE t SET SORTED BY ()": "42601",
        "ALTER TABLE t RESET SORTED BY (a)": "42601",
        "CREATE TABLE u (a INT) SORTED BY (b)": "42703",
        "CREATE TABLE u (rowid INT, a INT) SORTED BY (a)": "0A000",
        "CREATE TEMP TABLE u (a INT) SORTED BY (a)": "42P16",
        "OPTIMIZE t": "42601",
        "OPTIMIZE TABLE u": "42P01",
    }
    assert {sql: error_of(session, sql).sqlstate for sql in states} == states
    assert key_after(session) == KEY


@pytest.mark.sql
def test_a_key_is_suggested_from_recent_filters(database, session, monkeypatch):
    # Earlier statements on a shared database would compete for the sample.
    monkeypatch.setattr(database.gateway.monitor, "samples", Samples())
    session.execute(TABLE)
    for condition in ("a > 5 - 1 AND t.b = 'x'", "b IN ('y', 'z') AND a + id = 1", *["id = 1"] * 5):
        rows(session, f"SELECT count(*) FROM t WHERE {condition}")
    assert rows(session, "SELECT suggested_sort_key, runs FROM duckraft.sort_keys") == [('"b", "a"', None)]


@pytest.mark.slow
def test_the_key_survives_resharding_reopening_a_restore_a_dump_and_an_export(tmp_path):
    with Database.open(tmp_path / "db") as database:
        database.backups.configure(str(tmp_path / "archive"))
        session = database.session()
        create = f"{TABLE.replace('PRIMARY KEY', '')} SORTED BY ({KEY})"
        assert key_after(session, create, LOAD, "ALTER TABLE t ADD PRIMARY KEY (id)") == KEY
        assert key_after(session, "ALTER TABLE t SHARD BY HASH (id) SHARDS 3", "BACKUP") == KEY
        assert key_after(session, "RESTORE TABLE t AS OF 'now' AS u", table="u") == KEY
    with Database.open(tmp_path / "db") as database:
        session = database.session()
        assert key_after(session, f"EXPORT DATABASE '{tmp_path}/export'") == KEY
        dump = [sql for (sql,) in rows(session, "SELECT sql FROM duckraft.definitions ORDER BY position")]
    for statements in (dump, [f"IMPORT DATABASE '{tmp_path}/export'"]):
        with Database.open() as database:
            assert key_after(database.session(), *statements) == KEY


@pytest.mark.slow
def test_the_key_moves_to_groups_and_back():
    with opened("east", "west") as both:
        key_after(both.session, f"{TABLE} SORTED BY ({KEY})", LOAD)
        assert key_after(both.session, "ALTER TABLE t ON GROUPS (east, west)") == KEY
        assert [key_after(both.groups[name].session()) for name in ("east", "west")] == [KEY, KEY]
        assert key_after(both.session, "ALTER TABLE t ON ALL NODES") == KEY


@pytest.mark.slow
@pytest.mark.sql
def test_an_incremental_view_is_sorted_by_grouping_columns(session):
    query = "SELECT count(*) AS n, a % 2 AS odd, id // 20 AS half FROM t GROUP BY odd, half"
    states = "SELECT sort_key, rows FROM duckraft.sort_keys WHERE table_name LIKE 'state%'"
    options = "SELECT sql FROM duckraft.definitions WHERE sql LIKE 'ALTER VIEW%'"
    key_after(
        session, TABLE, LOAD, f"CREATE INCREMENTAL MATERIALIZED VIEW m SORTED BY (Half DESC) AS {query}"
    )
    assert rows(session, states) == [('"k1" DESC', 4)]
    ((dumped,),) = rows(session, options)
    for key, sqlstate in {"n": "0A000", "a": "42703", "odd, odd": "42701"}.items():
        assert error_of(session, f"ALTER MATERIALIZED VIEW m SET SORTED BY ({key})").sqlstate == sqlstate
    changes = {"ALTER MATERIALIZED VIEW m RESET SORTED BY": (None, None), dumped: ('"k1" DESC', 4)}
    for number, (sql, state) in enumerate(changes.items()):
        key_after(session, sql, f"DELETE FROM t WHERE id = {number}", "REFRESH MATERIALIZED VIEW m")
        assert state in rows(session, states)
        assert sorted(rows(session, "FROM m")) == sorted(rows(session, query))
    assert rows(session, options) == [(dumped,)]


@pytest.mark.slow
@pytest.mark.sql
def test_triggers_see_an_update_of_the_sort_key_as_an_update_and_nothing_of_optimize(session):
    key_after(session, f"{TABLE} SORTED BY (a)", LOAD, "CREATE TABLE log (event TEXT, a INT)")
    for event, side in {"INSERT": "NEW", "UPDATE": "NEW", "DELETE": "OLD"}.items():
        session.execute(
            f"CREATE TRIGGER on_{event} AFTER {event} ON t REFERENCING {side} TABLE AS changed"
            f" FOR EACH STATEMENT INSERT INTO log SELECT '{event}', a FROM changed"
        )
    key_after(
        session,
        "UPDATE t SET a = 2 * a WHERE a IN (-3, -4)",
        "OPTIMIZE TABLE t",
        "DELETE FROM t WHERE id = 3",
    )
    assert sorted(rows(session, "FROM log")) == [("DELETE", -6), ("UPDATE", -8), ("UPDATE", -6)]
