"""A tenant's query of a view is routed, and returns what DuckDB does."""

import duckdb
import pytest

from duckraft.engine.database import Database
from tests.engine.row_security.support import AS_TENANT, SETUP, error_of, run

TABLE = "CREATE TABLE t (tenant INT, id INT, v INT, PRIMARY KEY (tenant, id))"
OBJECTS = (
    "INSERT INTO t SELECT range % 8, range, range % 5 FROM range(80)",
    "CREATE SCHEMA app",
    "CREATE VIEW big AS SELECT * FROM t WHERE v > 1",
    "CREATE VIEW app.sums AS SELECT tenant AS who, sum(v) AS total FROM big GROUP BY tenant",
    "CREATE VIEW swapped (id, tenant) AS SELECT tenant, id FROM t",
    "CREATE VIEW app.twice AS SELECT tenant, v, v FROM t",
    "CREATE VIEW ranked AS SELECT *, rank() OVER (ORDER BY id) AS place FROM t",
    "CREATE VIEW first AS FROM t ORDER BY id LIMIT 12",
    "CREATE MACRO app.abs(x) AS -x",
    "CREATE VIEW app.negated AS SELECT tenant, app.abs(v) AS v FROM t",
)
ROUTED = (
    "SELECT count(*), sum(v) FROM big WHERE tenant = {}",
    "FROM app.sums WHERE who = {}",
    "SELECT b.id FROM main.big AS b WHERE b.tenant = {} ORDER BY 1 DESC LIMIT 2",
    "WITH t AS (SELECT 0 AS tenant) SELECT id FROM big WHERE tenant = {}",
    "FROM app.twice WHERE tenant = {}",
)
OTHERS = (
    "SELECT count(*) FROM big WHERE v = {}",
    "SELECT big.id, t.id FROM big JOIN t USING (tenant, v) WHERE big.tenant = {}",
    "FROM swapped WHERE tenant = {}",
    "FROM ranked WHERE tenant = {}",
    "FROM first WHERE tenant = {}",
    "FROM app.negated WHERE tenant = {}",
    "SELECT main.big.id FROM main.big WHERE tenant = {}",
    "SELECT (SELECT count(*) FROM big WHERE tenant = {0}) - {0} AS n, (FROM app.sums SELECT max(total))",
    "SELECT x FROM big AS b (id, x) WHERE id = {}",
    "WITH big AS (SELECT 1 AS tenant) FROM big WHERE tenant = {}",
)


def create(session):
    run(session, f"{TABLE} SHARD BY HASH (tenant)", *OBJECTS)


def is_routed(session, sql):
    return session.execute(f"EXPLAIN {sql}").fetchall()[0][0].startswith("Route")


@pytest.mark.sql
def test_results_and_their_names_are_as_in_duckdb(session):
    create(session)
    with duckdb.connect() as reference:
        reference.execute(";".join((TABLE, *OBJECTS)))
        for tenant in range(4):  # The later runs have a cached plan, and all have pending rows.
            for database in (session, reference):
                database.execute(f"UPDATE t SET v = 9 WHERE tenant = {tenant} AND id = {tenant}")
            for query in (*ROUTED, *OTHERS):
                for sql, parameters in ((query.format(tenant), None), (query.format("$1"), [tenant])):
                    result, expected = session.execute(sql, parameters), reference.execute(sql, parameters)
                    assert [one.name for one in result.columns] == [one[0] for one in expected.description]
                    assert sorted(result.fetchall()) == sorted(expected.fetchall()), sql
    assert [query for query in ROUTED if not is_routed(session, query.format(3))] == []


@pytest.mark.sql
def test_a_repeated_query_follows_a_replaced_view(session):
    create(session)
    for least in (1, 3):
        run(session, f"CREATE OR REPLACE VIEW big AS FROM t WHERE v > {least}")
        for _ in range(4):
            assert run(session, "SELECT min(v) FROM big WHERE tenant = 1") == [(least + 1,)]


@pytest.mark.sql
def test_a_temporary_object_is_not_mistaken_for_the_view_or_its_table(session):
    create(session)
    query = "SELECT count(*) FROM big WHERE tenant = 1"
    assert run(session, query, query, query) == [(6,)]
    assert run(session, "CREATE TEMP TABLE t AS SELECT 1 AS tenant, 9 AS v", query) == [(6,)]
    assert run(session, "CREATE TEMP VIEW big AS SELECT 1 AS tenant", query) == [(1,)]


@pytest.mark.sql
def test_an_error_has_its_position_in_the_text_of_the_user(session):
    create(session)
    sql = "SELECT id FROM big WHERE tenant = 1 AND missing"
    error = error_of(session, sql)
    assert (error.sqlstate, error.position) == ("42703", sql.index("missing") + 1)


@pytest.mark.sql
def test_a_view_reads_with_the_privileges_of_its_owner_and_the_values_of_the_session(session):
    view = "SELECT tenant, id, current_user AS who, current_setting('app.tenant') AS own FROM t"
    run(
        session,
        "SET dialect = 'postgresql'",
        *SETUP,
        f"CREATE VIEW w AS {view}",
        "CREATE VIEW hidden AS FROM t",
        "GRANT SELECT ON w TO app",
    )
    run(session, "REVOKE ALL ON t FROM app", *AS_TENANT)
    for own in "1234":
        assert run(session, f"SET app.tenant = {own}", "FROM w WHERE tenant = 2") == [(2, 3, "app", own)]
    assert error_of(session, "FROM hidden WHERE tenant = 2").sqlstate == "42501"


@pytest.mark.sql
def test_a_readers_setting_does_not_change_the_operators_of_a_view(session):
    create(session)
    run(session, "CREATE VIEW halves AS SELECT tenant, id, id / 2 AS half FROM t")
    for value in ("false", "true", "false", "true"):
        session.execute(f"SET integer_division = {value}")
        for _ in range(3):
            assert run(session, "SELECT half FROM halves WHERE tenant = 1 AND id = 1") == [(0.5,)]


@pytest.mark.sql
@pytest.mark.parametrize("column", ["memory.main.t.id", "memory.t.id", '"MEMORY" . t.id'])
def test_a_column_may_be_qualified_with_the_database(session, column):
    create(session)
    run(session, f"CREATE VIEW qualified AS SELECT tenant, {column} FROM t")
    for sql in (f"SELECT min({column}) FROM t", "SELECT min(id) FROM qualified") * 3:
        assert run(session, f"{sql} WHERE tenant = 1") == [(1,)]


def test_a_table_or_a_string_may_have_the_name_of_the_database():
    with Database.open(shards=2, threads=1) as database, database.session() as session:
        run(session, "CREATE TABLE memory (k INT, name TEXT) SHARD BY HASH (k)")
        assert is_routed(session, "SELECT memory.k FROM memory WHERE k = 1 AND name = 'memory.main.used'")


def test_a_repeated_query_has_a_cached_plan():
    with Database.open(shards=2, threads=1) as database, database.session() as session:
        create(session)
        handle = session.prepare("SELECT sum(v) FROM big WHERE tenant = $1")
        for tenant in range(4):
            assert session.run(handle, [tenant]).fetchall() == [(18,)]
        assert handle.plan is not None
        assert handle.plan.start is not None
