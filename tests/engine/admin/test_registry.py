"""Execution, HELP and statement classification all agree with the registry of admin commands."""

from __future__ import annotations

import pytest

from duckraft.engine.access.privileges import Privilege
from duckraft.engine.admin import registry
from duckraft.engine.admin.command import Command
from duckraft.engine.admin.commands import show
from duckraft.engine.admin.system_tables.registry import LISTS, SystemTable
from duckraft.engine.admin.system_tables.shards import SHARD_TABLES
from duckraft.engine.commands.describe import describe
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.parser.classify import ADMIN_WORDS, CATALOG_LISTS, StatementKind, classify
from duckraft.engine.session import Session
from tests.engine.admin.support import sqlstate_of


def words_of(command: Command) -> str:
    return " ".join(command.words)


@pytest.fixture
def prepared(session: Session) -> Session:
    session.execute("CREATE TABLE orders (id BIGINT, total DECIMAL(10, 2)) SHARD BY HASH (id)")
    session.execute("INSERT INTO orders VALUES (42, 9.50)")
    return session


@pytest.mark.slow_except(13)
@pytest.mark.parametrize("command", registry.COMMANDS, ids=words_of)
def test_the_example_of_a_command_works(prepared: Session, command: Command) -> None:
    for statement in command.prepares:
        prepared.execute(statement)
    if command.refused:
        with pytest.raises(Error) as caught:
            prepared.execute(command.example)
        assert caught.value.sqlstate == command.refused
    else:
        result = prepared.execute(command.example)
        assert result.columns or result.tag


@pytest.mark.slow
@pytest.mark.parametrize("command", [one for one in registry.COMMANDS if one.right is not None], ids=words_of)
def test_a_command_needs_its_declared_privilege(
    database: Database, prepared: Session, command: Command
) -> None:
    for statement in ("CREATE USER bob", "GRANT SELECT ON orders TO bob", *command.prepares):
        prepared.execute(statement)
    with database.session(Client(user="bob", protocol="postgres")) as remote:
        assert sqlstate_of(lambda: remote.execute(command.example)) == "42501"
        # One who gives rights must have them.
        for right in {command.right, *(Privilege if command.words[0] == "GRANT" else ())}:
            prepared.execute(f"GRANT {right} ON SYSTEM TO bob")
        if command.refused:
            assert sqlstate_of(lambda: remote.execute(command.example)) == command.refused
        else:
            remote.execute(command.example)


@pytest.mark.parametrize("command", [one for one in registry.COMMANDS if one.run is not None], ids=words_of)
def test_an_example_is_recognised_and_fits_the_grammar(command: Command) -> None:
    assert registry.command_of(command.example) is command
    assert classify(command.example).kind is StatementKind.ADMIN
    command.grammar.parse(command.example)


def test_show_targets_match_the_statement_classifier() -> None:
    listed = {" ".join(one.words[1:]) for one in registry.COMMANDS if one.lists}
    assert listed == CATALOG_LISTS | {"SLOW QUERIES"}


def test_leading_keywords_match_the_statement_classifier() -> None:
    first = {one.words[0] for one in registry.COMMANDS if one.run is not None}
    assert first - {"SHOW", "SET", "RESET", "CREATE", "ALTER", "DROP"} == ADMIN_WORDS


def test_names_are_unique() -> None:
    assert len(registry.BY_NAME) == len(registry.COMMANDS)


@pytest.mark.shared_database
def test_help_lists_every_command_with_grammar_example_and_privilege(session: Session) -> None:
    result = session.execute("HELP")
    assert [column.name for column in result.columns] == [
        "command",
        "grammar",
        "help",
        "example",
        "right_needed",
    ]
    rows = result.fetchall()
    assert len(rows) == len(registry.COMMANDS)
    kill = next(row for row in rows if row[0] == "KILL SESSION")
    assert (kill[1], kill[3], kill[4]) == ("KILL SESSION 'session'", "KILL SESSION 's7'", "OPERATE")


