"""SQL reads the caller's data frames as plain DuckDB does."""

from __future__ import annotations

import datetime
import decimal
import gc
import shutil
import uuid
import weakref
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import duckdb
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.dataset as ds
import pytest

import duckraft
from duckraft.engine.database import Database
from duckraft.engine.dbapi import Connection
from duckraft.engine.errors import DataError, NotSupportedError, ProgrammingError
from duckraft.proxy.lines.connection import LinesConnection
from tests.proxy.server_thread import serving

from .deployments import DEPLOYMENTS, connected

pytestmark = pytest.mark.slow

ITEMS = "items (id BIGINT PRIMARY KEY, name VARCHAR)"
FILL = "INSERT INTO items VALUES (1, 'a'), (2, 'b'), (3, 'c')"
ARROW = pa.table({"id": [2, 3, 4], "name": ["x", None, "z"]})


@pytest.fixture(scope="module", params=DEPLOYMENTS)
def opened(request: pytest.FixtureRequest) -> Iterator[tuple[str, Connection]]:
    with connected(request.param) as connection:
        over = " ON GROUPS (a, b)" if request.param == "groups" else ""
        connection.execute(f"CREATE TABLE {ITEMS} SHARD BY HASH (id){over}")
        yield request.param, connection


@pytest.fixture
def ours(opened: tuple[str, Connection]) -> Iterator[Connection]:
    with closing(opened[1].duplicate()) as connection:
        connection.execute(f"DELETE FROM items; {FILL}; DROP TABLE IF EXISTS made")
        yield connection


@pytest.fixture(scope="module", params=["embedded", "server"])
def reading(request: pytest.FixtureRequest) -> Iterator[Connection]:
    with connected(request.param) as connection:
        yield connection


class Stream:
    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return ARROW.__arrow_c_stream__(requested_schema)


def of_all_dtypes() -> pd.DataFrame:
    return pd.DataFrame(
        {
            "category": pd.Categorical(["b", None, "it's"]),
            "nan": [1.5, np.nan, np.inf],
            "nullable": pd.array([1, None, 3], "Int16"),
            "flag": pd.array([True, None, False], "boolean"),
            "zoned": pd.date_range("2026-01-01", periods=3, tz="Asia/Kolkata"),
            "nanos": pd.to_datetime(["2026-01-01 00:00:00.123456789", None, None]),
            "span": pd.to_timedelta([1, None, 3], unit="D"),
            "mixed": pd.Series([1, "two", None], dtype=object),
            "exact": [decimal.Decimal("1.25"), None, decimal.Decimal("-10")],
            "day": [datetime.date(2026, 1, 31), None, None],
            "clock": [datetime.time(1, 2, tzinfo=datetime.UTC), None, None],
            "uuid": [uuid.UUID(int=7), None, None],
            "wide": [2**100, 1, None],
            "list": [[1, 2], [], None],
            "struct": [{"a": 1}, {"a": None}, None],
            'a "name"': [b"\0", None, b""],
        }
    )


FRAMES: dict[str, Any] = {
    "pandas": of_all_dtypes,
    "no rows": lambda: of_all_dtypes().iloc[:0, :7],
    "polars": lambda: pl.DataFrame(ARROW),
    "lazy": lambda: pl.DataFrame(ARROW).lazy().filter(pl.col("id") > 2),
    "table": lambda: ARROW,
    "batch": lambda: ARROW.to_batches()[0],
    "dataset": lambda: ds.dataset(ARROW),
    "scanner": lambda: ds.dataset(ARROW).scanner(columns=["name"]),
    "reader": ARROW.to_reader,
    "stream": Stream,
    "series": lambda: pl.Series("id", [1, 2]),
    "array": lambda: np.arange(6).reshape(2, 3),
    "arrays": lambda: {"a": np.arange(2), "b": np.array([0.5, np.nan])},
}


@pytest.mark.not_slow
@pytest.mark.parametrize("kind", FRAMES)
def test_each_kind_has_the_types_and_values_that_duckdb_reads(
    plain_cursor, reading: Connection, kind: str
) -> None:
    def read(connection: Any) -> Any:
        frame = FRAMES[kind]()  # noqa: F841
        types = connection.execute("DESCRIBE frame").fetchall()
        return types, connection.execute("SELECT COLUMNS(*)::VARCHAR FROM frame").fetchall()

    assert read(reading) == read(plain_cursor)


