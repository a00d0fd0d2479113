"""The end of each chain with an outer join is found, wherever DuckDB's grammar allows one."""

from __future__ import annotations

import duckdb
import pytest

from duckraft.engine.adapter.join_barriers import BARRIER
from duckraft.engine.parser.edits import Edit, edited
from duckraft.engine.parser.outer_joins import find_outer_joins, find_right_asof_join, may_have_outer_join


@pytest.mark.parametrize(
    "marked",
    [
        "FROM a left /* c */ join b ON x¦ -- comment",
        "FROM a LEFT JOIN b USING (x, y) JOIN c ON [1, 2] = z¦, d JOIN e ON true, f NATURAL FULL JOIN g¦;",
        "FROM ((a LEFT OUTER JOIN b ON x) CROSS JOIN c) AS j¦ SELECT 1",
        "FROM a LEFT JOIN b JOIN c ON x ON b.limit IS DISTINCT FROM c.order¦ LIMIT 1",
        "FROM a RIGHT JOIN (FROM b LEFT JOIN c ON x¦) ON y¦ USING SAMPLE 1",
        "FROM a JOIN BY (TYPE left) b ON x¦ UNION FROM c",
        "FROM a LEFT JOIN b PIVOT (sum(v) FOR k IN (1)) ON x¦ PIVOT (sum(w) FOR j IN (1))",
        "PIVOT a LEFT JOIN b ON x¦ ON k IN (1) USING sum(v)",
        "CREATE TABLE t AS FROM a LEFT JOIN b ON x::TIMESTAMP WITH TIME ZONE = y¦ WITH NO DATA",
        "INSERT INTO t FROM a LEFT JOIN b ON x¦ ON CONFLICT DO NOTHING",
        "DELETE FROM t USING a LEFT JOIN b ON x¦ RETURNING 1",
        "MERGE INTO t USING a LEFT JOIN b ON x¦ ON y WHEN MATCHED THEN DELETE",
        "SELECT 'left join' FROM a JOIN b ON b.left JOIN c ON left(x, 1) = y",
    ],
)
def test_a_chain_ends_where_another_join_could_follow(marked):
    sql = marked.replace("¦", "")
    assert may_have_outer_join(sql)
    assert edited(sql, [Edit(end, end, "¦") for end in find_outer_joins(sql).ends]) == marked
    assert duckdb.extract_statements(marked.replace("¦", BARRIER))


@pytest.mark.parametrize("sql", ["", "LEFT JOIN", ") FROM a LEFT JOIN b (", "SELECT , FROM a LEFT JOIN b"])
def test_malformed_text_has_no_chain(sql):
    assert find_outer_joins(sql).ends == []


def test_an_item_keeps_the_numbers_of_its_parameters():
    sql = "SELECT ?, (FROM a LEFT JOIN b ON ?), (FROM a LEFT JOIN b ON x) AS named, 2"
    assert list(find_outer_joins(sql).items.values()) == ["(FROM a LEFT JOIN b ON $2)"]


def test_a_column_or_string_is_no_asof_join():
    assert find_right_asof_join("FROM a JOIN b ON b.asof RIGHT JOIN c ON x = 'ASOF FULL JOIN'") is None


def test_an_asof_join_in_the_argument_of_query_is_located_at_that_string():
    side = find_right_asof_join("FROM query('FROM a ASOF FULL JOIN b USING (t)')")
    assert (side.text, side.start) == ("FULL", 11)
