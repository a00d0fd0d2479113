"""Policies hold on every path.

`tests/comparisons/row_security` compares them with PostgreSQL's and searches for leaks.
"""

from __future__ import annotations

import json

import pytest

from duckraft.engine.gateway.results.query_start import AlwaysArrow
from duckraft.engine.planner import planner
from duckraft.engine.row_security.rewriter import Rewriter

from .support import AS_TENANT, SETUP, error_of, run

pytestmark = pytest.mark.sql


def test_each_way_of_naming_a_table_shows_only_the_tenants_rows(session):
    run(
        session,
        *SETUP,
        "CREATE VIEW v (a, id) WITH (security_invoker) AS FROM t",
        "GRANT SELECT ON v TO app",
        "CREATE MACRO above(n) AS TABLE FROM t WHERE id > n",
        *AS_TENANT,
        "PREPARE p AS SELECT id FROM t WHERE id > $1",
    )
    for sql in (
        "SELECT id FROM t WHERE body::INTEGER > 0 -- comment",
        "FROM x: t SELECT x.id",
        "SELECT main.t.id FROM main.t, range(1);",
        "SELECT b FROM t AS x(a, b)",
        "SELECT id FROM (TABLE t)",
        "SELECT id FROM v",
        "SELECT id FROM above(0)",
        "SELECT id FROM t FOR UPDATE",
        "EXECUTE p(0)",
    ):
        assert run(session, sql) == [(1,), (2,)], sql
    assert run(session, "SELECT max FROM (SUMMARIZE t) WHERE column_name = 'id'") == [("2",)]
    assert run(session, "CREATE TEMP VIEW mine AS SELECT id FROM t", "FROM mine") == [(1,), (2,)]
    assert run(session, "SET app.tenant = 2", "EXECUTE p(0)") == [(3,)]


def test_parameters_and_column_names_are_those_of_the_users_text(session):
    run(session, *SETUP)
    names = session.execute(counted := "SELECT (SELECT count(*) FROM t)").columns
    run(session, *AS_TENANT)
    assert session.execute(counted).columns == names
    for mark, parameters in (("?", ["20"]), ("$1", [20]), ("$body", {"body": 20})):
        assert session.execute(f"SELECT id FROM t WHERE body = {mark}", parameters).fetchall() == [(2,)]
    assert error_of(session, "SELECT id FROM t", [2]).sqlstate == "08P01"


def test_statements_that_cannot_honor_a_policy_are_rejected(session):
    run(session, *SETUP, "CREATE MACRO body_of(k) AS (SELECT body FROM t WHERE id = k)", "SET ROLE app")
    assert error_of(session, "FROM t").sqlstate == "42704"
    run(session, *AS_TENANT)
    assert error_of(session, "SELECT stats(body) FROM t").sqlstate == "0A000"
    assert error_of(session, "SELECT body_of(i) FROM range(4) AS r(i)").sqlstate == "0A000"
    run(session, "SET row_security = off")
    assert error_of(session, "FROM t").sqlstate == "42501"


def test_a_name_that_the_rewrite_misses_is_refused(session, monkeypatch):
    run(session, *SETUP, *AS_TENANT)
    monkeypatch.setattr(Rewriter, "_relation", lambda *_: None)
    assert error_of(session, "FROM (FROM t)").sqlstate == "0A000"


def test_a_policy_that_reads_its_own_table_is_recursive(session):
    run(session, *SETUP, "CREATE POLICY loop ON t USING (id IN (SELECT id FROM t))", *AS_TENANT)
    assert error_of(session, "FROM t").sqlstate == "42P17"


def test_a_cte_cannot_stand_in_for_a_table_in_a_policys_macro(session):
    run(
        session,
        *SETUP,
        "CREATE TABLE allowed AS SELECT 1 AS n",
        "GRANT SELECT ON allowed TO app",
        "CREATE MACRO is_allowed(k) AS k IN (SELECT n FROM allowed)",
        "ALTER POLICY own ON t USING (is_allowed(tenant))",
        *AS_TENANT,
    )
    assert run(session, "SELECT id FROM t") == [(1,), (2,)]
    assert error_of(session, "WITH allowed AS (SELECT 2 AS n) FROM t").sqlstate == "0A000"


def test_new_rows_are_checked_with_defaults_generated_columns_and_collations(session):
    run(
        session,
        "CREATE TABLE u (id INTEGER PRIMARY KEY, name TEXT COLLATE NOCASE DEFAULT 'root', twice AS (id * 2))",
        "CREATE ROLE app",
        "GRANT ALL ON u TO app",
        "CREATE POLICY small ON u USING (twice < 10)",
        "CREATE POLICY humble ON u AS RESTRICTIVE USING (name <> 'root')",
        "ALTER TABLE u ENABLE ROW LEVEL SECURITY",
        "SET ROLE app",
        "INSERT INTO u VALUES (1, 'a')",
    )
    for sql in ("INSERT INTO u (id) VALUES (2)", "INSERT INTO u VALUES (2, 'b'), (3, 'ROOT')"):
        assert 'policy "humble"' in error_of(session, sql).message
    assert error_of(session, "UPDATE u SET id = 5").sqlstate == "42501"
    assert run(session, "RESET ROLE", "FROM u") == [(1, "a", 2)]


