"""Table checksums are equal only for the same rows, in any order."""

from __future__ import annotations

from hashlib import md5

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.adapter.checksum import Checksum, checksum
from duckraft.engine.adapter.settings import apply_baseline
from duckraft.engine.types import Column


def _of(instance: duck.Connection, query: str, *, zone: str = "UTC") -> Checksum:
    with duck.cursor(instance) as connection:
        duck.execute(connection, f"SET TimeZone = '{zone}'")
        duck.execute(connection, f"CREATE OR REPLACE TABLE t AS {query}")
        apply_baseline(connection)
        return checksum(
            connection, "t", [Column(row[0], row[1]) for row in duck.rows(connection, "DESCRIBE t")]
        )


def test_the_checksum_matches_its_definition(duck_cursor) -> None:
    found = _of(
        duck_cursor, "SELECT * FROM (VALUES (1, 'apple', NULL::DOUBLE), (NULL, 'ü!', 0.5)) v(a, b, c)"
    )
    rows = ["1:15:appleN", "N3:ü!3:0.5"]
    digests = [int.from_bytes(md5(row.encode()).digest()[8:], "little") for row in rows]
    assert found == Checksum(2, sum(digests) % (1 << 64))
    assert str(found) == f"2 rows, {found.value:016x}"


def test_the_checksum_depends_on_row_count_but_not_row_order(duck_cursor) -> None:
    rows = "SELECT i, i % 7 AS n, 'x' || i AS v FROM range(1000) t(i)"
    assert _of(duck_cursor, f"{rows} ORDER BY i") == _of(duck_cursor, f"{rows} ORDER BY n, v DESC")
    assert _of(duck_cursor, f"{rows} UNION ALL SELECT 5, 5, 'x5'") != _of(duck_cursor, rows)
    assert _of(duck_cursor, f"{rows} UNION ALL SELECT 5, 5, 'x5'").rows == 1001
    assert _of(duck_cursor, "SELECT 1 AS a WHERE false") == Checksum(0, 0)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("INTERVAL '1 month'", "INTERVAL '31 days'"),
        ("[0.0::DOUBLE]", "[-0.0::DOUBLE]"),
        ("NULL::VARCHAR", "'N'"),
        ("NULL::VARCHAR", "''"),
        ("[1, NULL]", "[1]"),
        ("['a, b']", "['a', 'b']"),
        ("0.1::DOUBLE", "0.30000000000000004 - 0.2::DOUBLE"),
    ],
)
def test_different_values_have_different_checksums(duck_cursor, one: str, other: str) -> None:
    assert _of(duck_cursor, f"SELECT {one} AS v") != _of(duck_cursor, f"SELECT {other} AS v")


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("0.0::DOUBLE", "-0.0::DOUBLE"),
        ("0.0::FLOAT", "-0.0::FLOAT"),
        ("INTERVAL '1 month'", "INTERVAL '30 days'"),
        ("INTERVAL '1 day 1 us'", "INTERVAL '24 hours 1 us'"),
    ],
)
def test_values_that_an_update_treats_as_equal_have_the_same_checksum(
    duck_cursor, one: str, other: str
) -> None:
    assert _of(duck_cursor, f"SELECT {one} AS v") == _of(duck_cursor, f"SELECT {other} AS v")
    duck.execute(duck_cursor, f"CREATE OR REPLACE TABLE t AS SELECT {one} AS v")
    duck.execute(duck_cursor, f"UPDATE t SET v = {other}")
    texts = f"SELECT CAST(v AS VARCHAR), CAST({one} AS VARCHAR), CAST({other} AS VARCHAR) FROM t"
    ((found, before, wanted),) = duck.rows(duck_cursor, texts)
    assert found == before != wanted, "DuckDB writes what was to be written: checksums can be exact"


def test_column_boundaries_affect_the_checksum(duck_cursor) -> None:
    assert _of(duck_cursor, "SELECT 'ab' AS a, 'c' AS b") != _of(duck_cursor, "SELECT 'a' AS a, 'bc' AS b")
    assert _of(duck_cursor, "SELECT '1:a' AS a, '' AS b") != _of(duck_cursor, "SELECT '' AS a, '1:a' AS b")


def test_the_time_zone_of_the_session_does_not_matter(duck_cursor) -> None:
    query = "SELECT TIMESTAMPTZ '2020-01-01 12:00:00+00' AS v, [TIMESTAMPTZ '2020-06-01 12:00:00+00'] AS w"
    assert _of(duck_cursor, query) == _of(duck_cursor, query, zone="Asia/Tokyo")


def test_macros_that_shadow_builtins_do_not_affect_the_checksum() -> None:
    connection = duck.open_instance()
    apply_baseline(connection)
    duck.execute(connection, "CREATE TABLE t AS SELECT 1 AS a, INTERVAL 1 DAY AS b")
    columns = [Column("a", "INTEGER"), Column("b", "INTERVAL")]
    before = checksum(connection, "t", columns)
    for macro in ("sum(x)", "strlen(x)", "concat(x, y)", "md5_number_lower(x)", "normalized_interval(x)"):
        duck.execute(connection, f"CREATE MACRO {macro} AS 7")
    assert checksum(connection, "t", columns) == before
