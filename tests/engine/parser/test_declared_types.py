"""A declared type maps to a DuckDB type, and to the type reported to PostgreSQL clients."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import DataError
from duckraft.engine.parser.declared_types import as_duckdb, numeric_for, written_types


@pytest.mark.parametrize(
    ("written", "duckdb", "declared"),
    [
        ("varchar(50)", "varchar(50)", "varchar(50)"),
        ("CHARACTER VARYING (50) []", "CHARACTER VARYING (50) []", "varchar(50)[]"),
        ("varchar(5)[][]", "varchar(5)[][]", ""),
        ("char(3) ARRAY[2]", "char(3) ARRAY[2]", "bpchar(3)[]"),
        ("varchar", "varchar", ""),
        ("numeric(10, 2)", "numeric(10, 2)", ""),
        ("numeric", "numeric", ""),
        ("timestamp (3) without time zone", "timestamp (3) without time zone", "timestamp(3)"),
        ("INTEGER", "INTEGER", ""),
        ("postgresql.varchar", "VARCHAR", "varchar"),
        ("postgresql.char", "VARCHAR", "bpchar(1)"),
        ("postgresql.bpchar", "VARCHAR", "bpchar"),
        ("postgresql.numeric", "DECIMAL(38,10)", "numeric"),
        ("postgresql.numeric(10,2)", "NUMERIC(10,2)", ""),
        ("postgresql.float", "DOUBLE", ""),
        ("postgresql.float(24)", "FLOAT", ""),
        ("postgresql.timestamp(3) with time zone", "TIMESTAMPTZ", "timestamptz(3)"),
        ("postgresql.time(0)", "TIME", "time(0)"),
        ("postgresql.bit", "BIT", "bit(1)"),
        ("postgresql.jsonb[]", "JSON []", "jsonb[]"),
    ],
)
def test_rewriting_a_type_preserves_positions(written: str, duckdb: str, declared: str) -> None:
    for before, behind in (
        ('CREATE TABLE a.t (i INT, "B" ', " DEFAULT ('char'), CHECK (i > 0))"),
        ("ALTER TABLE IF EXISTS t ADD COLUMN IF NOT EXISTS b ", " DEFAULT NULL"),
        ("ALTER TABLE t ALTER b SET DATA TYPE ", " USING b"),
        ("ALTER TABLE t ALTER COLUMN b TYPE ", ""),
    ):
        sql, found = as_duckdb(before + written + behind)
        assert len(sql) == len(before + written + behind)
        assert sql.startswith(before)
        assert " ".join(sql[len(before) :].split()) == " ".join((duckdb + behind).split())
        assert found["b"] == declared


@pytest.mark.parametrize(
    "sql",
    [
        "CREATE TABLE t (CONSTRAINT float CHECK (true), PRIMARY KEY (a))",
        "CREATE TABLE t AS SELECT 1 AS float",
        "ALTER TABLE t ADD CONSTRAINT varchar UNIQUE (a)",
        "ALTER TABLE t RENAME a TO char",
        "CREATE VIEW t AS SELECT 1",
    ],
)
def test_names_that_resemble_types_are_not_declarations(sql: str) -> None:
    assert [known for _, known in written_types(sql) if known is not None] == []


@pytest.mark.parametrize(
    ("number", "duckdb"),
    [
        ("12345.678901", "DECIMAL(38,10)"),
        ("0.1234567890100", "DECIMAL(38,11)"),
        ("-1.5e-12", "DECIMAL(38,13)"),
        ("12345678901234567890123456789", "DECIMAL(38,0)"),
        ("1e30", "DECIMAL(38,0)"),
        ("NaN", "DECIMAL(38,10)"),
        ("no number", "DECIMAL(38,10)"),
    ],
)
def test_a_number_has_a_type_with_all_its_digits(number: str, duckdb: str) -> None:
    assert numeric_for(number) == duckdb


def test_a_number_beyond_the_maximum_precision_is_rejected() -> None:
    with pytest.raises(DataError) as caught:
        numeric_for("1234567890123456789012345678901234567.89")
    assert caught.value.sqlstate == "22003"
