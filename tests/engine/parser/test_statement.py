"""The fields of a statement say what its text says."""

from __future__ import annotations

from contextlib import suppress
from operator import attrgetter

import pytest

from duckraft.engine.errors import Error
from duckraft.engine.parser.returning import returning_query
from duckraft.engine.parser.statement import Statement

FIELDS = [
    ("/* a */ DROP FUNCTION TABLE IF EXISTS s.f;", "name", ("s", "f")),
    ("COMMENT ON INDEX i IS 'x'", "name", ("i",)),
    ("CREATE UNIQUE INDEX i ON t (a, lower(b))", "index.columns", ("a", "")),
    ("DROP TABLE a, s.b CASCADE", "listed_names", [("a",), ("s", "b")]),
    ("TRUNCATE a RESTART IDENTITY", "restarts_identity", True),
    ("INSERT INTO t VALUES (?, '?', ?)", "numbered.insert.query", "VALUES ($1, '?', $2)"),
    (
        "INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING -- a\nRETURNING a",
        "insert.on_conflict",
        "ON CONFLICT DO NOTHING",
    ),
    ("WITH d AS (DELETE FROM a RETURNING *) DELETE FROM b", "returning", None),
    ("DELETE FROM b RETURNING x, y -- both", "returning", "x, y"),
    ("EXPLAIN (FORMAT json) EXECUTE Q(1)", "explained.executed_name", "q"),
    ("EXPLAIN ROUTE UPDATE t SET a = 1", "explained.target", ("t",)),
    ("CALL f([1, 2], Mode := 'a')", "call.arguments", {"": "[1, 2]", "mode": "'a'"}),
    ("COMMENT ON COLUMN s.t.c IS NULL", "comment.owner", ("s", "t")),
    ("COPY s.t (a) TO 'x.Parquet'", "copy_to.is_parquet", True),
    ("EXPORT DATABASE d TO 'x' (FORMAT json)", "transfer.copy_options", ("JSON", "(FORMAT json)")),
    ("COPY FROM DATABASE a TO b (SCHEMA)", "transfer.parts", {"SCHEMA"}),
    ("ALTER SEQUENCE s RESTART NO CYCLE", "sequence_change.options", (("RESTART", None), ("CYCLE", None))),
    ("ALTER SEQUENCE s INCREMENT BY -2", "sequence_change.options", (("INCREMENT", -2),)),
    ("ALTER SEQUENCE s OWNED BY NONE", "sequence_change.owner", ()),
]


@pytest.mark.parametrize(("sql", "field", "expected"), FIELDS)
def test_a_field_has_its_part_and_a_truncated_text_is_at_worst_a_syntax_error(sql, field, expected):
    assert attrgetter(field)(Statement(sql)) == expected
    for end in range(sql.index(" "), len(sql)):
        with suppress(Error):
            getattr(Statement(sql[:end]), field.partition(".")[0])


@pytest.mark.parametrize(
    ("sql", "source"),
    [
        ("UPDATE s.t x SET a = 1", "s.t x"),
        ("INSERT INTO t AS x (a) VALUES (1)", "t AS x"),
        ("DELETE FROM t", "t"),
    ],
)
def test_returned_columns_are_those_of_the_target(sql, source):
    assert returning_query(f"{sql} RETURNING a -- b") == f"SELECT a FROM {source}"
