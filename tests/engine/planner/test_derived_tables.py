"""A filter around a subquery or CTE prunes its table, but only where that cannot change the result."""

import duckdb
import pytest

pytestmark = [pytest.mark.sql, pytest.mark.usefixtures("rows_stay_pending")]

TABLES = ("CREATE TABLE t (k INT, id INT, v INT, PRIMARY KEY (k, id))", "CREATE TABLE r (n INT PRIMARY KEY)")
SETUP = (
    "CREATE MACRO share(x) AS x / sum(x) OVER ()",
    "INSERT INTO t SELECT range % 8, range, range % 3 FROM range(40)",
    "INSERT INTO r SELECT range FROM range(10)",
    "INSERT INTO t VALUES (5, 5, 2), (6, 41, 1), (1, 42, 5) ON CONFLICT DO UPDATE SET v = excluded.v + 1",
)
PRUNED = [
    "SELECT * FROM (SELECT * FROM t WHERE v > 0) AS d WHERE k = 5",
    "SELECT * FROM (SELECT x.* FROM t AS x) AS d WHERE d.k IN (5) AND v = 3",
    "SELECT * FROM (SELECT k AS v, v AS k FROM t) AS d WHERE v = 5",
    "SELECT * FROM (SELECT a AS b FROM (SELECT DISTINCT k AS a FROM t ORDER BY 1) AS e) AS d WHERE b = 5",
    "SELECT * FROM (SELECT k, sum(v) AS s FROM t GROUP BY 1 HAVING count(*) > 1) AS d WHERE k = 5",
    "SELECT * FROM (SELECT k, n FROM r LEFT JOIN t ON k = n) AS d WHERE k = 5",
    "SELECT * FROM r LEFT JOIN (FROM t) AS d ON d.k = r.n WHERE d.k = 5",
    "WITH a AS (FROM t), b AS (SELECT k, v FROM a) SELECT * FROM b AS d WHERE d.k = 5",
]
UNPRUNED = [
    "SELECT * FROM (SELECT k AS v, v AS k FROM t) AS d WHERE k = 1",
    "SELECT * FROM (SELECT k, v FROM t) AS d (v, k) WHERE k = 1",
    "SELECT * FROM (SELECT k + 1 AS k FROM t) AS d WHERE k = 5",
    "SELECT * FROM (SELECT * REPLACE (v AS k) FROM t) AS d WHERE k = 1",
    "SELECT * FROM (SELECT * RENAME (v AS k, k AS v) FROM t) AS d WHERE k = 1",
    "SELECT * FROM (SELECT v AS k, * FROM t) AS d WHERE k = 1",
    "SELECT * FROM (SELECT COLUMNS('v') AS k, k FROM t) AS d WHERE k = 1",
    "SELECT * FROM (SELECT v, v, k AS v_1 FROM t) AS d WHERE v_1 = 1",
    "SELECT * FROM (SELECT * FROM t ORDER BY id LIMIT 10) AS d WHERE k = 5",
    "SELECT * FROM ((SELECT * FROM t) ORDER BY id LIMIT 10) AS d WHERE k = 5",
    "SELECT * FROM (SELECT k, count(*) OVER () AS n FROM t) AS d WHERE k = 5",
    "SELECT * FROM (SELECT k FROM t QUALIFY row_number() OVER (ORDER BY id) < 10) AS d WHERE k = 5",
    "SELECT * FROM (SELECT DISTINCT ON (v) k, v FROM t ORDER BY v, id) AS d WHERE k = 1",
    "SELECT * FROM (SELECT k FROM t UNION ALL SELECT v FROM t) AS d WHERE k = 1",
    "SELECT * FROM (SELECT k, n FROM r LEFT JOIN t ON k = n) AS d WHERE k IS NULL",
    "SELECT * FROM (SELECT k, n FROM r ASOF JOIN t ON n >= id) AS d WHERE k = 5",
    "SELECT n, d.k FROM r ASOF JOIN (FROM t) AS d ON n >= d.id WHERE d.k = 5",
    "SELECT * FROM (FROM t) AS d WHERE k = 5 OR v = 1",
    "SELECT n FROM (SELECT n AS k, n FROM r) AS o WHERE EXISTS (FROM (SELECT id FROM t) AS d WHERE k = 5 AND id = 6)",
    "WITH a AS (FROM t) SELECT k, (SELECT count(*) FROM a) FROM a WHERE k = 5",
    "SELECT * FROM (SELECT (v), k AS v FROM t) AS d WHERE v = 1",
    "SELECT * FROM (SELECT * LIKE 'v', k AS v FROM t) AS d WHERE v = 1",
    "SELECT * FROM (SELECT unlist({'k': v}) AS s, k FROM t) AS d WHERE k = 1",
    'SELECT * FROM (SELECT v + 1, k AS "(v + 1)" FROM t) AS d WHERE "(v + 1)" = 1',
    "SELECT * FROM (SELECT k, share(v) AS s FROM t) AS d WHERE k = 5",
    "FROM (SELECT n AS k FROM r) AS o WHERE EXISTS (FROM (FROM r SEMI JOIN t ON n = id) AS d WHERE k = 5 AND n = 0)",
    "WITH a (v, id, k) AS (FROM t) SELECT * FROM a WHERE k = 1",
]


@pytest.fixture(scope="module")
def plain():
    with duckdb.connect() as connection:
        connection.execute(";".join((*TABLES, *SETUP)))
        yield connection


@pytest.mark.parametrize("queries", [PRUNED, UNPRUNED], ids=["pruned", "unpruned"])
def test_results_are_duckdbs(session, plain, queries):
    for sql in (f"{TABLES[0]} SHARD BY HASH (k)", f"{TABLES[1]} REFERENCE", *SETUP):
        session.execute(sql)
    for sql in queries:
        found, expected = (sorted(map(repr, one.execute(sql).fetchall())) for one in (session, plain))
        assert found == expected != [], sql
        is_routed = session.execute(f"EXPLAIN {sql}").fetchall()[0][0].startswith("Route")
        assert is_routed == (queries is PRUNED), sql
