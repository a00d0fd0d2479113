"""`information_schema` and `pg_attribute` report the declared types of columns."""

from __future__ import annotations

import pytest

from tests.engine.postgres.pg_catalog.support import Asking


@pytest.mark.slow
@pytest.mark.parametrize(
    ("written", "shown", "told"),
    [
        ("VARCHAR(50)", "character varying(50)", ("character varying", 50, None, None, None)),
        ("postgresql.varchar", "character varying", ("character varying", None, None, None, None)),
        ("VARCHAR", "text", ("text", None, None, None, None)),
        ("CHAR(3)", "character(3)", ("character", 3, None, None, None)),
        ("NUMERIC(10, 2)", "numeric(10,2)", ("numeric", None, 10, 2, None)),
        ("postgresql.numeric", "numeric", ("numeric", None, None, None, None)),
        (
            "TIMESTAMP(3)",
            "timestamp(3) without time zone",
            ("timestamp without time zone", None, None, None, 3),
        ),
        (
            "postgresql.timestamptz(0)",
            "timestamp(0) with time zone",
            ("timestamp with time zone", None, None, None, 0),
        ),
        ("BIT(8)", "bit(8)", ("bit", 8, None, None, None)),
        ("postgresql.jsonb", "jsonb", ("jsonb", None, None, None, None)),
        ("VARCHAR(5)[]", "character varying(5)[]", ("ARRAY", None, None, None, None)),
    ],
)
def test_a_declared_type_is_reported(
    empty: Asking, written: str, shown: str, told: tuple[str | int | None, ...]
) -> None:
    empty.session.execute(f"CREATE TABLE t (a {written})")
    assert empty("SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attname = 'a'") == [
        (shown,)
    ]
    assert empty(
        "SELECT data_type, character_maximum_length, numeric_precision, numeric_scale, datetime_precision"
        " FROM information_schema.columns WHERE table_name = 't'"
    ) == [told]
