"""A query over a batch sees the rows of each call, whether or not its plan was cached."""

from __future__ import annotations

from contextlib import closing

import pyarrow as pa
import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.adapter.arrow_queries import query_batch
from duckraft.engine.errors import DataError

_CAST = "SELECT CAST(x AS INTEGER) + {} FROM given"


@pytest.fixture
def connection():
    with closing(duck.open_instance(threads=1)) as instance:
        yield instance


def values(connection, sql, given, version=1):
    batches = query_batch(
        connection, sql, "given", pa.record_batch({"x": given}), 10_000, is_plain=True, version=version
    )
    return [value for batch in batches for value in batch.column(0).to_pylist()]


def prepared_count(connection):
    return duck.rows(connection, "SELECT count(*) FROM duckdb_prepared_statements()")[0][0]


def test_a_cached_plan_reads_new_rows_of_any_count_and_type(connection):
    for given in (["1"], ["2", None], list(map(str, range(5000))), [7], [8], ["9"]):
        assert values(connection, _CAST.format(0), given) == [one and int(one) for one in given]
    assert prepared_count(connection) == 2


def test_no_plan_is_cached_without_a_version(connection):
    for _ in range(3):
        assert values(connection, _CAST.format(1), ["1"], None) == [2]
    assert prepared_count(connection) == 0


def test_evicted_plans_are_not_mixed_up(connection):
    for addend in [*range(20), *range(19, -1, -1)]:
        assert [values(connection, _CAST.format(addend), ["0"]) for _ in range(3)] == [[addend]] * 3
    assert prepared_count(connection) == 16


def test_a_query_runs_again_after_an_error(connection):
    for _ in range(2):
        values(connection, _CAST.format(0), ["1"])
    with pytest.raises(DataError):
        values(connection, _CAST.format(0), ["one"])
    assert values(connection, _CAST.format(0), ["3"]) == [3]


def test_a_cached_plan_reads_the_clock_each_time(connection):
    times = [values(connection, "SELECT epoch_us(now()) FROM given", ["1"])[0] for _ in range(4)]
    assert times == sorted(set(times))
