"""Rows of every type are encoded from Python values and from Arrow, in text and binary format."""

from __future__ import annotations

import struct
from collections.abc import Iterator, Sequence
from typing import Any

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.errors import DataError, OperationalError
from duckraft.engine.gateway.results.result import columns_of
from duckraft.engine.postgres.pg_catalog.types import pg_type
from duckraft.engine.types import Column
from duckraft.proxy.postgres.values import RowEncoder, decode, fields, takes_arrow, wants_arrow
from duckraft.proxy.postgres.values.rows import arrow_types
from tests.proxy.postgres.values.cases import CASES, DUCKDB_ONLY

_ZONE = "Europe/Berlin"


@pytest.fixture(scope="module")
def connection() -> Iterator[duck.Connection]:
    """Provide a DuckDB connection that is configured like the gateway's."""
    with duck.open_instance(threads=1) as opened:
        opened.execute(f"SET TimeZone = '{_ZONE}'")
        yield opened


def rows_of(messages: bytes) -> list[list[bytes | None]]:
    """Return the values in DataRow messages."""
    rows: list[list[bytes | None]] = []
    at = 0
    while at < len(messages):
        kind, length, count = struct.unpack_from("!cih", messages, at)
        assert kind == b"D"
        end, at = at + 1 + length, at + 7
        row: list[bytes | None] = []
        for _ in range(count):
            (size,) = struct.unpack_from("!i", messages, at)
            at += 4
            row.append(None if size < 0 else messages[at : at + size])
            at += max(size, 0)
        assert at == end
        rows.append(row)
    return rows


def encoded(
    connection: duck.Connection, sql: str, formats: Sequence[int] = (), parameters: Any = None
) -> tuple[tuple[Column, ...], list[list[bytes | None]]]:
    """Return a query's columns and rows as the server sends them, using Arrow where required."""
    duck.execute(connection, sql, parameters)
    columns = columns_of(connection)
    encoder = RowEncoder(columns, formats)
    if not wants_arrow(columns):
        return columns, rows_of(encoder.rows(connection.fetchall()))
    duck.discard_result(connection)
    return columns, by_arrow(connection, sql, encoder, parameters)


def by_arrow(
    connection: duck.Connection, sql: str, encoder: RowEncoder, parameters: Any = None
) -> list[list[bytes | None]]:
    """Return a query's rows, encoded from Arrow."""
    relation = duck.relation(connection, sql, parameters)
    relation = duck.cast_columns(relation, arrow_types(columns_of(relation)) or (), sql)
    with duck.open_export(connection, relation, 4) as reader:
        return [row for batch in reader for row in rows_of(encoder.batch(batch))]


@pytest.mark.parametrize(("sql", "text"), CASES + DUCKDB_ONLY)
def test_a_value_has_the_text_that_postgresql_has(connection: duck.Connection, sql: str, text: str) -> None:
    assert encoded(connection, f"SELECT {sql}")[1] == [[text.encode()]]


@pytest.mark.parametrize(("sql", "text"), CASES + DUCKDB_ONLY)
def test_arrow_gives_the_same_text_among_nulls_and_in_slices(
    connection: duck.Connection, sql: str, text: str
) -> None:
    query = f"SELECT CASE WHEN i % 3 > 0 THEN {sql} END FROM range(9) AS t(i)"
    duck.execute(connection, query)
    columns = columns_of(connection)
    duck.discard_result(connection)
    if not takes_arrow(columns):
        pytest.skip(f"{columns[0].type} never comes as Arrow")
    expected = [[text.encode()] if i % 3 else [None] for i in range(9)]
    encoder = RowEncoder(columns)
    assert by_arrow(connection, query, encoder) == expected
    relation = duck.relation(connection, query, None)
    relation = duck.cast_columns(relation, arrow_types(columns) or (), query)
    with duck.open_export(connection, relation, 100) as reader:
        (batch,) = reader
    assert rows_of(encoder.batch(batch.slice(2, 5))) == expected[2:7]


@pytest.mark.parametrize("sql", [case[0] for case in CASES])
@pytest.mark.parametrize("code", [0, 1])
def test_values_round_trip(connection: duck.Connection, sql: str, code: int) -> None:
    columns, rows = encoded(connection, f"SELECT {sql}", (code,))
    data, kind = rows[0][0], columns[0].type
    assert data is not None
    value = decode(data, pg_type(kind).oid, code)
    # DuckDB has no other.
    cast = "CAST($1::VARCHAR AS BIGNUM)" if kind == "BIGNUM" else f"CAST($1 AS {kind})"
    again = encoded(connection, f"SELECT {cast}", (code,), [value])[1]
    assert again == rows


