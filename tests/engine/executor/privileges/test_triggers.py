"""A trigger has only its owner's privileges, whichever user fires it."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from tests.engine.access.conftest import made, refused
from tests.engine.gateway.support import error_of

ON_MINE = "CREATE TRIGGER g AFTER INSERT ON mine"


@pytest.fixture
def users() -> Iterator[tuple[Session, Session]]:
    """Provide a superuser, and a user who owns the tables `mine` and `loot`."""
    with made() as database:
        ada, bob = (
            database.session(Client(user, "postgres", "203.0.113.9:1", "test")) for user in ("ada", "bob")
        )
        ada.execute("GRANT DEFINE ON SYSTEM TO bob")
        for table in ("mine", "loot"):
            bob.execute(f"CREATE TABLE {table} (word VARCHAR)")
        yield ada, bob


def test_creating_a_trigger_needs_the_privileges_that_its_body_uses(users: tuple[Session, Session]) -> None:
    _, bob = users
    bob.execute("CREATE TEMP TABLE own (word VARCHAR)")
    for sql in (
        "CREATE TRIGGER g AFTER INSERT ON orders DELETE FROM loot",
        "DROP TRIGGER IF EXISTS g ON orders",
        f"{ON_MINE} DELETE FROM orders",
        f"{ON_MINE} INSERT INTO loot SELECT word FROM secret",
        f"{ON_MINE} FOR EACH ROW INSERT INTO loot VALUES (new.word || first_word())",
        f"{ON_MINE} MERGE INTO loot USING secret ON false WHEN NOT MATCHED THEN INSERT VALUES (secret.word)",
        f"{ON_MINE} REFERENCING NEW TABLE AS secret WITH secret AS (FROM secret) INSERT INTO loot SELECT word"
        " FROM secret",
        f"{ON_MINE} REFERENCING NEW TABLE AS secret DELETE FROM secret",
        "CREATE TRIGGER g AFTER INSERT ON own DELETE FROM own",
        "WITH gone AS (DELETE FROM orders RETURNING *) FROM gone",
    ):
        assert refused(bob, sql) == "42501", sql


@pytest.mark.slow
def test_a_temporary_table_gives_no_access_to_the_table_it_shadows(users: tuple[Session, Session]) -> None:
    _, bob = users
    bob.execute("CREATE TEMP TABLE secret (word VARCHAR)")
    bob.execute("INSERT INTO loot SELECT word FROM secret WHERE rowid >= 0")
    bob.execute("CREATE TABLE more AS SELECT word, rowid AS n FROM secret")
    assert bob.execute("SELECT word FROM loot UNION ALL SELECT word FROM more").fetchall() == []
    assert refused(bob, "WITH a AS (UPDATE mine SET word = secret.word FROM secret) SELECT 1") == "0A000"


@pytest.mark.slow
def test_a_body_cannot_read_a_file_denied_to_the_invoker(
    users: tuple[Session, Session], tmp_path: Path
) -> None:
    ada, bob = users
    (tmp_path / "words.csv").write_text("word\nfile\n")
    ada.execute(f"{ON_MINE} INSERT INTO loot FROM read_csv('{tmp_path / 'words.csv'}')")
    assert "READ FILES" in error_of(bob, "INSERT INTO mine VALUES ('a')").message
    assert refused(ada, "INSERT INTO mine VALUES ('a')") == ""


def test_the_invoker_does_not_supply_a_privilege_that_the_owner_lost(
    users: tuple[Session, Session],
) -> None:
    ada, bob = users
    ada.execute("GRANT SELECT ON secret TO bob")
    bob.execute(f"{ON_MINE} REFERENCING NEW TABLE AS n INSERT INTO loot SELECT secret.word FROM secret, n")
    ada.execute("INSERT INTO mine VALUES ('a')")
    ada.execute("REVOKE SELECT ON secret FROM bob")
    assert refused(ada, "INSERT INTO mine VALUES ('b')") == "42501"
    assert bob.execute("FROM mine, loot").fetchall() == [("a", "sesame")]


@pytest.mark.slow
def test_the_invoker_needs_no_privileges_for_the_body_and_cannot_replace_the_trigger(
    users: tuple[Session, Session],
) -> None:
    ada, bob = users
    ada.execute(f"{ON_MINE} FOR EACH ROW INSERT INTO secret VALUES (2, new.word)")
    bob.execute("INSERT INTO mine VALUES ('seen')")
    assert ada.execute("SELECT word FROM secret WHERE id = 2").fetchall() == [("seen",)]
    assert refused(bob, "CREATE OR REPLACE TRIGGER g AFTER DELETE ON mine DELETE FROM loot") == "42501"