@pytest.mark.slow_except(3)
@pytest.mark.not_slow
@pytest.mark.parametrize("in_transaction", [False, True])
@pytest.mark.parametrize(
    ("statement", "table"),
    [
        ("INSERT INTO items SELECT id + 10, name FROM df", "items"),
        ("INSERT OR REPLACE INTO items FROM df", "items"),
        ("UPDATE items SET name = (SELECT max(name) FROM df)", "items"),
        ("DELETE FROM items WHERE id IN (SELECT id FROM df)", "items"),
        (
            "MERGE INTO items USING df USING (id) WHEN MATCHED THEN UPDATE WHEN NOT MATCHED THEN INSERT",
            "items",
        ),
        ("CREATE TEMP TABLE df AS SELECT id * 2 AS id FROM df", "df"),
    ],
)
def test_statements_match_duckdb(ours: Connection, statement: str, table: str, in_transaction: bool) -> None:
    def run(connection: Any) -> Any:
        df = ARROW.to_pandas()  # noqa: F841
        if in_transaction:
            connection.execute("BEGIN; INSERT INTO items VALUES (9, 'own')")
        connection.execute(statement)
        joined = connection.execute("SELECT * FROM items LEFT JOIN df USING (id) ORDER BY ALL").fetchall()
        connection.commit()
        return joined, connection.execute(f"FROM {table} ORDER BY ALL").fetchall()

    with duckdb.connect() as plain:
        plain.execute(f"CREATE TABLE {ITEMS}; {FILL}")
        assert run(ours) == run(plain)


def test_dml_can_join_a_frame(ours: Connection) -> None:
    df = ARROW  # noqa: F841
    update = "UPDATE items SET name = df.name FROM df WHERE df.id = items.id"
    assert ours.execute(update).rowcount == 2
    assert ours.execute("FROM items ORDER BY id").fetchall() == [(1, "a"), (2, "x"), (3, None)]


def test_a_failed_transaction_leaves_no_frame_behind(ours: Connection) -> None:
    df = ARROW
    ours.begin()
    ours.execute("INSERT INTO items SELECT id + 10, name FROM df")
    with pytest.raises(DataError):
        ours.execute("SELECT name::INTEGER FROM df").fetchall()
    ours.rollback()
    df = ARROW.slice(2)
    assert ours.execute("SELECT count(*), (SELECT count(*) FROM items) FROM df").fetchall() == [(1, 3)]
    del df
    with pytest.raises(ProgrammingError, match="df"):
        ours.execute("FROM df")


def test_a_read_only_transaction_reads_frames(ours: Connection) -> None:
    df = ARROW  # noqa: F841
    ours.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
    for _ in range(2):
        assert ours.execute("SELECT count(*) FROM items JOIN df USING (id)").fetchall() == [(2,)]
    ours.commit()


def test_the_same_sql_is_replanned_for_each_frame(ours: Connection) -> None:
    query = "SELECT * FROM items NATURAL JOIN df ORDER BY ALL"
    with closing(ours.duplicate()) as other:
        for connection, df, expected in (  # noqa: B007
            (ours, pa.table({"id": [1], "v": [0.5]}), [(1, "a", 0.5)]),
            (other, pa.table({"name": ["b"]}), [(2, "b")]),
            (ours, pa.table({"w": ["x"], "id": [3]}), [(3, "c", "x")]),
        ):
            assert connection.execute(query).fetchall() == expected


def test_lookup_order_is_registered_frames_then_tables_then_variables(ours: Connection) -> None:
    items = ARROW.slice(2)
    assert ours.execute("SELECT count(*) FROM items").fetchall() == [(3,)]
    ours.register("Items", ARROW)
    ours.register("items", items)
    assert ours.execute("SELECT count(*) FROM items").fetchall() == [(1,)]
    ours.unregister("ITEMS")
    ours.unregister("never registered")
    assert ours.execute("SELECT count(*) FROM items").fetchall() == [(3,)]
    with pytest.raises(ProgrammingError, match="cannot read an object of type dict as a table"):
        ours.register("items", {"id": [1]})


