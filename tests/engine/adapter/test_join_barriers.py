"""An outer join keeps its row count when statistics show that one side is empty."""

from __future__ import annotations

import duckdb
import pytest

from duckraft.engine.adapter.join_barriers import with_barriers
from duckraft.engine.errors import Error

BIG = 9 * 10**18
JOIN = "a LEFT JOIN b ON a.k = b.k AND b.n > 100"
A = f"SELECT range % 2 AS k, range AS v, {BIG} AS big FROM range(12)"
B = "SELECT range AS k, range AS n FROM range(2)"


def fill(session):
    session.execute(f"CREATE TABLE a SHARD BY HASH (k) AS {A}")
    session.execute(f"CREATE TABLE b SHARD BY HASH (k) AS {B}")
    session.execute(f"CREATE TABLE r REFERENCE AS {B}")
    session.execute("CREATE VIEW joined AS SELECT big, n FROM a LEFT JOIN r ON a.k = r.k AND n > 100")
    session.execute("CREATE MACRO above(x) AS TABLE SELECT big, n FROM a LEFT JOIN r ON a.k = r.k AND n > x")
    session.execute("CREATE MACRO total(x) AS sum(x)")


@pytest.fixture
def database(database_with):
    return database_with(fill)


@pytest.fixture
def plain():
    with duckdb.connect() as connection:
        yield connection.execute(f"CREATE TABLE a AS {A}; CREATE TABLE b AS {B}")


def test_duckdb_still_needs_the_barrier_and_does_not_execute_it(plain):
    sql = f"FROM {JOIN} LIMIT 1"
    assert len(plain.execute(sql).fetchall()) == 12
    assert len(plain.execute(with_barriers(sql)).fetchall()) == 1
    assert "ANTI" not in plain.execute(with_barriers(f"EXPLAIN {sql}")).fetchall()[0][1]


def test_a_join_whose_row_count_cannot_matter_gets_no_barrier():
    sql = f"SELECT v, count(n) FROM {JOIN} WHERE v IN (1, 2) GROUP BY v"
    assert with_barriers(sql) is sql


@pytest.mark.sql
@pytest.mark.parametrize(
    ("source", "count"),
    [
        (JOIN, 12),
        (f"{JOIN} WHERE a.k = 1", 6),
        ("a LEFT JOIN r ON v = r.k AND n > 100", 12),
        ("a LEFT JOIN r ON v + r.k = 1 AND n > 100", 12),
        ("(FROM r WHERE n > 100) RIGHT JOIN a USING (k)", 12),
        ("a NATURAL FULL JOIN (FROM r WHERE n > 100)", 12),
        ("a ASOF LEFT JOIN (FROM r WHERE n > 100) USING (k)", 12),
        ("joined", 12),
        ("query('SELECT big, n FROM a LEFT JOIN r ON a.k = r.k AND n > 100')", 12),
        ("above(100)", 12),
    ],
)
def test_limits_and_sums_above_an_empty_side_are_right(session, source, count):
    for _ in range(3):  # Later runs use cached plans.
        assert session.execute(f"SELECT big, n FROM {source} LIMIT 2").fetchall() == [(BIG, None)] * 2
    for call, value in (("sum", BIG * count), ("total", BIG * count), ("avg", BIG)):
        assert session.execute(f"SELECT {call}(big), max(n) FROM {source}").fetchall() == [(value, None)]


@pytest.mark.sql
def test_a_write_reads_the_right_rows(session):
    source = "SELECT v, n FROM a LEFT JOIN r ON a.k = r.k AND n > 100 LIMIT 2"
    session.execute(f"CREATE TABLE copied AS {source}")
    assert session.execute(f"INSERT INTO copied {source}").rowcount == 2
    session.execute(f"MERGE INTO copied USING ({source}) s ON false WHEN NOT MATCHED THEN INSERT")
    assert session.execute("SELECT count(*) FROM copied").fetchall() == [(6,)]


@pytest.mark.sql
@pytest.mark.parametrize("item", ["{}", "DISTINCT 1 + {}, 2", "{} named", "named: {}", "* REPLACE ({} AS n)"])
def test_columns_keep_their_names(session, plain, item):
    sql = f"SELECT {item.format(f'(SELECT sum(v) + ? FROM {JOIN})')} FROM b"
    names = [column.name for column in session.execute(sql, [1]).columns]
    assert names == [column[0] for column in plain.execute(sql, [1]).description]


@pytest.mark.sql
@pytest.mark.parametrize(("rest", "word"), [("WHERE 'é' = missing", "missing"), ("AND WHERE true", "WHERE")])
def test_an_error_refers_to_the_original_text(session, rest, word):
    sql = f"SELECT sum(v) FROM {JOIN} {rest}"
    with pytest.raises(Error, match=word) as raised:
        session.execute(sql)
    assert raised.value.position == sql.index(word) + 1


@pytest.mark.sql
def test_listed_definitions_are_valid_and_have_no_barrier(session):
    session.execute("CREATE VIEW constant AS FROM range(2) x LEFT JOIN range(1) y USING (range)")
    texts = session.execute(
        "SELECT sql FROM duckdb_views() WHERE NOT internal"
        " UNION ALL SELECT macro_definition FROM duckdb_functions() WHERE function_name = 'above'"
    ).fetchall()
    assert [(text.count("JOIN"), len(duckdb.extract_statements(text))) for (text,) in texts] == [(1, 1)] * 3
