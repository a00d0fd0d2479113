"""DDL means the same however its names and keywords are spelled."""

import pytest

from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


def run(session, script):
    for sql in script.split(";"):
        session.execute(sql)


@pytest.mark.parametrize(
    ("setup", "drop"),
    [
        ("CREATE SCHEMA cascade; CREATE TABLE cascade.t (a INT)", "DROP SCHEMA cascade"),
        (
            "CREATE SEQUENCE cascade; CREATE TABLE t (a INT DEFAULT nextval('cascade'))",
            "DROP SEQUENCE cascade",
        ),
        (
            "CREATE TABLE cascade (id INT PRIMARY KEY); CREATE TABLE t (a INT REFERENCES cascade)",
            "DROP TABLE main.cascade",
        ),
        (
            "CREATE TABLE p (id INT PRIMARY KEY, cascade INT UNIQUE); CREATE TABLE t (a INT REFERENCES p (cascade))",
            "ALTER TABLE p DROP cascade",
        ),
    ],
)
def test_dropping_an_object_named_cascade_does_not_cascade(session, setup, drop):
    run(session, setup)
    assert error_of(session, drop).sqlstate == "2BP01"
    session.execute(f"{drop} CASCADE")


@pytest.mark.parametrize("name", ["if", "exists"])
def test_a_table_may_be_called_like_a_condition(session, name):
    run(session, f"CREATE TABLE {name} (a INT); CREATE TABLE t (a INT); DROP TABLE {name}")
    assert rows(session, "SELECT table_name FROM information_schema.tables") == [("t",)]


@pytest.mark.parametrize("name", ["if", "exists"])
def test_the_key_of_a_column_called_like_a_condition_is_enforced(session, name):
    run(session, f"CREATE TABLE t (id INT PRIMARY KEY); ALTER TABLE t ADD {name} DOUBLE UNIQUE")
    session.execute("INSERT INTO t VALUES (1, 1.1), (2, 1.2)")
    assert error_of(session, f"ALTER TABLE t ALTER {name} TYPE INT").sqlstate == "23505"
    run(session, f"ALTER TABLE t DROP {name}; INSERT INTO t VALUES (3)")
    assert rows(session, "FROM t ORDER BY id") == [(1,), (2,), (3,)]


def test_a_new_name_may_be_a_string(session):
    run(session, "CREATE TABLE t (id INT PRIMARY KEY, a INT UNIQUE); INSERT INTO t VALUES (1, 1)")
    run(session, "ALTER TABLE t RENAME a TO $$b$$; ALTER TABLE t RENAME TO 'u'")
    assert error_of(session, "INSERT INTO u (id, b) VALUES (2, 1)").sqlstate == "23505"


def test_a_drop_with_the_wrong_condition_drops_nothing(session):
    session.execute("CREATE TABLE t AS SELECT 1 AS a")
    assert error_of(session, "DROP TABLE IF NOT EXISTS t").sqlstate == "42601"
    assert rows(session, "FROM t") == [(1,)]
