"""Rows are shipped from a replica to the primary unchanged."""

from __future__ import annotations

from pathlib import Path

import pyarrow as pa
import pytest

from duckraft.engine.cluster.forwarding import row_shipping
from duckraft.engine.dbapi.executemany import run_many
from duckraft.engine.errors import NotSupportedError
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows
from tests.engine.two_nodes import Node

pytestmark = pytest.mark.slow

VALUES = [
    ("BIGINT", "-9223372036854775808"),
    ("HUGEINT", "170141183460469231731687303715884105727"),
    ("DECIMAL(38, 9)", "12345678901234567890123456789.123456789"),
    ("DOUBLE", "0.1::DOUBLE + 0.2::DOUBLE"),
    ("DOUBLE", "'-Infinity'"),
    ("FLOAT", "1::FLOAT / 3::FLOAT"),
    ("VARCHAR", r"""'it''s "quoted", \back\slashed, {[(NULL)]} é' || chr(0) || chr(10) || chr(128512)"""),
    ("VARCHAR", "''"),
    ("VARCHAR", "'NULL'"),
    ("BLOB", r"'\x00\xFFa\x5C'::BLOB"),
    ("BIT", "'0101'::BIT"),
    ("UUID", "'4ac7a9e9-607c-4c8a-84f3-843f0191e3fd'"),
    ("DATE", "'-infinity'"),
    ("TIMESTAMP", "'0044-03-15 (BC) 12:00:00.000001'"),
    ("TIMESTAMPTZ", "'1890-01-01 00:00:00+00'"),
    ("TIMESTAMP_NS", "'2020-01-01 00:00:00.123456789'"),
    ("TIMETZ", "'12:00:00.5+03:20'"),
    ("INTERVAL", "INTERVAL '-1 month 3 days 4.5 seconds'"),
    ("VARCHAR[]", """['a, b', NULL, 'null', '', ' x ', '"', '[']"""),
    ("INTEGER[2]", "[1, NULL]"),
    ("STRUCT(a VARCHAR, \"b c\" INTEGER[])", "{'a': '}, ', 'b c': [1, 2]}"),
    ("MAP(VARCHAR, DOUBLE)", "MAP {'a=b, c': 0.1, '': NULL}"),
    ("ENUM('one', 'it''s two')", "'it''s two'"),
    ("JSON", """'{"a": [1, null]}'"""),
]  # fmt: skip


@pytest.mark.parametrize("as_arrow", [False, True])
def test_values_are_preserved(node: Node, replica: Session, as_arrow: bool) -> None:
    values = [each for each in VALUES if not as_arrow or "ENUM" not in each[0]]
    replica.execute("SET TimeZone = 'Europe/Amsterdam'")
    columns = [f"CAST({value} AS {kind}) AS c{number}" for number, (kind, value) in enumerate(values)]
    replica.execute(f"CREATE TEMP TABLE own AS SELECT 1 AS id, {', '.join(columns)}")
    replica.execute("INSERT INTO own (id) VALUES (2)")
    kinds = [f"c{number} {kind}" for number, (kind, _) in enumerate(values)]
    replica.execute(f"CREATE TABLE kept (id INTEGER, {', '.join(kinds)})")
    node.is_copied = False  # By a way on which not every value stays as it is.
    replica.execute("INSERT INTO kept FROM own")
    assert any("unnest" in sql for sql in node.sent) is not as_arrow
    assert node.primary is not None
    with node.primary.session() as other:
        other.execute("SET TimeZone = 'Europe/Amsterdam'")
        for number, (kind, _) in enumerate(values):
            shown = f"SELECT c{number}, CAST(c{number} AS VARCHAR) FROM {{}} ORDER BY id"
            assert rows(other, shown.format("kept")) == rows(replica, shown.format("own")), kind


