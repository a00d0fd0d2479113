"""A statement's target is found from its tokens."""

from __future__ import annotations

import pytest

from duckraft.engine.parser.target import name_of_target


@pytest.mark.parametrize(
    ("sql", "name"),
    [
        ("INSERT INTO t VALUES (1)", ("t",)),
        ("INSERT OR REPLACE INTO s.t VALUES (1)", ("s", "t")),
        ("WITH a AS (SELECT 1) UPDATE t SET a = 1", ("t",)),
        ("DELETE FROM memory.s.t", ("memory", "s", "t")),
        ("TRUNCATE TABLE t", ("t",)),
        ("COPY t FROM 'f.csv'", ("t",)),
        ("CREATE OR REPLACE TEMP TABLE IF NOT EXISTS t (a INT)", ("t",)),
        ("CREATE UNIQUE INDEX i ON s.t (a)", ("s", "t")),
        ("DROP MACRO TABLE IF EXISTS m", ("m",)),
        ("COMMENT ON COLUMN t.a IS 'x'", ("t",)),
        ("UPDATE", None),
    ],
)
def test_the_name_of_the_target_is_found(sql: str, name: tuple[str, ...] | None) -> None:
    assert name_of_target(sql) == name