def test_a_table_can_be_created_from_a_frame_of_the_same_name(ours: Connection) -> None:
    made = ARROW  # noqa: F841
    ours.execute("CREATE TABLE made AS SELECT id, made.name FROM made JOIN items USING (id) WHERE id < 3")
    assert ours.execute("FROM made").fetchall() == [(2, "x")]


@pytest.mark.not_slow
def test_variables_that_differ_in_case_alone_are_not_confused(reading: Connection) -> None:
    arrow = ARROW.slice(1)  # noqa: F841
    with pytest.raises(ProgrammingError, match="variable names are ambiguous"):
        reading.execute("FROM arrow a, ARROW b")


@pytest.mark.not_slow
def test_a_variable_is_never_changed(reading: Connection) -> None:
    df = ARROW  # noqa: F841
    for statement in ("DELETE FROM df", "INSERT INTO df FROM df", "DROP TABLE df"):
        with pytest.raises(ProgrammingError, match="does not exist"):
            reading.execute(statement)


def test_only_a_temporary_view_can_be_over_a_variable(ours: Connection) -> None:
    df = ARROW
    for statement in (
        "CREATE VIEW v AS FROM df",
        "CREATE MACRO m() AS TABLE FROM df",
        "PREPARE p AS FROM df",
    ):
        with pytest.raises(NotSupportedError, match='cannot use Python variable "df"'):
            ours.execute(statement)
    ours.execute("CREATE TEMP VIEW v AS SELECT count(*) AS n FROM df; CREATE TEMP VIEW w AS FROM v")
    assert ours.execute("FROM w").fetchall() == [(3,)]
    df = df.slice(1)
    assert ours.execute("FROM w").fetchall() == [(2,)]


@pytest.mark.not_slow
def test_rows_of_a_frame_outlast_the_next_statement(reading: Connection) -> None:
    df = pa.table({"id": range(10_000)})
    first = reading.execute("FROM df")
    df = ARROW  # noqa: F841
    assert reading.execute("SELECT count(*) FROM df").fetchall() == [(3,)]
    assert first.fetchall() == [(number,) for number in range(10_000)]


@pytest.mark.not_slow
def test_a_stream_can_be_named_twice(reading: Connection) -> None:
    rows = ARROW.to_reader()  # noqa: F841
    assert reading.execute("SELECT count(*) FROM rows a, rows b").fetchall() == [(9,)]


def test_rows_of_the_same_connection_can_be_registered(reading: Connection) -> None:
    reading.register("earlier", reading.execute("FROM range(100000)").to_arrow_reader())
    assert reading.execute("SELECT count(DISTINCT range) FROM earlier").fetchall() == [(100_000,)]


@pytest.mark.not_slow
@pytest.mark.parametrize("last", ["('from df')", "((SELECT max(name) FROM df))"])
def test_a_frame_is_found_in_a_long_text(reading: Connection, last: str) -> None:
    df = ARROW  # noqa: F841
    reading.execute("CREATE OR REPLACE TABLE texts (text VARCHAR)")
    reading.execute("INSERT INTO texts VALUES " + "('a df'), " * 200 + last)
    found = reading.execute("SELECT max(text) FROM texts").fetchall()
    assert found == [("z" if "SELECT" in last else "from df",)]


@pytest.mark.not_slow
def test_variables_can_be_switched_off(reading: Connection) -> None:
    with closing(reading.duplicate()) as connection:
        assert not connection.execute("SET python_enable_replacements = false").messages
        with pytest.raises(ProgrammingError, match="ARROW"):
            connection.execute("FROM ARROW")
        connection.execute("RESET python_enable_replacements")
        assert len(connection.execute("FROM ARROW").fetchall()) == 3


