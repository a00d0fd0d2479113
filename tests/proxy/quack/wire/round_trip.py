"""Query results are encoded as Quack chunks and read back, on a DuckDB set up like the engine's."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from functools import cache

import pyarrow as pa

from duckraft.engine.adapter import duck
from duckraft.engine.gateway.results.query_start import QueryStart
from duckraft.engine.gateway.results.result import Result
from duckraft.proxy.quack import wire
from duckraft.proxy.quack.wire.chunks import ChunkReader
from duckraft.proxy.quack.wire.serial import Reader

ODD_VALUES = (
    "'{\"a\": [1, null]}'::JSON",
    "['[]'::JSON, NULL]",
    "repeat('é', 10000)",
    "[repeat('x', 127), repeat('y', 128), '', NULL, repeat('z', 16384)]",
    "1::DECIMAL(4, 0)",
    "[]::ENUM('it''s', 'a, (b)')[]",
    "{'select': 'it''s'::ENUM('it''s', 'UNION('), 'a \"b\"': 1, 'INTERVAL': 2}",
    "MAP {[1, 2]: '0101'::BIT, []: NULL}",
    "MAP {'a': MAP {1::HUGEINT: uuid '00000000-0000-0000-0000-000000000001'}}",
    "'POINT(1 2)'::GEOMETRY('OGC:CRS84')",
    "['POINT(1 2)'::GEOMETRY, NULL]",
    "union_value(a := NULL::INTEGER)::UNION(a INTEGER, b VARCHAR)",
    "union_value(b := NULL::VARCHAR)::UNION(a INTEGER, b VARCHAR)",
    "[union_value(b := union_value(x := NULL::INT)::UNION(x INT, y INTERVAL))"
    "::UNION(a ENUM('e')[], b UNION(x INT, y INTERVAL)), NULL]",
    "(union_value(a := 1), [2])",
    "to_microseconds(9223372036854775807)",
    "to_microseconds(-9223372036854775808)",
    "[INTERVAL '-13 months 1 day -0.5 seconds', INTERVAL 0 DAY, to_months(-2147483648), INTERVAL '1 day']",
    "['infinity'::TIMESTAMPTZ_NS, '-infinity']",
    "'24:00:00-15:59:59'::TIMETZ",
    "{'a': [1.5, NULL], 'b': {'c': 'd'}, 'e': []::INTEGER[]}::VARIANT",
    "[1::VARIANT, NULL, 'x'::VARIANT]",
)
"""These values cover cases that `test_all_types()` lacks."""

MANY_ROWS = """
    SELECT i, CASE WHEN i % 3 > 0 THEN repeat('x', i % 300) END AS s,
        CASE WHEN i % 5 > 0 THEN range(i % 9) END AS l,
        CASE WHEN i % 7 > 0 THEN {'a': [i::VARCHAR, NULL], 'b': nullif(i % 2, 0) = 1} END AS st,
        CASE WHEN i % 11 > 0 THEN array_value(i, nullif(i % 4, 0)) END AS a,
        MAP {i: [[i::DECIMAL(4, 0)]]} AS m,
        CASE i % 3 WHEN 0 THEN i::UNION(n BIGINT, t VARCHAR) WHEN 1 THEN 'x'::UNION(n BIGINT, t VARCHAR) END AS u,
        (['a', 'b', NULL])[i % 3 + 1]::ENUM('b', 'a') AS e, to_seconds(i) AS span
    FROM range(5000) AS r(i)
"""


@cache
def _instance() -> duck.Connection:
    return duck.open_instance(threads=1)


forget_instance = _instance.cache_clear
"""Call this after an error that may have invalidated the shared DuckDB instance."""


def all_chunks(result: Result, version: int, batch_rows: int = 10_000) -> list[wire.Chunk]:
    """Encode all rows of a result as Quack chunks, and close the result."""
    with closing(result):
        rows = wire.ResultChunks(result, version)
        return [chunk for chunks in iter(lambda: rows.read(batch_rows), []) for chunk in chunks]


def query_chunks(query: str, version: int, batch_rows: int = 10_000) -> list[bytes]:
    """Run a query, and return its rows as serialized Quack chunks."""
    with _instance().cursor() as connection:
        opening = QueryStart(connection, query, wants_arrow=wire.wants_arrow)
        opening.run()
        return [bytes(chunk.data) for chunk in all_chunks(opening.result(), version, batch_rows)]


def read(data: bytes) -> wire.ReadChunk:
    """Decode one chunk, and assert that no bytes are left over."""
    reader = Reader(bytes(data))
    chunk = ChunkReader(reader).read()
    assert not reader.left
    return chunk


def comparison_query(query: str) -> str:
    """Wrap a query so that it returns each value's type, text and JSON. The JSON shows the tags of unions."""
    return f"SELECT typeof(COLUMNS(*)), COLUMNS(*)::VARCHAR, TRY(to_json(COLUMNS(*))) FROM ({query})"


def expected(query: str) -> list[tuple]:
    """Run a query directly in DuckDB, and return each value's type, text and JSON."""
    with _instance().cursor() as connection:
        return duck.rows(connection, comparison_query(query))


def arrived(chunks: Sequence[bytes], then: str = "") -> list[tuple]:
    """Load serialized chunks into DuckDB, and return each value's type, text and JSON.

    `then` is a select list to return instead, in which `v0` is the first column.
    """
    found = [read(chunk) for chunk in chunks]
    types = found[0].types
    query = f"SELECT {wire.select_list(types, [f'v{at}' for at in range(len(types))])} FROM arrived"
    with _instance().cursor() as connection:
        connection.register("arrived", pa.Table.from_batches([chunk.batch for chunk in found]))
        return duck.rows(connection, f"SELECT {then} FROM ({query})" if then else comparison_query(query))
