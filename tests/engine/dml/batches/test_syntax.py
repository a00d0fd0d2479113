"""The statements that ORMs generate are change batches, and mean what they mean in DuckDB."""

import pytest

from duckraft.engine.errors import ProgrammingError

from .forms import KINDS, write

pytestmark = pytest.mark.sql

UPSERT = "INSERT INTO t VALUES (1, 1, -1, 'a'), (2, 2, -1, 'b') ON CONFLICT"


@pytest.mark.parametrize(
    ("sql", "ids"),
    [
        ("UPDATE t SET amount = -1 WHERE (tenant = 1 AND id IN (1, 2, 6))", [1, 6]),
        ("UPDATE t SET amount = -1 WHERE ((tenant, id) IN ((1, 1), (2, 2))) AND id > 1", [2]),
        ('UPDATE main.t SET amount = -1 WHERE main.t.tenant = 1 AND "main"."t"."id" IN (1, 6)', [1, 6]),
        ("UPDATE t SET amount = -1 WHERE tenant = 1 AND (id = 1 OR 6 = id OR id = 1 OR id = NULL)", [1, 6]),
        ("UPDATE t SET amount = -1 WHERE (tenant = 1 AND id = 1) OR id = 7::int AND t.tenant = 2", [1, 7]),
        ("UPDATE t SET amount = -1 WHERE tenant = 1 AND id IN (1, 6) RETURNING t.*", [1, 6]),
        (f"{UPSERT} ON CONSTRAINT t_pkey DO UPDATE SET amount = -abs(excluded.amount)", [1, 2]),
    ],
)
def test_a_generated_form_is_a_batch(session, configuration, sql, ids):
    KINDS["plain"].create(session)
    write(session, "values", range(10))
    for _ in range(2):  # DuckDB validates the first statement of a short shape.
        session.execute(sql).fetchall()
    if configuration.value == "embedded":
        assert session.context.execution.is_batch
    assert session.execute("SELECT list(id ORDER BY id) FROM t WHERE amount = -1").fetchall() == [(ids,)]


@pytest.mark.parametrize(
    ("condition", "count"),
    [
        ("tenant = 1 AND id = 1 OR id = 2", 2),
        ("tenant = 1 AND (id = 1 OR id = id)", 2),
        ("tenant = 1 AND (id = 1 OR id = 6 AND id = 1)", 1),
        ("tenant = 1 AND (id = 1 OR id = 6 AND note = '')", 1),
        ("tenant = 1 AND (id = 1 OR id = 5.6)", 1),
        ("tenant = 1 AND (id = '1' OR id = 5.6)", 1),
        ("(tenant = 1 AND id NOT IN (1, 2))", 1),
    ],
)
def test_a_condition_that_resembles_a_list_of_keys_keeps_its_meaning(session, condition, count):
    KINDS["plain"].create(session)
    write(session, "values", range(10))
    for _ in range(2):
        assert session.execute(f"UPDATE t SET amount = 0 WHERE {condition}").rowcount == count


def test_an_operator_in_parentheses_is_not_taken_for_part_of_a_key(session):
    session.execute("CREATE TABLE t (id INT, flag BOOLEAN, PRIMARY KEY (id, flag)) SHARD BY HASH (id)")
    session.execute("INSERT INTO t VALUES (1, true), (1, false)")
    assert session.execute("DELETE FROM t WHERE id IN (1, 2) AND (flag = true OR true)").rowcount == 2


@pytest.mark.parametrize(
    ("columns", "before", "sql", "after"),
    [
        (
            "a INT PRIMARY KEY, v INT DEFAULT 7, w INT",
            "(1, 1, 1)",
            "INSERT OR REPLACE INTO t BY NAME SELECT unnest([1, 2, 3, 4, 5]) AS a, 9 AS w",
            [(1, 1, 9), *((a, 7, 9) for a in range(2, 6))],
        ),
        (
            "a INT PRIMARY KEY, v BLOB",
            "(1, '')",
            "UPDATE t SET v = x FROM (VALUES (1, 'p'::BLOB), (2, 'q')) AS s(i, x) WHERE a = i",
            [(1, b"p")],
        ),
        (
            "a INT PRIMARY KEY, v BLOB",
            "(1, '')",
            "UPDATE t SET v = x[1] FROM (VALUES (1, ['p'::BLOB]), (2, [])) AS s(i, x) WHERE a = i",
            [(1, b"p")],
        ),
        (
            'a TEXT, b INT, "user" TEXT, PRIMARY KEY (a, b)',
            "('x', 1, 'x')",
            'DELETE FROM t WHERE a = "user" AND b IN (1, 2)',
            [],
        ),
        (
            "a INT, b INT, k0 INT, PRIMARY KEY (a, b)",
            "(1, 2, 1), (2, 2, 5)",
            "DELETE FROM t WHERE a = k0 AND b IN (2, 3)",
            [(2, 2, 5)],
        ),
        ("a INT, b INT, UNIQUE (a, b)", "(1, NULL)", "DELETE FROM t WHERE (a, b) IN ((1, NULL), (1, 2))", []),
    ],
    ids=["replace by name", "blob", "nested blob", "column named user", "column named k0", "null in a row"],
)
def test_a_write_leaves_the_rows_that_duckdb_leaves(session, columns, before, sql, after):
    session.execute(f"CREATE TABLE t ({columns}) SHARD BY HASH (a)")
    session.execute(f"INSERT INTO t VALUES {before}")
    for _ in range(2):
        session.execute(sql)
        assert session.execute("FROM t ORDER BY a").fetchall() == after


def test_returning_cannot_refer_to_its_own_columns(session):
    session.execute("CREATE TABLE t (a INT PRIMARY KEY)")
    with pytest.raises(ProgrammingError, match="next"):
        session.execute("DELETE FROM t WHERE a IN (1, 2) RETURNING a + 1 AS next, next + 1 AS later")
