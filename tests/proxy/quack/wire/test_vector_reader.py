"""The reader decodes DuckDB's vectors in every encoding, and rejects malformed ones."""

from __future__ import annotations

import tracemalloc
from pathlib import Path

import pytest

from duckraft.engine.errors import OperationalError
from tests.proxy.quack.wire.capture_files import COLUMNS, column_chunk
from tests.proxy.quack.wire.duckdb_log import Log
from tests.proxy.quack.wire.round_trip import MANY_ROWS, ODD_VALUES, arrived, expected, read
from tests.proxy.quack.wire.vectors import (
    chunk,
    constant,
    dictionary,
    fixed,
    lists,
    members,
    number,
    sequence,
    strings,
)


@pytest.mark.slow
def test_each_captured_column_of_all_types_has_its_values() -> None:
    for version, item in COLUMNS:
        query = f'SELECT "{item["column"]}" FROM test_all_types()'
        assert arrived([column_chunk(item)]) == expected(query), (version, item["column"])


def test_vectors_written_by_duckdb_are_decoded(tmp_path: Path) -> None:
    odd = ", ".join(f"{value} AS v{at}" for at, value in enumerate(ODD_VALUES))
    query = f"SELECT *, {odd}, 'a' COLLATE nocase AS collated FROM test_all_types()"
    assert arrived(Log(tmp_path, query).chunks) == expected(query)


@pytest.mark.slow
def test_many_rows_that_duckdb_has_written_are_read(tmp_path: Path) -> None:
    assert arrived(Log(tmp_path, MANY_ROWS).chunks) == expected(MANY_ROWS)


@pytest.mark.parametrize(
    ("kind", "vector", "values"),
    [
        ("TINYINT", sequence(127, -127), ["127", "0", "-127"]),
        ("BIGINT", sequence(-(2**63), 2**63 - 1), [str(-(2**63)), "-1", str(2**63 - 2)]),
        ("BIT", constant(strings(b"\x04\xf5")), ["0101", "0101"]),
        ("ENUM('a', 'b')", dictionary([1, 0, 1], 2, fixed("B", 9, 1, valid=(0, 1))), ["b", None, "b"]),
        ("INTEGER[]", lists(4, [(2, 2), (0, 3), (9, 0)], sequence(1, 1)), ["[3, 4]", "[1, 2, 3]", "[]"]),
        ("INTEGER[]", lists(1, [(2**64 - 1, 2**63), (0, 1)], fixed("i", 7), valid=(0, 1)), [None, "[7]"]),
        ("VARCHAR[]", constant(lists(2, [(0, 2)], constant(strings(b"a")))), ["[a, a]", "[a, a]"]),
        (
            "INTEGER[2]",
            dictionary([1, 0], 2, f"640000 670002 6800{sequence(1, 1)} ffff"),
            ["[3, 4]", "[1, 2]"],
        ),
        ("STRUCT(a BOOLEAN)", members(fixed("B", 1, 77), valid=(1, 0)), ["{'a': true}", None]),
        ("STRUCT(a HUGEINT)", members(constant(fixed("q", 5, 0)), valid=(0, 1)), [None, "{'a': 5}"]),
        (
            "MAP(INTEGER, VARCHAR)",
            constant(lists(2, [(0, 2)], members(sequence(1, 1), constant(strings(b"v"))))),
            ["{1=v, 2=v}", "{1=v, 2=v}"],
        ),
        (
            "UNION(a INTEGER, b VARCHAR)",
            members(fixed("B", 1, 0), constant(fixed("i", 5)), constant(strings(b"x"))),
            ["x", "5"],
        ),
    ],
)
def test_encodings_are_decoded_at_any_nesting_level(kind: str, vector: str, values: list[str | None]) -> None:
    assert arrived([chunk(kind, len(values), vector)], "v0::VARCHAR") == [(value,) for value in values]


