"""A sink, embedded or remote, commits the rows of its receipts atomically."""

from __future__ import annotations

import copy
import datetime
import decimal
import multiprocessing
import uuid
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

import pandas as pd
import pyarrow as pa
import pytest

import duckraft

from .connections import CONNECTION_MODES, connected

pytestmark = pytest.mark.slow


@pytest.fixture(params=CONNECTION_MODES)
def connection(request):
    with connected(request.param) as connection:
        connection.execute(
            "CREATE TABLE t (k BIGINT PRIMARY KEY, v VARCHAR DEFAULT 'none') SHARD BY HASH (k)"
        )
        yield connection


def keys(*values):
    return pa.table({"k": pa.array(values, pa.int64())})


def rows(connection):
    return connection.execute("FROM t ORDER BY k").fetchall()


def state_of(run):
    with pytest.raises(duckraft.Error) as caught:
        run()
    return caught.value.sqlstate


def test_concurrent_writes_are_invisible_until_commit(connection):
    pieces = [keys(*range(start, start + 1000)) for start in range(0, 8000, 1000)]
    with (
        connection.sink("t") as sink,
        ThreadPoolExecutor(4) as threads,
        ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as processes,
    ):
        receipts = [*threads.map(sink.write, pieces[2:]), *processes.map(sink.write, pieces[:2])]
        assert rows(connection) == []
        assert sink.commit(receipts) == 8000
    assert rows(connection) == [(k, "none") for k in range(8000)]


def test_a_retried_or_interrupted_task_counts_once(connection):
    def breaking():
        yield from keys(7, 8).to_batches()
        raise OSError("the worker's disk")

    with connection.sink("t") as sink:
        sink.write(keys(1, 2))
        with pytest.raises(OSError, match="the worker's disk"):
            sink.write(breaking())
        again = sink.write(keys(1, 2))
        assert sink.commit([again, again]) == 2
    assert rows(connection) == [(1, "none"), (2, "none")]


def test_rows_of_any_kind_and_of_different_columns(connection):
    with connection.sink('main."T"') as sink:
        given = (
            pd.DataFrame({"v": ["one", None], "k": [1, 2]}, index=["a", "b"]),
            pa.record_batch({"K": pa.array([3], pa.int8())}),
            keys(4).to_reader(),
            iter(pa.table({"k": ["5"], "v": pa.array(["five"]).dictionary_encode()}).to_batches()),
            iter([]),
            keys(),
            pd.DataFrame(),
            pd.DataFrame({"k": [6], "v": ["six"]}).set_index("k"),
        )
        assert sink.commit(map(sink.write, given)) == 6
    assert rows(connection) == [(1, "one"), (2, None), (3, "none"), (4, "none"), (5, "five"), (6, "six")]


def test_values_round_trip(connection):
    connection.execute(
        "CREATE TABLE w (k UUID, b BOOLEAN, d DECIMAL(30, 2), at_ TIMESTAMPTZ, l INTEGER[], s STRUCT(x BLOB))"
    )
    at = datetime.datetime(2026, 1, 2, 3, 4, 5, 6, datetime.UTC)
    row = (uuid.UUID(int=5), True, decimal.Decimal("1" * 27 + ".25"), at, [1, None], {"x": b"\0\xff"})
    table = pa.table([[str(row[0])], *([value] for value in row[1:])], ["k", "b", "d", "at_", "l", "s"])
    with connection.sink("w") as sink:
        sink.commit([sink.write(table)])
    assert connection.execute("FROM w").fetchall() == [row]


@pytest.mark.parametrize("bad", [keys(1), pa.table({"k": ["many"]})], ids=["a duplicate", "another schema"])
def test_one_bad_row_fails_the_commit_and_leaves_the_sink_open(connection, bad):
    with connection.sink("t") as sink:
        good = sink.write(keys(*range(100)))
        assert state_of(lambda: sink.commit([good, sink.write(bad)])) in ("23505", "22P02")
        assert (rows(connection), connection.in_transaction) == ([], False)
        assert sink.commit([good]) == 100


