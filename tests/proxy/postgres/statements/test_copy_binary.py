r"""Binary COPY data from a real PostgreSQL round-trips unchanged."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from tests.clients.programs import package
from tests.proxy.postgresql import private_server

from .client import Client

_VALUES = {
    "boolean": ["t"],
    "smallint": ["-7"],
    "integer": ["2147483647"],
    "bigint": ["-9223372036854775808"],
    "real": ["1.5", "NaN", "-Infinity"],
    "float": ["1e300", "123456789.123"],
    "numeric": ["12345.678901", "-0.00001234"],
    "numeric(12, 4)": ["-99999999.9999"],
    "text": ["", "é"],
    "varchar(7)": ["abc"],
    "char(3)": ["abc"],
    "bytea": [r"\x00ff", r"\x"],
    "date": ["2026-01-02", "infinity", "4713-01-01 BC"],
    "time": ["01:02:03.000004"],
    "timetz": ["01:02:03.5+02:30"],
    "timestamp": ["2026-01-02 03:04:05.000006", "-infinity"],
    "timestamptz(3)": ["2026-01-02 03:04:05.006+00"],
    "interval": ["1 year 2 mons 3 days 04:05:06.7"],
    "uuid": ["12345678-1234-1234-1234-123456789abc"],
    "json": ['{"a": 1}'],
    "jsonb": ['{"a": 1}', "null"],
    "varbit": ["101"],
    "integer[]": ["{1,NULL,3}", "{}"],
    "varchar(5)[]": ['{a,"b,c"}'],
    "bytea[]": [r'{"\\x00ff"}'],
    "date[]": ["{2026-01-02}"],
    "numeric[]": ["{1.5,2}"],
    "json[]": [r'{"{\"a\": 1}"}'],
    "jsonb[]": [r'{"{\"a\": 1}"}'],
}


@pytest.fixture(scope="module")
def postgresql() -> Iterator[Any]:
    """Connect to a private PostgreSQL server."""
    with (
        private_server(["fsync=off"]) as address,
        package("psycopg").connect(address, autocommit=True) as connection,
    ):
        yield connection


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "values"), _VALUES.items(), ids=list(_VALUES))
def test_every_type_round_trips_in_postgresql_format(
    client: Client, postgresql: Any, kind: str, values: list[str]
) -> None:
    definition = f"CREATE TABLE t (id INTEGER, v {kind})"
    client.run(definition)
    postgresql.execute(f"DROP TABLE IF EXISTS t; {definition}")
    for number, value in enumerate([*values, None]):
        postgresql.cursor().execute("INSERT INTO t VALUES (%s, %s)", [number, value])
    query = "COPY (SELECT * FROM t ORDER BY id) TO STDOUT (FORMAT binary)"
    with postgresql.cursor().copy(query) as copy:
        data = b"".join(map(bytes, copy))
    assert client.copy_in("COPY t FROM STDIN (FORMAT binary)", data) == len(values) + 1
    assert client.copy_out(query) == data


def test_an_empty_bit_string_is_refused_since_duckdb_has_none(client: Client) -> None:
    client.run("CREATE TABLE t (v BIT)")
    assert client.copy_error("COPY t FROM STDIN", b"101\n\n").sqlstate == "22026"