@pytest.mark.parametrize(
    ("kind", "rows", "vector", "said"),
    [
        ("INTEGER", 0, fixed("i"), "0 rows"),
        ("INTEGER", 2049, sequence(0, 1), "2049 rows"),
        ("INTEGER", 2, fixed("i", 1), "expected 8 bytes of INTEGER, but found 4"),
        ("INTEGER", 65, fixed("i", *range(65), valid=(1,)), "expected 16 bytes of a validity mask"),
        ("INTEGER", 1, "640002", "invalid boolean value 2"),
        ("INTEGER", 1, f"5a0001 {fixed('i', 1)}", "vector type 1"),
        (
            "INTEGER",
            1,
            constant(constant(fixed("i", 1))),
            "expected field 100 of a vector, but found field 90",
        ),
        ("INTEGER", 2, dictionary([0, 1], 1, fixed("i", 1)), "out of range for a dictionary of 1"),
        ("TINYINT", 3, sequence(126, 1), "exceeds the range of TINYINT"),
        ("UBIGINT", 1, sequence(-1, 1), "exceeds the range of UBIGINT"),
        ("VARCHAR", 1, sequence(0, 1), "invalid type VARCHAR for a sequence"),
        ("BOOLEAN", 1, fixed("B", 2), "BOOLEAN is out of range"),
        ("ENUM('a')", 1, fixed("B", 1), "ENUM is out of range"),
        ("TIME", 1, fixed("q", -1), "TIME is out of range"),
        ("TIMETZ", 1, fixed("q", 0xFFFFFF), "TIMETZ is out of range"),
        ("TIMESTAMP", 1, fixed("q", -(2**63)), "TIMESTAMP is out of range"),
        ("TIMESTAMP_S", 1, fixed("q", 2**62), "TIMESTAMP_S is out of range"),
        ("DECIMAL(2,1)", 1, fixed("h", -100), "too many digits"),
        ("VARCHAR", 2, strings(b"\xc3", b"\xa9"), "not valid UTF-8"),
        ("VARCHAR", 2, strings(b"a"), "expected 2 strings, but found 1"),
        ("VARCHAR", 2, "640000 660002 ffffffff7f 61 ffff", "strings extend past the end"),
        ("VARCHAR", 1, "640000 6b0002 6c000401000000 6d00026162 ffff", "do not add up to 2"),
        ("BIT", 1, strings(b"\x08\xff"), "invalid BIT"),
        ("BIT", 1, strings(b"\x04\x05"), "invalid BIT"),
        ("BIT", 1, strings(b""), "invalid BIT"),
        ("BIGNUM", 1, strings(b"\x80\x00\x09\x01"), "invalid BIGNUM"),
        ("GEOMETRY", 1, f"630000 {strings(b'')}", "not WKB"),
        ("INTEGER[]", 1, lists(1, [(1, 1)], fixed("i", 1)), "extends past the 1 available elements"),
        ("INTEGER[]", 1, lists(1, [(2**64 - 1, 2)], fixed("i", 1)), "list extends past"),
        (
            "INTEGER[]",
            1,
            f"640000 680000 690001 650000 640000 ffff 6a00{fixed('i')} ffff",
            "list entries",
        ),
        ("INTEGER[2]", 1, f"640000 670003 6800{sequence(1, 1)} ffff", "expected 2 elements"),
        ("STRUCT(a INTEGER)", 1, members(), "expected 1 members, but found 0"),
        ("UNION(a INTEGER)", 1, members(fixed("B", 1), fixed("i", 1)), "does not match any member"),
        (
            "UNION(a INTEGER)",
            1,
            members(fixed("B", 0, valid=(0,)), fixed("i", 1)),
            "does not match any member",
        ),
        (
            "MAP(INT, INT)",
            1,
            lists(1, [(0, 1)], members(*[fixed("i", 1, valid=(0,))] * 2)),
            "key of a MAP is NULL",
        ),
    ],
    ids=lambda value: str(value)[:24],
)
def test_malformed_vectors_are_rejected(kind: str, rows: int, vector: str, said: str) -> None:
    with pytest.raises(OperationalError, match=said) as raised:
        read(chunk(kind, rows, vector))
    assert raised.value.sqlstate == "08P01"


def test_a_chunk_may_have_more_rows_than_duckdb_sends_if_it_has_bytes_for_them() -> None:
    assert read(chunk("INTEGER", 5000, fixed("i", *range(5000)))).batch[0].to_pylist() == list(range(5000))


LONG = b"x" * 300_000


@pytest.mark.parametrize(
    ("kind", "vector"),
    [
        ("VARCHAR", constant(strings(LONG))),
        ("STRUCT(a VARCHAR[])", dictionary([0] * 2048, 1, members(lists(1, [(0, 1)], strings(LONG))))),
        (f"ENUM('{LONG.decode()}')", fixed("B", *[0] * 2048)),
        ("BIGINT[]", constant(lists(2**62, [(0, 1)], sequence(0, 0)))),
        ("STRUCT[]", constant(lists(2**40, [(0, 2**40)], members()))),
        ("BIGINT[]", lists(100_000, [(0, 100_000)] * 2048, sequence(0, 1))),
        ("BIGINT[100000][100000]", f"640000 6700{number(100_000)} 6800{sequence(0, 0)} ffff"),
        ("STRUCT", dictionary([0] * 2048, 2**50, members())),
    ],
    ids=lambda value: value[:24],
)
def test_a_small_message_does_not_grow_without_bound(kind: str, vector: str) -> None:
    data = chunk(kind, 2048, vector)
    tracemalloc.start()
    try:
        with pytest.raises(OperationalError, match="exceed 512 MiB") as raised:
            read(data)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert raised.value.sqlstate == "54000"
    assert peak_bytes < 20 << 20
