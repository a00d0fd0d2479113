"""Values round-trip through Parquet, with DuckDB's own types wherever those are lossless."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import rows

pytestmark = pytest.mark.sql

TABLE = """CREATE TABLE t AS SELECT 9007199254740993::HUGEINT AS h, [h] AS l, 5::HUGEINT AS small,
    INTERVAL '1 month 1 microsecond' AS i, INTERVAL '1 day' AS j, '01:02:03+05'::TIMETZ AS z"""


def types(session: Session, file: Path) -> list[object]:
    """Return the column types of a file."""
    return [kind for _, kind, *_ in rows(session, f"DESCRIBE FROM '{file}'")]


def test_values_that_parquet_would_alter_are_written_as_text(session: Session, tmp_path: Path) -> None:
    file = tmp_path / "t.parquet"
    session.execute(TABLE)
    for source in ("t", "(SELECT * FROM t)", "t (h, l, small, i, j, z)"):
        session.take_notices()
        assert session.execute(f"COPY {source} TO '{file}' (FORMAT parquet)").rowcount == 1
        assert [notice.message for notice in session.take_notices()] == [
            f'column "{name}" is written as text' for name in ("h", "l", "i", "z")
        ]
        assert types(session, file) == ["VARCHAR", "VARCHAR[]", "DOUBLE", "VARCHAR", "INTERVAL", "VARCHAR"]
        session.execute("CREATE OR REPLACE TABLE u AS FROM t LIMIT 0")
        session.execute(f"COPY u FROM '{file}'")
        texts = "SELECT CAST(COLUMNS(*) AS VARCHAR) FROM"
        assert rows(session, f"{texts} u") == rows(session, f"{texts} t")


def test_sums_and_whole_intervals_keep_their_types(session: Session, tmp_path: Path) -> None:
    session.execute(TABLE)
    session.execute("BEGIN")
    query = "SELECT sum(small) AS n, max(j) AS j FROM t WHERE h > $1"
    session.execute(f"COPY ({query}) TO '{tmp_path}/sums.parquet'", [1])
    assert session.take_notices() == []
    assert types(session, tmp_path / "sums.parquet") == ["DOUBLE", "INTERVAL"]
    session.execute("COMMIT")
