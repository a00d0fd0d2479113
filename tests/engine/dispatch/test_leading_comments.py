"""A comment before a statement, as dbt and tracing libraries write one, does not change its meaning."""

import pytest

from tests.engine.gateway.support import rows

pytestmark = pytest.mark.sql

COMMENT = f"/* {'x' * 300} */"


def run(session, script):
    for sql in script.split(";"):
        session.execute(f"{COMMENT} {sql}").close()


def test_ddl_and_maintenance_find_their_target(session):
    run(session, "CREATE TABLE t (id INT PRIMARY KEY, a INT); CREATE UNIQUE INDEX i ON t (a)")
    run(session, "OPTIMIZE TABLE t; DROP INDEX i; INSERT INTO t VALUES (1, 1), (2, 1)")
    assert rows(session, "SELECT count(*) FROM t") == [(2,)]


def test_an_admin_command_is_recognized(session):
    assert rows(session, f"{COMMENT} SHOW HELP") == rows(session, "SHOW HELP")


def test_execute_follows_the_search_path(session):
    run(session, "CREATE SCHEMA s; CREATE TABLE t AS SELECT 1 AS a; CREATE TABLE s.t AS SELECT 2 AS a")
    run(session, "PREPARE q AS FROM t; USE s")
    assert rows(session, f"{COMMENT} EXECUTE q") == [(2,)]


def test_prepare_takes_types_in_the_postgresql_dialect(session):
    run(session, "SET dialect = 'postgresql'; PREPARE\nq (int) AS SELECT $1 + 1")
    assert rows(session, "EXECUTE q('1')") == [(2,)]
