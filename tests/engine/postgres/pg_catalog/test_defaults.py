"""Defaults read as PostgreSQL 15 shows them."""

from __future__ import annotations

from tests.engine.postgres.pg_catalog.support import Asking

SHOWN = {
    "varchar(9) DEFAULT 'it''s'": "'it''s'::character varying",
    "jsonb DEFAULT '{}'": "'{}'::jsonb",
    "text[] DEFAULT '{a,\"b c\"}'": "'{a,\"b c\"}'::text[]",
    "date DEFAULT '2030-01-01'::date": "'2030-01-01'::date",
    "mood DEFAULT 'ok'": "'ok'::mood",
    "int DEFAULT -1": "'-1'::integer",
    "int DEFAULT '7'": "7",
    "boolean DEFAULT true": "true",
    "timestamptz DEFAULT now()": "now()",
}


def test_a_constant_has_its_type(empty: Asking) -> None:
    empty("CREATE TYPE mood AS ENUM ('ok')")
    empty(f"CREATE TABLE t ({', '.join(f'c{number} {column}' for number, column in enumerate(SHOWN))})")
    shown = empty("SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef ORDER BY adnum")
    assert [text for (text,) in shown] == list(SHOWN.values())
    assert empty("SELECT 'decimal(8,2)'::regtype::oid, 'character varying(80)'::regtype::oid") == [
        (1700, 1043)
    ]