def test_foreign_keys_and_a_superusers_triggers_are_exempt(session):
    run(
        session,
        *SETUP,
        "CREATE TABLE c (tenant INTEGER, id INTEGER, FOREIGN KEY (tenant, id) REFERENCES t ON DELETE CASCADE)",
        "CREATE TRIGGER noted AFTER INSERT ON t FOR EACH STATEMENT INSERT INTO c VALUES (1, 1), (2, 3)",
        "ALTER TABLE c ENABLE ROW LEVEL SECURITY",
        *AS_TENANT,
        "INSERT INTO t SELECT 1, 9, ''",
    )
    assert error_of(session, "INSERT INTO t SELECT 2, 9, ''").sqlstate == "42501"
    assert run(session, "DELETE FROM t", "RESET ROLE", "FROM c") == [(2, 3)]


def test_constraint_errors_omit_values(session):
    run(session, *SETUP, "CREATE UNIQUE INDEX by_body ON t (body)", *AS_TENANT)
    error = error_of(session, "UPDATE t SET body = 'secret' WHERE id = 1")
    assert (error.sqlstate, error.detail, "secret" in error.message) == ("23505", None, False)


def test_others_wait_for_an_uncommitted_change_of_policies(session, database):
    run(session, *SETUP, *AS_TENANT, "SET lock_timeout = '20ms'")
    with database.session() as owner:
        run(owner, "BEGIN", "DROP POLICY own ON t", "ALTER TABLE t DISABLE ROW LEVEL SECURITY")
        assert error_of(session, "FROM t").sqlstate == "55P03"
        run(owner, "ROLLBACK")
    assert run(session, "SELECT id FROM t") == [(1,), (2,)]


def test_a_policy_on_the_shard_key_routes_to_one_shard(session):
    assert len(run(session, *SETUP, *AS_TENANT, "EXPLAIN ROUTE SELECT count(*) FROM t")) == 1
    assert "total: 2 rows" in str(run(session, "EXPLAIN ANALYZE FROM t"))


@pytest.mark.parametrize("dialect", ["duckdb", "postgresql"])
@pytest.mark.parametrize(
    ("kind", "value"), [("INTEGER", "{}"), ("UUID", "00000000-0000-0000-0000-00000000000{}")]
)
def test_a_setting_that_is_cast_routes_in_both_dialects(session, dialect, kind, value):
    run(
        session,
        f"CREATE TABLE t (tenant {kind}, id INTEGER) SHARD BY HASH (tenant)",
        f"INSERT INTO t VALUES ('{value.format(1)}', 1), ('{value.format(2)}', 2)",
        f"SET dialect = {dialect}",
        "CREATE ROLE app",
        "GRANT SELECT ON t TO app",
        f"CREATE POLICY own ON t USING (tenant = current_setting('app.tenant')::{kind})",
        "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
        "SET ROLE app",
    )
    for tenant in (1, 2):
        assert run(session, f"SET app.tenant = '{value.format(tenant)}'", "SELECT id FROM t") == [(tenant,)]
    assert len(run(session, "EXPLAIN ROUTE SELECT count(*) FROM t")) == 1


@pytest.mark.internals
@pytest.mark.parametrize(
    "sql", ["SELECT max(id) FROM t", "SELECT max(a.id) FROM t a JOIN t b ON a.id = b.id"]
)
def test_another_tenant_needs_no_new_rewrite_or_plan(session, monkeypatch, sql):
    run(session, *SETUP, *AS_TENANT, sql)
    monkeypatch.setattr(planner, "plan_query", None)
    monkeypatch.setattr(Rewriter, "statement", None)
    assert run(session, "SET app.tenant = 2", sql) == [(3,)]
    assert len(session.context.execution.shards) == 1


@pytest.mark.internals
@pytest.mark.parametrize(
    "sql",
    [
        "SELECT * FROM t WHERE id = ?",
        "UPDATE t SET body = '' WHERE id = ?",
        "INSERT INTO t VALUES (1, ?, '')",
    ],
)
def test_point_statements_keep_the_fast_path(session, sql):
    run(session, *SETUP, *AS_TENANT)
    for key in range(3, 7):
        session.execute(sql, [key]).fetchall()
    assert session.context.execution.is_point


@pytest.mark.internals
def test_a_cached_plan_does_not_outlive_the_role(session):
    run(session, *SETUP)
    read = "SELECT body FROM t WHERE tenant = ? AND id = ?"
    for statements, expected in ((["RESET ROLE"], [("secret",)]), (AS_TENANT, [])):
        run(session, *statements)
        for _ in range(4):
            assert session.execute(read, [2, 3]).fetchall() == expected


