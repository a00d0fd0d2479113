"""PostgreSQL's ODBC driver works through unixODBC, with and without server-side cursors."""

from __future__ import annotations

import datetime
import decimal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.clients.programs import DATABASE, USER, Server, missing, package

_DRIVER = next(Path("/usr/lib").glob("*/odbc/psqlodbcw.so"), None)
_ROW = (
    1,
    "Ada",
    b"\x00AB\\\xff",
    decimal.Decimal("1.50"),
    datetime.datetime(2026, 1, 2, 3, 4, 5, 678_000),
    True,
    2**40,
    "ä" * 300,
)


@pytest.fixture(
    params=["", "UseDeclareFetch=1;Fetch=3;", "UseServerSidePrepare=0;UseDeclareFetch=1;Fetch=3;"],
    ids=["plain", "cursors", "unprepared"],
)
def cursor(server: Server, request: pytest.FixtureRequest) -> Iterator[Any]:
    """Yield a cursor in autocommit mode, with its own table."""
    if _DRIVER is None:
        missing("odbc-postgresql")
    address = (
        f"Driver={_DRIVER};Server={server.host};Port={server.port};Database={DATABASE};Uid={USER};Pwd=none;"
    )
    connection = package("pyodbc").connect(f"{address}BoolsAsChar=0;{request.param}", autocommit=True)
    cursor = connection.cursor()
    cursor.execute("DROP TABLE IF EXISTS item")
    cursor.execute(
        "CREATE TABLE item (id INTEGER PRIMARY KEY, name VARCHAR(20) NOT NULL, raw BYTEA, price NUMERIC(10, 2),"
        " made TIMESTAMP, sold BOOLEAN, size BIGINT, note TEXT)"
    )
    yield cursor
    connection.close()


def test_values_round_trip(cursor: Any) -> None:
    marks = ", ".join("?" * len(_ROW))
    assert cursor.execute(f"INSERT INTO item VALUES ({marks})", *_ROW).rowcount == 1
    assert [tuple(row) for row in cursor.execute("SELECT * FROM item WHERE id = ?", 1)] == [_ROW]
    assert cursor.execute("UPDATE item SET raw = ? WHERE raw = ?", b"\x09", _ROW[2]).rowcount == 1
    assert cursor.execute("SELECT raw FROM item").fetchval() == b"\x09"


def test_rows_are_fetched_in_batches(cursor: Any) -> None:
    cursor.executemany("INSERT INTO item (id, name) VALUES (?, ?)", [(n, f"n{n}") for n in range(10)])
    cursor.execute("SELECT id FROM item ORDER BY id")
    parts = [[row.id for row in cursor.fetchmany(4)] for _ in range(3)]
    assert parts == [[0, 1, 2, 3], [4, 5, 6, 7], [8, 9]]


def test_catalog_functions_list_tables_columns_and_keys(cursor: Any) -> None:
    assert [row.table_name for row in cursor.tables(table="item")] == ["item"]
    columns = [(row.column_name, row.type_name, row.column_size) for row in cursor.columns(table="item")]
    assert columns[:4] == [
        ("id", "int4", 10),
        ("name", "varchar", 20),
        ("raw", "bytea", -4),
        ("price", "numeric", 10),
    ]
    assert [row.column_name for row in cursor.primaryKeys(table="item")] == ["id"]
    assert [
        (row.column_name, row.non_unique) for row in cursor.statistics(table="item") if row.index_name
    ] == [("id", 0)]


def test_an_error_rolls_back_the_transaction(cursor: Any) -> None:
    cursor.connection.autocommit = False
    cursor.execute("INSERT INTO item (id, name) VALUES (1, 'a')")
    with pytest.raises(package("pyodbc").IntegrityError):
        cursor.execute("INSERT INTO item (id, name) VALUES (1, 'b')")
    cursor.connection.rollback()
    assert cursor.execute("SELECT count(*) FROM item").fetchval() == 0
    cursor.connection.rollback()