@pytest.mark.parametrize(
    "command", [one for one in registry.COMMANDS if one.run is not None and not one.refused], ids=words_of
)
def test_a_commands_columns_are_described_before_it_runs(prepared: Session, command: Command) -> None:
    assert describe(prepared.context, command.example).columns == prepared.execute(command.example).columns


@pytest.mark.shared_database
@pytest.mark.parametrize(
    ("asked", "found"),
    [
        ("help show locks", {"SHOW LOCKS"}),
        ("HELP kill", {"KILL QUERY", "KILL TRANSACTION", "KILL SESSION"}),
        ("SHOW HELP show help", {"SHOW HELP"}),
        ("HELP RESOURCE", {"LOCK RESOURCE", "UNLOCK RESOURCE"}),
    ],
)
def test_help_finds_commands_by_prefix_or_keyword(session: Session, asked: str, found: set[str]) -> None:
    assert {row[0] for row in session.execute(asked).fetchall()} == found


@pytest.mark.shared_database
@pytest.mark.parametrize(
    ("statement", "sqlstate", "hint"),
    [
        ("HELP sesions", "42704", "HELP lists all"),
        ("HELP SHOW sesions", "42704", "SHOW SESSIONS"),
        ("SHOW sesions", "42601", "SHOW SESSIONS"),
        ("SHO TABLES", "42601", "SHOW TABLES"),
        ("CANCL SESSION 's1'", "42601", "CANCEL SESSION"),
        ("KILL", "42601", "KILL QUERY 'id' or KILL TRANSACTION 'id' or KILL SESSION 'session'"),
        ("KILL SESSION s1", "42601", "KILL SESSION 'session'"),
        ("PAUSE now", "42601", "PAUSE"),
        ("PAUSE", "0A000", "duckraft serve"),
    ],
)
def test_a_misspelled_command_gets_a_suggestion(
    session: Session, statement: str, sqlstate: str, hint: str
) -> None:
    with pytest.raises(Error) as caught:
        session.execute(statement)
    assert caught.value.sqlstate == sqlstate
    assert hint in (caught.value.hint or "")


@pytest.mark.shared_database
@pytest.mark.parametrize("statement", ["SELCT 1", "SHOW nosuch_table_at_all", "SELECT FORM x", "nonsense"])
def test_other_errors_stay_duckdbs_own(session: Session, statement: str) -> None:
    with pytest.raises(Error) as caught:
        session.execute(statement)
    assert "HELP" not in (caught.value.hint or "")


@pytest.mark.shared_database
@pytest.mark.slow_except(13)
@pytest.mark.parametrize("table", (SHARD_TABLES | LISTS).values(), ids=lambda table: table.name)
def test_a_system_table_has_its_declared_columns(prepared: Session, table: SystemTable) -> None:
    result = prepared.execute(f"FROM duckraft.{table.name}")
    assert [
        (column.name, column.type.upper().replace("TIMESTAMP WITH TIME ZONE", "TIMESTAMPTZ"))
        for column in result.columns
    ] == [(column.name, column.type.upper()) for column in table.columns]


def test_every_system_table_declares_a_privilege() -> None:
    assert set(show.REQUIRED_PRIVILEGES) >= set(LISTS)


def test_a_list_can_be_filtered_ordered_and_joined(database: Database, session: Session) -> None:
    with database.session() as other:
        other.execute("BEGIN")
        found = session.execute(
            "SHOW SESSIONS WHERE state LIKE 'idle%' ORDER BY session DESC LIMIT 1"
        ).fetchall()
        assert [row[:1] + row[5:6] for row in found] == [(other.name, "idle in transaction")]
        joined = session.execute(
            "SELECT s.session FROM duckraft.sessions AS s JOIN duckraft.transactions AS t USING (session)"
            " WHERE t.state = 'idle'"
        )
        assert joined.fetchall() == [(other.name,)]
