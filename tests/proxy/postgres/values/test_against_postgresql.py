"""Values are encoded exactly as a real PostgreSQL encodes them."""

from __future__ import annotations

from collections.abc import Iterator

import psycopg
import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.gateway.results.result import columns_of
from duckraft.engine.postgres.pg_catalog.types import PgType, by_oid, pg_type
from duckraft.proxy.postgres.values import RowEncoder, wants_arrow
from tests.proxy import postgresql
from tests.proxy.postgres.values.cases import CASES
from tests.proxy.postgres.values.test_rows import by_arrow, rows_of

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def real() -> Iterator[psycopg.pq.abc.PGconn]:
    """Connect to PostgreSQL."""
    with (
        postgresql.private_server(["fsync=off"]) as address,
        psycopg.connect(address, autocommit=True) as connection,
    ):
        connection.execute("SET TimeZone = 'Europe/Berlin'")
        yield connection.pgconn


def ours(sql: str, code: int) -> tuple[PgType, bytes]:
    """Return a value's type and bytes as duckraft sends them."""
    with duck.open_instance(threads=1) as connection:
        connection.execute("SET TimeZone = 'Europe/Berlin'")
        duck.execute(connection, f"SELECT {sql}")
        columns = columns_of(connection)
        encoder = RowEncoder(columns, (code,))
        if wants_arrow(columns):
            duck.discard_result(connection)
            rows = by_arrow(connection, f"SELECT {sql}", encoder)
        else:
            rows = rows_of(encoder.rows(connection.fetchall()))
        value = rows[0][0]
        assert value is not None
        return pg_type(columns[0].type), value


def asked(real: psycopg.pq.abc.PGconn, name: str, value: bytes, sent: int, wanted: int) -> bytes | None:
    """Have PostgreSQL convert a value from one format to the other."""
    result = real.exec_params(
        f"SELECT $1::{name}".encode(), [value], param_formats=[sent], result_format=wanted
    )
    assert result.status == psycopg.pq.ExecStatus.TUPLES_OK, result.error_message
    return result.get_value(0, 0)


@pytest.mark.parametrize(("sql", "text"), CASES)
def test_postgresql_has_the_same_text_and_bytes(real: psycopg.pq.abc.PGconn, sql: str, text: str) -> None:
    kind, data = ours(sql, 0)
    assert data == text.encode()
    _, binary = ours(sql, 1)
    name = kind.name if kind.element == 0 else f"{by_oid(kind.element).name}[]"  # type: ignore[union-attr]
    assert asked(real, name, data, 0, 0) == data
    assert asked(real, name, data, 0, 1) == binary
    assert asked(real, name, binary, 1, 0) == data
    known = real.exec_params(
        b"SELECT oid, typlen, typarray, typcategory FROM pg_type WHERE oid = $1::regtype", [name.encode()]
    )
    told = [str(kind.oid), str(kind.length), str(kind.array_oid), kind.category]
    assert [known.get_value(0, at) for at in range(4)] == [one.encode() for one in told]