def test_a_dataset_is_read_only_where_it_is_needed(tmp_path: Path) -> None:
    ds.write_dataset(ARROW, tmp_path, format="parquet", partitioning=["id"], partitioning_flavor="hive")
    files = ds.dataset(tmp_path, partitioning="hive")  # noqa: F841
    (tmp_path / "id=4" / "part-0.parquet").unlink()
    with duckraft.connect(shards=2) as connection:
        connection.execute(f"CREATE TABLE {ITEMS} SHARD BY HASH (id); {FILL}")
        query = "SELECT i.name, f.name FROM items i JOIN files f USING (id) WHERE f.id = 2"
        assert connection.execute(query).fetchall() == [("b", "x")]
        connection.execute(f"COPY (FROM files WHERE id < 4) TO '{tmp_path}/out.csv'")
        assert (tmp_path / "out.csv").read_text() == "name,id\nx,2\n,3\n"


def test_the_session_releases_a_frame() -> None:
    with duckraft.connect() as connection:
        df = ARROW.to_pandas()
        watched = weakref.ref(df)
        connection.execute("FROM df").fetchall()
        del df
        connection.execute("SELECT 1")
        gc.collect()
        locals()  # Else Python keeps what it saw the last time.
        assert watched() is None
        assert not connection.session.context.temporaries.has_state


def test_the_wal_contains_the_rows_of_a_frame(tmp_path: Path) -> None:
    df = ARROW  # noqa: F841
    with duckraft.connect(tmp_path / "open", shards=2) as connection:
        connection.execute(f"CREATE TABLE {ITEMS} SHARD BY HASH (id); {FILL}; CHECKPOINT")
        connection.execute("INSERT INTO items FROM df WHERE id = 4")
        connection.execute("UPDATE items SET name = df.name FROM df WHERE df.id = items.id")
        connection.execute("DELETE FROM items WHERE id = 1 AND EXISTS (FROM df)")
        shutil.copytree(tmp_path / "open", tmp_path / "crashed")
    with duckraft.connect(tmp_path / "crashed") as connection:
        assert connection.execute("FROM items ORDER BY id").fetchall() == [(2, "x"), (3, None), (4, "z")]


def test_a_frame_needs_no_privilege_and_gives_none() -> None:
    df = ARROW  # noqa: F841
    secret = ARROW  # noqa: F841
    with Database.open(shards=2) as database, serving(database, LinesConnection) as running:
        with database.session() as session:
            session.execute("CREATE USER root PASSWORD 'r' SUPERUSER")
            session.execute("CREATE USER bob PASSWORD 'b'")
            session.execute("CREATE TABLE secret AS SELECT 1 AS id")
        with duckraft.connect(f"duckraft://bob:b@127.0.0.1:{running.port}") as connection:
            assert connection.execute("SELECT count(*) FROM df").fetchall() == [(3,)]
            with pytest.raises(ProgrammingError, match="permission denied"):
                connection.execute("FROM df JOIN secret USING (id)")


@pytest.mark.not_slow
def test_a_session_does_not_look_at_variables() -> None:
    with Database.open() as database, database.session() as session, pytest.raises(ProgrammingError):
        session.execute("FROM ARROW")


@pytest.mark.parametrize("undo", ["ROLLBACK", "ROLLBACK TO s"])
def test_a_rollback_does_not_bring_back_the_frame_of_an_earlier_statement(
    ours: Connection, undo: str
) -> None:
    def insert(number: int) -> None:
        frame = pa.table({"id": [number]})  # noqa: F841  (the statement reads this variable)
        ours.execute("INSERT INTO made FROM frame")

    ours.execute("CREATE TABLE made (id INT PRIMARY KEY) SHARD BY HASH (id)")
    ours.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    if undo != "ROLLBACK":
        ours.execute("SAVEPOINT s")
    insert(1)
    ours.execute(undo)
    insert(2)
    assert ours.execute("FROM made").fetchall() == [(2,)]


def test_a_temporary_table_may_take_the_name_of_an_earlier_frame(ours: Connection) -> None:
    frame = pa.table({"id": [1]})  # noqa: F841  (the statement reads this variable)
    for sql in (
        "BEGIN",
        "SELECT count(*) FROM frame",
        "CREATE TEMP TABLE frame AS SELECT 7",
        "COMMIT",
    ):
        ours.execute(sql)
    assert ours.execute("FROM frame").fetchall() == [(7,)]