def test_many_rows_are_sent_in_chunks_to_an_older_primary(
    node: Node, replica: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    node.takes_rows = False
    monkeypatch.setattr(row_shipping, "_BATCH_BYTES", 100_000)
    replica.execute(
        "CREATE TEMP TABLE own AS SELECT range + 10 AS id, repeat('x', 100) AS n FROM range(5000)"
    )
    assert replica.execute("INSERT INTO t FROM own").rowcount == 5000
    assert 5 < len([sql for sql in node.sent if "unnest" in sql]) < 20
    assert rows(replica, "SELECT count(DISTINCT id), sum(length(n)) FROM t WHERE id > 9") == [(5000, 500_000)]


@pytest.mark.parametrize("type_", ["BIGINT", "ENUM('7', 'x')", '"NULL"'])
def test_a_table_created_from_shipped_rows_keeps_their_types(
    replica: Session, tmp_path: Path, type_: str
) -> None:
    path = tmp_path / "rows.csv"
    path.write_text("a\n7\n")
    value = "NULL" if "NULL" in type_ else f"CAST(a AS {type_})"
    replica.execute(f"CREATE TABLE made AS SELECT {value} AS v FROM read_csv('{path}', all_varchar = true)")
    expected = "INTEGER" if "NULL" in type_ else type_
    assert rows(replica, "SELECT typeof(v), v IS NULL FROM made") == [(expected, "NULL" in type_)]


@pytest.mark.parametrize("name", ["own", "zebras"])
def test_client_supplied_rows_are_shipped_with_temporary_tables(replica: Session, name: str) -> None:
    replica.execute(f"CREATE TEMP TABLE {name} AS SELECT 7 AS id")
    given = pa.table({"id": [7, 8], "n": ["seven", "eight"]})
    sql = f'INSERT INTO t SELECT * FROM "rows handed in" WHERE id IN (FROM {name}) AND id NOT IN (SELECT id FROM t)'
    assert replica.execute(sql, rows=given.to_reader()).rowcount == 1


def test_an_empty_input_is_accepted(replica: Session, tmp_path: Path) -> None:
    path = tmp_path / "rows.csv"
    path.write_text("a\n")
    assert replica.execute(f"INSERT INTO t SELECT a::BIGINT, 'x' FROM read_csv('{path}')").rowcount == 0


def test_leftovers_of_a_failed_transaction_are_dropped_before_they_shadow_a_table(
    node: Node, replica: Session
) -> None:
    replica.execute("CREATE TABLE own (id BIGINT, n VARCHAR)")
    replica.execute("CREATE TEMP TABLE own AS SELECT 1 AS id, 'again' AS n")
    replica.execute("BEGIN")
    assert error_of(replica, "INSERT INTO t FROM own").sqlstate == "23505"
    replica.execute("ROLLBACK")
    replica.execute("DROP TABLE temp.own")
    replica.execute("INSERT INTO own VALUES (7, 'shared')")
    assert node.primary is not None
    with node.primary.session() as other:
        assert rows(other, "FROM own") == [(7, "shared")]


def test_collations_reach_the_primary(replica: Session) -> None:
    replica.execute("CREATE TEMP TABLE own AS SELECT 'a' COLLATE nocase AS c")
    replica.execute("CREATE TABLE copied AS SELECT c, c FROM own")
    assert rows(replica, "SELECT count(*) FROM copied WHERE c = 'A' AND c_1 = 'A'") == [(1,)]
    replica.execute("CREATE TABLE capitals AS SELECT 'A' AS s")
    assert replica.execute("DELETE FROM capitals USING own WHERE s = c").rowcount == 1


@pytest.mark.not_slow
@pytest.mark.parametrize("is_current", [True, False])
def test_repeated_executions_reach_a_current_primary_as_one_batch(
    node: Node, replica: Session, is_current: bool
) -> None:
    node.takes_rows = is_current
    replica.execute("CREATE TABLE keyed (id INT PRIMARY KEY, n INT) SHARD BY HASH (id)")
    replica.execute("INSERT INTO keyed SELECT 2 * range, 0 FROM range(20)")
    sets = [(number, number) for number in range(40)]
    assert run_many(replica, "UPDATE keyed SET n = ? WHERE id = ?", sets, is_atomic=False) == 20
    assert sum(sql.startswith("UPDATE") for sql in node.sent) == (1 if is_current else 40)
    assert rows(replica, "SELECT count(*) FROM keyed WHERE n = id") == [(20,)]


def test_executions_that_the_replica_runs_are_not_sent_as_a_batch(replica: Session) -> None:
    for sql in ("CREATE TEMP TABLE own (id INT, n TEXT)", "BEGIN", "UPDATE t SET n = 'z'"):
        replica.execute(sql)
    with pytest.raises(NotSupportedError):
        run_many(replica, "INSERT INTO own VALUES (?, (SELECT max(n) FROM t))", [(one,) for one in range(40)])


@pytest.mark.parametrize("first", ["'a'", "'a'::ENUM('a')"])
def test_rows_can_be_shipped_again_after_a_rollback(replica: Session, first: str) -> None:
    replica.execute("CREATE TABLE kept (k BIGINT, s TEXT) SHARD BY HASH (k)")
    replica.execute(f"CREATE TEMP TABLE own AS SELECT 1, {first}")
    insert = 'INSERT INTO kept FROM "rows handed in"'
    uploaded = pa.table({"k": [2], "s": ["b"]})
    for sql, given in (("INSERT INTO kept FROM own", None), (insert, uploaded.to_reader())):
        replica.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        replica.execute(sql, rows=given)
        replica.execute("ROLLBACK")
    replica.execute(insert, rows=uploaded.slice(0, 0).to_reader())
    replica.execute(insert, rows=uploaded.to_reader())
    assert rows(replica, "FROM kept") == [(2, "b")]
