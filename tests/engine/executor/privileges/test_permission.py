"""A statement is checked once for all its values, but never for a string that names something."""

from unittest.mock import patch

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.gateway.services.sessions import Client
from tests.engine.access.conftest import made
from tests.engine.gateway.support import error_of


@pytest.fixture
def bob():
    with made() as database:
        ada, bob = (database.session(Client(user, "postgres", "203.0.113.9:1")) for user in ("ada", "bob"))
        ada.execute("GRANT DEFINE ON SYSTEM TO bob")
        bob.execute("CREATE SEQUENCE own")
        bob.execute("CREATE TABLE log (word VARCHAR, day DATE)")
        yield bob


def test_inserted_strings_need_no_new_check(bob):
    insert = "INSERT INTO log VALUES ('{0}', '2026-01-0{0}'::DATE)"
    for number in (1, 2):
        bob.execute(insert.format(number))
    with patch.object(duck, "execute", side_effect=AssertionError):
        bob.execute(insert.format(3))
    assert bob.execute("SELECT max(word) FROM log").fetchall() == [("3",)]


@pytest.mark.parametrize(
    "sql",
    [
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