@pytest.mark.parametrize("sql", [case[0] for case in CASES + DUCKDB_ONLY])
def test_arrow_gives_the_same_binary_form(connection: duck.Connection, sql: str) -> None:
    query = f"SELECT CASE WHEN i % 3 > 0 THEN {sql} END FROM range(6) AS t(i)"
    columns, expected = encoded(connection, query, (1,))
    if not takes_arrow(columns):
        pytest.skip(f"{columns[0].type} never comes as Arrow")
    encoder = RowEncoder(columns, (1,))
    assert by_arrow(connection, query, encoder) == expected
    if not wants_arrow(columns):
        duck.execute(connection, query)
        assert rows_of(encoder.rows(connection.fetchall())) == expected


def test_each_column_may_have_a_format_of_its_own(connection: duck.Connection) -> None:
    columns, rows = encoded(connection, "SELECT 1::INTEGER, 1::INTEGER", (0, 1))
    assert rows == [[b"1", b"\0\0\0\1"]]
    assert [field.format for field in fields(columns, (0, 1))] == [0, 1]


def test_invalid_format_codes_are_rejected() -> None:
    columns = [Column("a", "INTEGER"), Column("b", "INTEGER")]
    for formats in [(2,), (0, 1, 0)]:
        with pytest.raises(OperationalError) as raised:
            fields(columns, formats)
        assert raised.value.sqlstate == "08P01"


def test_fields_report_types_lengths_and_decimal_precision() -> None:
    columns = [
        Column("a", "INTEGER"),
        Column("b", "DECIMAL(9,3)"),
        Column("c", "VARCHAR[]"),
        Column("d", "DECIMAL(4,1)[]"),
    ]
    told = [(field.name, field.type_oid, field.type_length, field.type_modifier) for field in fields(columns)]
    assert told == [
        ("a", 23, 4, -1),
        ("b", 1700, -1, (9 << 16 | 3) + 4),
        ("c", 1009, -1, -1),
        ("d", 1231, -1, (4 << 16 | 1) + 4),
    ]


def test_a_dst_transition_within_one_batch(connection: duck.Connection) -> None:
    query = "SELECT TIMESTAMPTZ '2024-03-31 00:30:00+00' + i * INTERVAL 30 MINUTE FROM range(3) AS t(i)"
    assert encoded(connection, query)[1] == [
        [b"2024-03-31 01:30:00+01"],
        [b"2024-03-31 03:00:00+02"],
        [b"2024-03-31 03:30:00+02"],
    ]


def test_an_array_with_a_null_row_is_refused(connection: duck.Connection) -> None:
    with pytest.raises(DataError) as raised:
        encoded(connection, "SELECT [[1, 2], NULL]::INTEGER[2][2]")
    assert raised.value.sqlstate == "2202E"


def test_a_timestamp_outside_the_binary_range_is_rejected(connection: duck.Connection) -> None:
    with pytest.raises(DataError) as raised:
        encoded(connection, "SELECT DATE '5877642-06-25 (BC)'", (1,))
    assert raised.value.sqlstate == "22008"


def test_the_message_of_a_row() -> None:
    columns = [Column(name, "VARCHAR") for name in "abc"]
    message = b"D\0\0\0\x14\0\x03\0\0\0\x02ab\xff\xff\xff\xff\0\0\0\0"
    assert RowEncoder(columns).rows([("ab", None, "")]) == message


def test_rows_without_columns_and_no_rows(connection: duck.Connection) -> None:
    assert RowEncoder([]).rows([()]) == b"D\0\0\0\x06\0\0"
    assert RowEncoder([Column("a", "INTEGER")]).rows([]) == b""


def test_types_with_lossy_python_values_use_arrow() -> None:
    def wants(*kinds: str) -> bool:
        return bool(wants_arrow([Column("a", kind) for kind in kinds]))

    assert all(
        map(
            wants,
            ["INTERVAL", "DATE", "TIMESTAMP WITH TIME ZONE", "TIMESTAMP_NS[]", "STRUCT(a DATE)"],
        )
    )
    assert not any(
        map(wants, ["INTEGER", "VARCHAR", "TIME", "TIME WITH TIME ZONE", "HUGEINT", "STRUCT(a INTEGER)"])
    )
    assert not wants("DATE", "VARIANT[]")


@pytest.mark.parametrize("sql", [case[0] for case in CASES + DUCKDB_ONLY])
@pytest.mark.parametrize("code", [0, 1])
def test_an_interval_column_does_not_affect_other_values(
    connection: duck.Connection, sql: str, code: int
) -> None:
    (alone,) = encoded(connection, f"SELECT {sql}", (code,))[1]
    _, (row,) = encoded(connection, f"SELECT {sql}, INTERVAL '1 month' AS i", (code, 0))
    assert row[:1] == alone
    assert row[1] == b"1 mon"
