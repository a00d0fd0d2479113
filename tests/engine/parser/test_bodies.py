"""The parser locates the queries and expressions that CREATE VIEW and CREATE MACRO store."""

from __future__ import annotations

import pytest

from duckraft.engine.parser.bodies import bodies, definition_kind


@pytest.mark.parametrize(
    ("sql", "kind", "expected"),
    [
        ("CREATE VIEW v AS SELECT 1 AS x;", "VIEW", ["SELECT 1 AS x"]),
        ("CREATE OR REPLACE VIEW v (a, b) AS (FROM t) -- all", "VIEW", ["(FROM t)"]),
        ("CREATE VIEW v", "VIEW", []),
        ("CREATE MACRO f(x) AS x + 1", "MACRO", ["x + 1"]),
        ("CREATE MACRO f(x, y := 2) AS (x, y), (x) AS CAST(x AS INT) ;", "MACRO", ["(x, y)", "CAST(x AS INT)"]),
        ("CREATE MACRO f(x) AS TABLE SELECT x, (x) AS y", "MACRO TABLE", ["SELECT x, (x) AS y"]),
        ("CREATE FUNCTION f() AS TABLE (FROM t), (x) AS TABLE (FROM u)", "MACRO TABLE", ["(FROM t)", "(FROM u)"]),
        ("CREATE TYPE t AS ENUM ('a')", "TYPE", []),
    ],
)  # fmt: skip
def test_bodies(sql: str, kind: str, expected: list[str]) -> None:
    assert definition_kind(sql, sql.split()[1] if "VIEW" not in sql else "VIEW") == kind
    assert [sql[body.start : body.end] for body in bodies(kind, sql)] == expected
