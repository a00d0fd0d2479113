"""Results for pandas, NumPy, polars and Arrow match those of DuckDB's own client."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from typing import Any

import duckdb
import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

from duckraft.engine.dbapi import Connection
from duckraft.engine.errors import DataError, Error, NotSupportedError
from tests.engine.dbapi.deployments import connected

ZONE = "SET TimeZone = 'Asia/Kolkata'"
COLUMNS = duckdb.sql("FROM test_all_types()").columns


@pytest.fixture(scope="module", params=["embedded", "server"])
def ours(request: pytest.FixtureRequest) -> Iterator[Connection]:
    with connected(request.param) as connection:
        connection.execute(ZONE)
        connection.execute("CREATE TABLE t SHARD BY HASH (id) AS SELECT range AS id FROM range(5000)")
        yield connection


@pytest.fixture(scope="module")
def plain() -> Iterator[duckdb.DuckDBPyConnection]:
    with duckdb.connect() as connection:
        yield connection.execute(ZONE)


def comparable(value: Any) -> Any:
    """Return everything observable about a frame or one of its values, including the classes."""
    if isinstance(value, pd.DataFrame):
        return [
            (
                name,
                repr(column.dtype),
                comparable(column.to_numpy("int64" if column.dtype.kind == "M" else object)),
            )
            for name, column in value.items()
        ]
    if isinstance(value, pd.Categorical):
        return list(value.categories), comparable(value.codes)
    if isinstance(value, dict):
        return {name: comparable(one) for name, one in value.items()}
    if isinstance(value, np.ndarray) and value.ndim:
        return type(value), value.dtype, [comparable(one) for one in value]
    return repr(value)


def outcome(take: Callable[[], Any]) -> Any:
    try:
        return comparable(take())
    except Error, duckdb.Error:
        return "refused"


@pytest.mark.slow
@pytest.mark.parametrize("way", ["df", "fetchnumpy"])
def test_every_type_converts_as_in_duckdb(ours: Connection, plain: Any, way: str) -> None:
    queries = {name: f'SELECT "{name}" FROM test_all_types()' for name in COLUMNS}
    queries["days"] = (
        "SELECT DATE '2026-01-31' AS a, [DATE '2026-01-31', NULL] AS b, NULL AS c, '{}'::JSON AS d"
    )
    queries["same names"] = "SELECT 1 AS a, 2 AS a, 3 AS A, 4 AS a_1"
    queries["no rows"] = "SELECT now() AS a, 'x' AS b, 'x'::ENUM('x') AS c WHERE false"
    different = [
        name
        for name, query in queries.items()
        if outcome(getattr(ours.execute(query), way)) != outcome(getattr(plain.execute(query), way))
    ]
    assert different == []


def test_every_type_matches_duckdbs_arrow(ours: Connection, plain: Any) -> None:
    query = "SELECT * EXCLUDE (double_array) FROM test_all_types()"  # NaN is not equal to itself.
    expected = plain.sql(query).to_arrow_table()
    assert ours.execute(query).to_arrow_table().equals(expected)
    assert ours.execute(query).arrow().read_all().equals(expected)
    assert pa.table(ours.execute(query)).equals(expected)


def test_a_stream_begins_before_its_query_ends(ours: Connection) -> None:
    with ours.execute("FROM range(1e12::BIGINT)") as cursor:
        assert cursor.to_arrow_reader(5).read_next_batch().to_pydict() == {"range": [0, 1, 2, 3, 4]}


@pytest.mark.slow
def test_few_rows_are_the_same_arrow_in_a_stream(ours: Connection, plain: Any) -> None:
    queries = [f'SELECT "{name}" FROM test_all_types()' for name in COLUMNS if name != "double_array"]
    queries.append("SELECT DATE '2026-01-31', TIMESTAMP '2026-01-31 01:02:03.456', 7::HUGEINT")
    for query in queries:
        assert ours.execute(query).arrow().read_all().equals(plain.sql(query).to_arrow_table()), query


def test_polars_gets_what_duckdb_gives_it(ours: Connection, plain: Any) -> None:
    query = "SELECT 1 AS a, 2 AS a, 1.5 AS b, 'x'::ENUM('x') AS c, [{'d': TIMESTAMPTZ '2026-01-31'}] AS d"
    expected = plain.sql(query).pl()
    assert ours.execute(query).pl().schema == expected.schema
    assert ours.execute(query).pl(lazy=True).collect().equals(expected)


@pytest.mark.parametrize("way", ["df", "fetchnumpy", "pl", "to_arrow_table", "arrow"])
def test_nextval_is_evaluated_only_once(ours: Connection, way: str) -> None:
    ours.execute("CREATE OR REPLACE SEQUENCE numbers")
    taken = getattr(ours.execute("SELECT nextval('numbers') AS n FROM range(5000)"), way)()
    numbers = (taken.read_all() if way == "arrow" else taken)["n"]
    assert np.asarray(numbers).tolist() == list(range(1, 5001))
    assert ours.execute("SELECT nextval('numbers')").fetchall() == [(5001,)]


def test_rows_come_from_the_statements_snapshot(ours: Connection) -> None:
    with ours.duplicate() as other:
        other.execute("CREATE OR REPLACE TABLE moving SHARD BY HASH (id) AS FROM t")
        cursor = ours.execute("SELECT count(*) AS n FROM moving")
        other.execute("DELETE FROM moving")
    assert cursor.to_arrow_table().to_pylist() == [{"n": 5000}]


def test_a_relation_runs_once_for_its_frame(ours: Connection) -> None:
    ours.execute("CREATE OR REPLACE SEQUENCE numbers")
    frame = ours.sql("SELECT nextval('numbers') AS n, INTERVAL 1 DAY AS i FROM range(5000)").df()
    assert frame["n"].tolist() == list(range(1, 5001))


def test_a_repeated_point_query_returns_a_frame_each_time(ours: Connection) -> None:
    for key in range(4):
        frame = ours.execute("SELECT id, TIMESTAMP 'infinity' AS t FROM t WHERE id = ?", [key]).df()
        assert (frame["id"][0], frame["t"].to_numpy("int64")[0]) == (key, 2**63 - 1)


def test_a_frame_has_the_rows_that_are_left(ours: Connection) -> None:
    cursor = ours.execute("SELECT id, id * 2 FROM t ORDER BY id")
    cursor.fetchmany(10)
    frame = cursor.df()
    assert (list(frame), frame["id"].tolist()) == (["id", "(id * 2)"], list(range(10, 5000)))
    assert cursor.df().empty


def test_the_last_chunk_is_empty(ours: Connection) -> None:
    cursor = ours.execute("FROM t ORDER BY id")
    chunks = [cursor.fetch_df_chunk() for _ in range(4)]
    assert [len(chunk) for chunk in chunks] == [2048, 2048, 904, 0]
    assert pd.concat(chunks)["id"].tolist() == list(range(5000))


def test_an_error_in_a_late_row_is_a_duckraft_exception(ours: Connection) -> None:
    with pytest.raises(DataError):
        ours.execute("SELECT if(range < 3e6, '1', 'x')::INTEGER FROM range(3000001)").df()
    assert ours.execute("SELECT 1").fetchall() == [(1,)]


def test_fetchdf_keeps_decimals_exact(ours: Connection) -> None:
    assert str(ours.execute("SELECT 1.10 AS d").fetchdf()["d"][0]) == "1.10"


def test_a_missing_package_is_named(ours: Connection, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "torch", None)
    with pytest.raises(NotSupportedError, match="torch is not installed"):
        ours.execute("SELECT 1").torch()