@pytest.mark.parametrize(("on_conflict", "kept"), [("ignore", "old"), ("replace", "new")])
def test_conflicts(connection, on_conflict, kept):
    connection.execute("INSERT INTO t VALUES (1, 'old')")
    with connection.sink("t", on_conflict=on_conflict) as sink:
        sink.commit([sink.write(pa.table({"k": [1, 2], "v": ["new", "new"]}))])
    assert rows(connection) == [(1, kept), (2, "new")]


def test_a_sink_joins_the_open_transaction(connection):
    connection.execute("INSERT INTO t VALUES (1, 'old')")
    for end, expected in ((connection.rollback, [(1, "old")]), (connection.commit, [(2, "none")])):
        with connection.sink("t") as sink:
            receipt = sink.write(keys(2))
            connection.execute("BEGIN; DELETE FROM t")
            sink.commit([receipt])
        end()
        assert rows(connection) == expected
    connection.autocommit = False
    with connection.sink("t") as sink:
        sink.commit([sink.write(keys(3))])
    connection.rollback()
    assert rows(connection) == [(2, "none")]


@pytest.mark.not_slow
def test_leaving_the_block_without_a_commit_is_reported(connection):
    with pytest.raises(duckraft.ProgrammingError, match="not committed"), connection.sink("t") as sink:
        receipt = sink.write(keys(1))
    assert state_of(lambda: sink.write(keys(2))) == "55000"
    assert state_of(lambda: sink.commit([receipt])) == "55000"
    assert rows(connection) == []


@pytest.mark.not_slow
def test_a_sink_commits_once_and_only_with_its_own_receipts(connection):
    with connection.sink("t") as sink, connection.sink("t") as other:
        own, foreign = sink.write(keys(1)), other.write(keys(2))
        other.close()
        for wrong in (foreign, "../" + own, "it's"):
            assert state_of(lambda wrong=wrong: sink.commit([own, wrong])) == "55000"
        assert state_of(lambda: sink.commit(own)) == "22023"
        with pytest.raises(duckraft.InterfaceError, match="a copy"):
            copy.copy(sink).commit([own])
        assert sink.commit([own]) == 1
        assert state_of(lambda: sink.commit([own])) == "55000"
    assert rows(connection) == [(1, "none")]


@pytest.mark.not_slow
def test_errors_are_reported_before_any_work(connection):
    assert state_of(lambda: connection.sink("nowhere")) == "42P01"
    assert state_of(lambda: connection.sink("t (k) VALUES (1); --")) == "42602"
    assert state_of(lambda: connection.sink("t", on_conflict="merge")) == "22023"
    with connection.sink("t") as sink:
        assert state_of(lambda: sink.write(pa.table({"key": [1]}))) == "42703"
        assert state_of(lambda: sink.write([(1, "one")])) == "22023"
        assert state_of(lambda: sink.write(pd.DataFrame({"k": [1, "one"]}))) == "22000"
        assert sink.commit([]) == 0
    connection.execute("CREATE TABLE b AS SELECT '101'::BIT AS bits")
    with connection.sink("b") as sink, connection.partitions("FROM b") as parts:
        assert state_of(lambda: sink.write(parts[0])) == "42804"
        sink.close()


def test_a_temporary_table_of_the_same_name_gets_no_rows(connection):
    with connection.sink("t") as sink:
        connection.execute("CREATE TEMP TABLE t (k BIGINT)")
        assert state_of(lambda: connection.sink("t")) == "42P01"
        sink.commit([sink.write(keys(1))])
    connection.execute("DROP TABLE temp.t")
    assert rows(connection) == [(1, "none")]


def test_a_sink_can_be_closed_in_an_aborted_transaction(connection):
    sink = connection.sink("t")
    connection.begin()
    assert state_of(lambda: sink.commit([sink.write(keys(1, 1))])) == "23505"
    sink.close()
    connection.rollback()
    assert state_of(lambda: sink.write(keys(2))) == "55000"
