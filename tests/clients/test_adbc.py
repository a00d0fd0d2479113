"""ADBC's PostgreSQL driver works, as do the libraries that read and write DataFrames through a connection."""

from __future__ import annotations

import datetime
from collections.abc import Iterator
from typing import Any

import pyarrow as pa
import pytest

import duckraft
from tests.clients.programs import DATABASE, USER, Server, package

ROWS = pa.table(
    {
        "id": [1, 2],
        "name": ["ä", None],
        "share": [0.5, None],
        "day": [datetime.date(2026, 1, 31), None],
        "at": pa.array([0, None], pa.timestamp("us", "UTC")),
        "data": [b"\0", None],
        "list": [[1, None], None],
    }
)


def uri(server: Server) -> str:
    return f"postgresql://{USER}@{server.host}:{server.port}/{DATABASE}"


@pytest.fixture(params=[True, False], ids=["autocommit", "in transactions"])
def connection(server: Server, request: pytest.FixtureRequest) -> Iterator[Any]:
    with package("adbc_driver_postgresql.dbapi").connect(uri(server), autocommit=request.param) as connected:
        yield connected


def test_ingested_rows_round_trip(connection: Any) -> None:
    with connection.cursor() as cursor:
        assert cursor.adbc_ingest("ingested", ROWS[:1], mode="replace") == 1
        assert cursor.adbc_ingest("ingested", ROWS[1:], mode="append") == 1
        cursor.execute("SELECT * FROM ingested ORDER BY id")
        assert cursor.fetch_arrow_table().equals(ROWS)
        cursor.executemany("INSERT INTO ingested (id, name) VALUES ($1, $2)", [(3, "c"), (4, "d")])
        cursor.execute("SELECT name FROM ingested WHERE id = $1", (4,))
        assert cursor.fetchall() == [("d",)]


def test_rows_are_ingested_into_a_temporary_table(connection: Any) -> None:
    with connection.cursor() as cursor:
        assert cursor.adbc_ingest("passing", ROWS, mode="replace", temporary=True) == 2
        cursor.execute("SELECT * FROM pg_temp.passing ORDER BY id")
        assert cursor.fetch_arrow_table().equals(ROWS)


def test_tables_are_listed_with_columns_and_keys(connection: Any) -> None:
    with connection.cursor() as cursor:
        cursor.execute("CREATE TABLE IF NOT EXISTS listed (id BIGINT PRIMARY KEY, name VARCHAR)")
    assert connection.adbc_get_table_schema("listed").types == [pa.int64(), pa.string()]
    found = connection.adbc_get_objects(db_schema_filter="public", table_name_filter="listed").read_all()
    (table,) = found.to_pylist()[0]["catalog_db_schemas"][0]["db_schema_tables"]
    assert [column["column_name"] for column in table["table_columns"]] == ["id", "name"]
    assert [key["constraint_column_names"] for key in table["table_constraints"]] == [["id"]]


def test_polars_writes_and_reads_through_a_uri(server: Server) -> None:
    polars, _ = package("polars"), package("adbc_driver_postgresql")
    frame = polars.DataFrame(ROWS)
    assert frame.write_database("of_polars", uri(server), engine="adbc", if_table_exists="replace") == 2
    query = "SELECT * FROM of_polars ORDER BY id"
    assert polars.read_database_uri(query, uri(server), engine="adbc").equals(frame)


def test_polars_and_pandas_read_through_a_duckraft_connection(server: Server) -> None:
    query = "SELECT range AS id, 'x' AS name FROM range(2)"
    with duckraft.connect(server.url) as connection:
        assert package("polars").read_database(query, connection).rows() == [(0, "x"), (1, "x")]
        with pytest.warns(UserWarning, match="only supports SQLAlchemy"):
            frame = package("pandas").read_sql(query, connection)
        assert frame.to_dict("list") == {"id": [0, 1], "name": ["x", "x"]}
