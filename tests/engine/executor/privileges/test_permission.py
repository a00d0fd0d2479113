"""A statement is checked once for all its values, but never for a string that names something."""

from unittest.mock import patch

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.executor.privileges import kinds
from duckraft.engine.gateway.services.sessions import Client
from tests.engine.access.conftest import made
from tests.engine.gateway.support import error_of


@pytest.fixture
def database():
    with made() as database:
        yield database


@pytest.fixture
def ada(database):
    return database.session(Client("ada", "postgres", "203.0.113.9:1"))


@pytest.fixture
def bob(database, ada):
    bob = database.session(Client("bob", "postgres", "203.0.113.9:1"))
    ada.execute("GRANT DEFINE ON SYSTEM TO bob")
    bob.execute("CREATE SEQUENCE own")
    bob.execute("CREATE TABLE log (word VARCHAR, day DATE)")
    return bob


def test_inserted_strings_need_no_new_check(bob):
    insert = "INSERT INTO log VALUES ('{0}', '2026-01-0{0}'::DATE)"
    for number in (1, 2):
        bob.execute(insert.format(number))
    with patch.object(duck, "execute", side_effect=AssertionError):
        bob.execute(insert.format(3))
    assert bob.execute("SELECT max(word) FROM log").fetchall() == [("3",)]


def test_a_merge_is_checked_once_until_a_privilege_is_revoked(ada, bob):
    ada.execute("CREATE TABLE stock (id INT PRIMARY KEY, count INT)")
    ada.execute("GRANT SELECT, INSERT ON stock TO bob")
    merge = (
        "MERGE INTO stock USING (SELECT {} AS id) s USING (id) WHEN NOT MATCHED THEN INSERT VALUES (s.id, 0)"
    )
    bob.execute(merge.format(1))
    with patch.object(kinds, "check_statement", side_effect=AssertionError):
        assert bob.execute(merge.format(2)).rowcount == 1
    ada.execute("REVOKE INSERT ON stock FROM bob")
    assert error_of(bob, merge.format(3)).sqlstate == "42501"


@pytest.mark.parametrize(
    "sql",
    [
        "MERGE INTO log USING (SELECT 1) ON false WHEN NOT MATCHED THEN INSERT VALUES (nextval('{}'), NULL)",
        "INSERT INTO log VALUES (nextval('{}'), NULL)",
        "INSERT INTO log VALUES ('a', NULL), (nextval('{}'), NULL)",
        "INSERT INTO log VALUES ('{}'.nextval(), NULL)",
        "SELECT 1 = '{}'.nextval()",
        "SELECT 1 = '{}' /* between */ .nextval()",
    ],
)
def test_a_string_that_names_a_sequence_is_checked(bob, sql):
    bob.execute(sql.format("own")).fetchall()
    assert error_of(bob, sql.format("numbers")).sqlstate == "42501"