def test_aliases_do_not_change_what_a_policy_means(session):
    run(session, *SETUP, "ALTER TABLE t ADD meta STRUCT(tenant INTEGER)")
    run(
        session,
        "ALTER POLICY own ON t USING (meta.tenant = 1 OR current_date > DATE '2999-01-01')",
        *AS_TENANT,
    )
    for sql in (
        "SELECT body FROM t AS meta",
        "DELETE FROM t AS meta RETURNING body",
        "SELECT DATE '3000-01-01' AS \"current_date\" FROM t",
        "FROM (SELECT DATE '3000-01-01' AS \"current_date\"), t",
    ):
        assert run(session, sql) == [], sql


def test_a_correlated_policy_follows_the_tables_alias(session):
    run(session, *SETUP, "CREATE TABLE m AS SELECT 2 AS id", "GRANT SELECT ON m TO app")
    run(session, "ALTER POLICY own ON t USING (EXISTS (FROM m WHERE m.id = t.id))", *AS_TENANT)
    assert run(session, "SELECT id FROM t AS x FOR UPDATE") == run(session, "SELECT id FROM t AS m") == [(2,)]


def test_a_broken_view_does_not_bind_to_the_query_around_it(session):
    run(session, *SETUP, "CREATE TABLE x AS SELECT 1 AS k, 2 AS gone", "GRANT SELECT ON x TO app")
    run(
        session,
        "CREATE TEMP VIEW v AS SELECT gone FROM x WHERE EXISTS (FROM t)",
        "ALTER TABLE x DROP gone",
        *AS_TENANT,
    )
    assert error_of(session, "SELECT (FROM v) FROM (SELECT 5 AS gone)").sqlstate == "42703"


def test_a_materialized_view_is_refreshed_as_its_owner(session):
    run(
        session,
        *SETUP,
        "GRANT DEFINE ON SYSTEM TO app",
        *AS_TENANT,
        "CREATE MATERIALIZED VIEW m AS SELECT id FROM t",
    )
    assert error_of(session, "ALTER TABLE m FORCE ROW LEVEL SECURITY").sqlstate == "0A000"
    assert run(session, "RESET ROLE", "REFRESH MATERIALIZED VIEW m", "FROM m") == [(1,), (2,)]


def test_explain_analyze_counts_rows_that_arrive_as_arrow(session):
    run(session, *SETUP, *AS_TENANT)
    result = session.execute("EXPLAIN ANALYZE (FORMAT json) SELECT id FROM t", arrow=AlwaysArrow(()))
    assert json.loads(result.fetch_arrow_table()[0][0].as_py())["rows"] == 2


def test_a_security_barrier_keeps_the_readers_conditions_from_hidden_rows(session):
    own = "FROM t WHERE md5(md5(tenant::TEXT)) LIKE '%' || md5(md5('1'))"
    run(session, *SETUP[:3], f"CREATE VIEW v WITH (security_barrier, security_invoker = off) AS {own}")
    run(
        session, f"CREATE VIEW computed WITH (security_barrier = true) AS SELECT id, body::INTEGER AS n {own}"
    )
    run(session, "CREATE VIEW above AS FROM v", "GRANT SELECT ON v, computed, above TO app", "SET ROLE app")
    run(session, "SET row_security = off")
    for source in ("v WHERE body::INTEGER = 10", "above WHERE body::INTEGER = 10", "computed WHERE n = 10"):
        assert run(session, f"SELECT id FROM {source}") == [(1,)]
    assert "id = 1 OFFSET 0" in str(run(session, "EXPLAIN FROM v WHERE id = 1"))
    assert "n = 1 OFFSET 0" not in str(run(session, "EXPLAIN FROM computed WHERE n = 1"))
    assert error_of(session, reset := "ALTER VIEW v RESET (security_barrier)").sqlstate == "42501"
    assert "OFFSET 0" not in str(run(session, "RESET ROLE", reset, "SET ROLE app", "EXPLAIN FROM v"))


def test_integer_division_cannot_widen_a_policy(session):
    run(session, *SETUP, *AS_TENANT, "SET integer_division = true")
    assert run(session, "SELECT id / 2 FROM t") == [(0,), (1,)]
    run(
        session,
        "RESET ROLE",
        "RESET integer_division",
        "ALTER POLICY own ON t USING (id / 2 = 1)",
        *AS_TENANT,
    )
    for _ in range(3):
        assert run(session, "SELECT id FROM t WHERE tenant = 2") == []
    session.execute("SET integer_division = true")
    for sql in ("SELECT id FROM t WHERE tenant = 2", "INSERT INTO t VALUES (5, 3, '')", "DELETE FROM t"):
        assert error_of(session, sql).hint == "Run RESET integer_division."
    run(session, "RESET ROLE", "ALTER POLICY own ON t USING (id / 2 = 1)", *AS_TENANT)
    for setting in ("true", "false"):  # The policy now means what it did in its author's session.
        assert run(session, f"SET integer_division = {setting}", "SELECT id FROM t") == [(2,), (3,)]
