"""Large loads stream into their groups, already partitioned by the groups' own shards."""

from __future__ import annotations

from collections.abc import Iterator
from unittest.mock import patch

import pytest

from duckraft.engine.cluster.distributed.connections import loads
from duckraft.engine.dml import load
from duckraft.engine.dml.batches import evaluation
from duckraft.engine.dml.job import Load
from duckraft.engine.errors import Error
from duckraft.engine.gateway.participants import requests
from tests.engine.cluster.distributed.both import Both, opened

ROWS = 20_000
COLUMNS = "(id BIGINT PRIMARY KEY, name VARCHAR NOT NULL, flag BOOLEAN, token UUID)"
VALUES = "range, 'n' || range, range % 3 = 0, CAST(md5(CAST(range AS VARCHAR)) AS UUID)"
INSERT = f"INSERT INTO t SELECT {VALUES} FROM range({ROWS})"
HASHED = "SHARD BY HASH (id) ON GROUPS (east, west)"


@pytest.fixture
def both(monkeypatch: pytest.MonkeyPatch) -> Iterator[Both]:
    monkeypatch.setattr(loads, "STREAMED_FROM_BYTES", 1000)
    monkeypatch.setattr(load, "BATCH_ROWS", 2048)
    monkeypatch.setattr(evaluation, "MAX_INSERTED_ROWS", 1000)  # Fewer rows are a change batch.
    with opened("east", "west") as both:
        yield both


def check_all_rows_are_found_by_key(both: Both) -> None:
    both.check("FROM t")
    for key in range(0, ROWS, 1999):
        both.check(f"FROM t WHERE id = {key}")


@pytest.mark.parametrize(
    "clause",
    [
        HASHED,
        "SHARD BY RANGE (id) (VALUES LESS THAN (500), MAXVALUE) ON GROUPS (east, west)",
        "SHARD BY EVENLY ON GROUPS (east, west)",
        "REFERENCE ON GROUPS (east, west)",
    ],
)
def test_only_the_coordinator_computes_where_rows_belong(both: Both, clause: str) -> None:
    both.create("t", COLUMNS.replace("PRIMARY KEY", "") if "EVENLY" in clause else COLUMNS, clause)
    with (
        patch.object(Load, "numbered_query", autospec=True, side_effect=Load.numbered_query) as in_sql,
        patch.object(load, "_with_shard_numbers", wraps=load._with_shard_numbers) as in_arrow,
    ):
        both.change(INSERT)
    tables = [call.args[0].table for call in in_sql.call_args_list + in_arrow.call_args_list]
    assert {table.is_distributed for table in tables if table.name == "t"} == {True}
    check_all_rows_are_found_by_key(both)


@pytest.mark.slow
def test_a_group_with_other_shards_places_the_rows_itself(both: Both) -> None:
    both.create("t", COLUMNS, HASHED)
    both.groups["east"].session().execute("CREATE TABLE other (id BIGINT) SHARD BY HASH (id) SHARDS 3")
    other = requests.placement_sql(both.groups["east"].gateway.catalog.table("main", "other"))
    with patch.object(requests, "placement_sql", return_value=other):
        both.change(INSERT)
    check_all_rows_are_found_by_key(both)


def test_create_table_as_is_streamed(both: Both) -> None:
    query = f"SELECT range AS id, 'n' || range AS name FROM range({ROWS})"
    both.session.execute(f"CREATE TABLE t {HASHED} AS {query}")
    both.plain.execute(f"CREATE TABLE t AS {query}")
    check_all_rows_are_found_by_key(both)


def test_the_first_row_of_a_key_wins(both: Both) -> None:
    both.create("t", "(id BIGINT PRIMARY KEY, n BIGINT)", HASHED)
    both.change("INSERT OR IGNORE INTO t SELECT range // 2, range FROM range(2000)")
    both.check("FROM t")


@pytest.mark.parametrize("clause", [HASHED, "REFERENCE ON GROUPS (east, west)"])
@pytest.mark.parametrize(
    ("name", "sqlstate"),
    [("error('source failed')", "22023"), ("NULL", "23502")],
    ids=["coordinator", "group"],
)
def test_a_failure_in_mid_stream_leaves_nothing(both: Both, clause: str, name: str, sqlstate: str) -> None:
    both.create("t", COLUMNS, clause)
    failing = f"CASE WHEN range = 290000 THEN {name} ELSE 'n' END"
    both.session.execute("BEGIN")
    both.session.execute("SAVEPOINT before")
    with pytest.raises(Error) as raised:
        both.session.execute(f"INSERT INTO t SELECT range, {failing}, NULL, NULL FROM range(300000)")
    assert raised.value.sqlstate == sqlstate
    both.session.execute("ROLLBACK TO before")
    both.change(INSERT)
    both.session.execute("COMMIT")
    both.check("FROM t")


def test_a_lock_wait_times_out_before_rows_are_streamed(both: Both) -> None:
    both.create("t", "(id BIGINT)", "SHARD BY EVENLY ON GROUPS (east, west)")
    with both.groups["west"].session() as holder:
        holder.execute("BEGIN")
        holder.execute("LOCK TABLE t")
        both.session.execute("SET lock_timeout = '20ms'")
        with pytest.raises(Error) as raised:
            both.session.execute(f"INSERT INTO t FROM range({ROWS})")
    assert raised.value.sqlstate == "55P03"
    both.check("FROM t")
