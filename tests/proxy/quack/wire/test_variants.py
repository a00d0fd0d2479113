"""VARIANT values are exchanged with DuckDB 2.0, and dangling members are rejected."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.errors import Error, NotSupportedError
from tests.proxy.quack.wire.duckdb_log import Log
from tests.proxy.quack.wire.round_trip import arrived, query_chunks, read
from tests.proxy.quack.wire.vectors import chunk, fixed, lists, members, strings

KEPT = {
    "BOOL_TRUE": "true",
    "BOOL_FALSE": "false",
    "INT8": "(-128)::TINYINT",
    "INT16": "300::SMALLINT",
    "INT32": "-70000",
    "INT64": "9223372036854775807",
    "FLOAT": "1.5::FLOAT",
    "DOUBLE": "'nan'::DOUBLE",
    "DECIMAL(3, 2)": "-1.25",
    "DECIMAL(12, 1)": "12345678901.2",
    "DECIMAL(38, 5)": "123456789012345678901234567890123.12345",
    "VARCHAR": "repeat('é', 100)",
    "BLOB": "'\\xFF\\x00'::BLOB",
    "UUID": "uuid 'f0000000-0000-0000-0000-000000000001'",
    "DATE": "DATE '2026-01-02'",
    "TIME_MICROS": "TIME '01:02:03.456789'",
    "TIMESTAMP_MICROS": "TIMESTAMP '2026-01-02 03:04:05.678901'",
    "TIMESTAMP_NANOS": "TIMESTAMP_NS '2026-01-02 03:04:05.678901234'",
    "TIMESTAMP_MICROS_TZ": "TIMESTAMPTZ '2026-01-02 03:04:05+00'",
    "ARRAY(300)": "range(300)",
    "OBJECT(a, b)": "{'a': {'b': [NULL, 'x', '']}, 'b': []::INTEGER[]}",
    "VARIANT_NULL": "NULL",
}
WIDENED = (
    "255::UTINYINT",
    "4000000000::UINTEGER",
    "5::UBIGINT",
    "-5::HUGEINT",
)
TOLD = "v0::VARCHAR, variant_typeof(v0)"


def query_of(values: list[str]) -> str:
    return f"SELECT unnest([{', '.join(f'({value})::VARIANT' for value in values)}]) AS v0"


def test_values_keep_their_types_both_ways(tmp_path: Path) -> None:
    query = query_of(list(KEPT.values()))
    log = Log(tmp_path, query)
    own = log.replayed(log.chunks, f"SELECT {TOLD} FROM logged.t")
    assert [kind for _, kind in own] == list(KEPT)
    assert log.replayed(query_chunks(query, 3), f"SELECT {TOLD} FROM logged.t") == own
    assert arrived(log.chunks, TOLD) == own


def test_types_that_parquet_lacks_keep_their_values(tmp_path: Path) -> None:
    query = query_of(list(WIDENED))
    log, texts = Log(tmp_path, query), "SELECT v0::VARCHAR FROM logged.t"
    own = log.replayed(log.chunks, texts)
    assert log.replayed(query_chunks(query, 3), texts) == arrived(log.chunks, "v0::VARCHAR") == own


@pytest.mark.parametrize(
    "value", ["INTERVAL 1 DAY", "TIMESTAMP_S '2026-01-02 03:04:05'", "18446744073709551615::UBIGINT"]
)
def test_values_that_parquet_lacks_are_refused(value: str, tmp_path: Path) -> None:
    with pytest.raises(NotSupportedError, match="inside a VARIANT"):
        arrived(Log(tmp_path, query_of([value])).chunks)
    with pytest.raises(Error):
        query_chunks(query_of([value]), 3)


def variant(children: list[int], nodes: list[tuple[int, int]], data: bytes) -> bytes:
    """Build a chunk of one value without keys. `children` has node indexes, and `nodes` has types and offsets."""
    count, (kinds, offsets) = len(children), zip(*nodes, strict=True)
    parts = (
        lists(0, [(0, 0)], strings()),
        lists(count, [(0, count)], members(fixed("I", *[0] * count), fixed("I", *children))),
        lists(len(nodes), [(0, len(nodes))], members(fixed("B", *kinds), fixed("I", *offsets))),
        strings(data),
    )
    return chunk("VARIANT", 1, members(*parts))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("data", "said"),
    [
        (variant([0], [(30, 0)], b"\1\0"), "nested more than"),
        (variant([5], [(30, 0)], b"\1\0"), "are inconsistent"),
        (variant([1], [(29, 0), (0, 0)], b"\1\0"), "parts of a VARIANT are inconsistent"),
        (variant([], [(6, 1)], bytes(8)), "expected 8 bytes"),
        (variant([], [(16, 0)], b"\1\xff"), "not valid UTF-8"),
        (variant([], [(15, 0)], b"\1\0\x63\0"), "too many digits"),
        (
            variant([1] * 127, [(30, 0), (17, 2)], b"\x7f\0\x80\x80\x80\2" + bytes(4 << 20)),
            "exceed 512 MiB",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_malformed_members_are_rejected(data: bytes, said: str) -> None:
    with pytest.raises(Error, match=said):
        read(data)
