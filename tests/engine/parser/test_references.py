"""The parser finds the object names in a statement, and the kind of each."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from duckraft.engine.parser.lexer import significant
from duckraft.engine.parser.references import ReferenceKind, references


def named(sql: str, sort: ReferenceKind) -> str:
    return " ".join(".".join(one.name) for one in references(significant(sql)).names if one.sort is sort)


@pytest.mark.parametrize(
    ("sql", "relations"),
    [
        (
            "SELECT a, b FROM t AS u, s.v w JOIN x ON a = f(b, c), y WHERE c IN (d, e) ORDER BY f, g",
            "t s.v x y",
        ),
        ("FROM (t JOIN (u CROSS JOIN v) USING (a, b)), LATERAL (FROM w), alias: x", "t u v w x"),
        (
            "SELECT extract(year FROM a), trim(b FROM c), d IS NOT DISTINCT FROM e, substring((FROM t) FROM f)",
            "t",
        ),
        ("WITH t AS (FROM t), u (a) AS MATERIALIZED (FROM t, u) FROM t, u, s.t", "t u s.t"),
        ("WITH RECURSIVE t AS (FROM t) FROM t", "t"),
        ("FROM (WITH t AS (SELECT 1) FROM t), t", "t"),
        ("FROM f(1) WITH ORDINALITY AS t, t", "t"),
        ("WITH t AS (SELECT 1) INSERT INTO t (a, b) FROM t ON CONFLICT DO UPDATE SET a = 1, b = 2", "t"),
        ("DELETE FROM t USING u, v JOIN w USING (a) RETURNING a, b", "t u v w"),
        ("MERGE INTO t USING u USING (a) WHEN MATCHED THEN UPDATE SET a = 1, b = (FROM v)", "t u v"),
        ("PREPARE p AS UPDATE ONLY t SET a = 1, b = 2 FROM u", "t u"),
        ("EXPLAIN (ANALYZE) UPDATE t SET a = 1", "t"),
        ("SELECT a FROM t ORDER BY f(a) DESC NULLS LAST FOR UPDATE OF u", "t"),
        ("COPY t FROM 'u'", "t"),
        ("TRUNCATE TABLE t, u", "t u"),
        ("FROM (DESCRIBE t), (SUMMARIZE u), (PIVOT v ON a, b USING sum(c)), (TABLE w)", "t u v w"),
        ("FROM (VALUES (a), (b)), t", "t"),
        ("FROM query_table(['t', 's.u']), pragma_table_info('v'), 'w'", "t s.u v w"),
        ("SELECT copy t, update u FROM v", "v"),
    ],
)
def test_relations(sql: str, relations: str) -> None:
    assert named(sql, ReferenceKind.RELATION) == relations


def test_other_object_kinds() -> None:
    sql = "SELECT f(a::one), CAST(b AS STRUCT(x two, y MAP(three, s.four))), nextval('s.\"n n\"') FROM g(1) AS h(a)"
    assert named(sql, ReferenceKind.TYPE) == "one STRUCT two MAP three s.four"
    assert named(sql, ReferenceKind.FUNCTION) == "f CAST nextval g"
    assert named(sql, ReferenceKind.SEQUENCE) == "s.n n"


WORDS = (
    "( ) [ ] , . : :: ; 'a' '' t FROM SELECT WITH RECURSIVE AS JOIN TABLE NEW query_table nextval ALTER TYPE"
)


@pytest.mark.slow
@settings(max_examples=300, deadline=None)
@given(st.lists(st.sampled_from(WORDS.split()), max_size=10))
def test_any_text_is_read(words: list[str]) -> None:
    sql = " ".join(words)
    assert all(0 <= one.start < one.end <= len(sql) for one in references(significant(sql)).names)
