"""This is the registry of admin commands, from which parsing, `HELP`, completion and the reference are derived.

Every command has a grammar, a help text and a working example. A statement matches the command whose name is its
longest prefix.

`parser/classify.py` recognizes the keywords without loading the registry, and a test keeps the two in sync. Privileges
are checked elsewhere.
"""

from __future__ import annotations

import difflib
from collections.abc import Sequence

from ..errors import ProgrammingError
from ..gateway.results.result import Result
from ..parser.classify import classify
from ..parser.lexer import Lexeme, leading
from ..parser.words import Words
from ..types import Column
from .command import Call, Command, rows_result
from .commands import (
    access,
    alerts,
    backups,
    cluster,
    databases,
    kill,
    monitoring,
    resharding,
    server,
    shards,
    show,
    sources,
    sql_help,
    standby,
    subscriptions,
    tables,
)

_HELP_COLUMNS = tuple(
    Column(name, "VARCHAR") for name in ("command", "grammar", "help", "example", "right_needed")
)


def _help(call: Call) -> Result:
    """Run HELP, which returns a row for each matching command."""
    words = call.arguments.words
    found = commands_named(words[words.index("HELP") + 1 :])
    rows = [
        (
            " ".join(command.words),
            command.notation,
            command.help,
            command.example,
            None if command.right is None else str(command.right),
        )
        for command in found
    ]
    return rows_result(_HELP_COLUMNS, rows, "HELP")


COMMANDS: tuple[Command, ...] = (
    Command(
        "HELP [command …]",
        "Show the syntax, description, example and required privilege of all commands, or of those with this "
        "prefix.",
        "HELP KILL",
        "Inspection",
        run=_help,
        columns=_HELP_COLUMNS,
    ),
    Command(
        "SHOW HELP [command …]",
        "Same as `HELP`, for clients such as psql that intercept that word.",
        "SHOW HELP",
        "Inspection",
        run=_help,
        columns=_HELP_COLUMNS,
    ),
    *show.COMMANDS,
    *shards.COMMANDS,
    *tables.COMMANDS,
    *resharding.COMMANDS,
    *monitoring.COMMANDS,
    *kill.COMMANDS,
    *server.COMMANDS,
    *databases.COMMANDS,
    *cluster.COMMANDS,
    *backups.COMMANDS,
    *standby.COMMANDS,
    *subscriptions.COMMANDS,
    *sources.COMMANDS,
    *alerts.COMMANDS,
    *access.COMMANDS,
    *sql_help.COMMANDS,
)
"""HELP lists the commands in this order."""

_DUCKDB_WORDS = frozenset(
    {
        *("SELECT", "FROM", "WITH", "VALUES", "TABLE", "DESCRIBE", "DESC", "SUMMARIZE", "PIVOT", "UNPIVOT"),
        *("CALL", "CREATE", "DROP", "ALTER"),
    }
)
"""A statement that starts with one of these words is never treated as a misspelled admin command."""

_MIN_SIMILARITY = 0.8
"""A command is suggested only at this similarity or above, so that `SELCT` does not suggest `SET`."""

BY_NAME: dict[tuple[str, ...], Command] = {command.words: command for command in COMMANDS}


def command_of(sql: str) -> Command | None:
    """Return the admin command that a statement invokes, or None."""
    words = tuple(lexeme.upper for lexeme in leading(sql, 6))
    if words[1:3] == ("OR", "REPLACE"):
        words = (words[0], *words[3:])
    found = (BY_NAME.get(words[:length]) for length in range(min(len(words), 4), 0, -1))
    return next((command for command in found if command is not None), None)


def columns_of(sql: str) -> tuple[Column, ...]:
    """Return the result columns of an admin command, given its SQL. Most have none."""
    if classify(sql).object_kind == "TASK":
        return resharding.COLUMNS
    command = command_of(sql)
    return () if command is None else command.columns


def commands_named(words: Sequence[str]) -> list[Command]:
    """Return the commands whose names start with, or else contain, these uppercase words.

    Raises ProgrammingError if there are none.
    """
    length = len(words)
    found = [command for command in COMMANDS if command.words[:length] == tuple(words)]
    found = found or [command for command in COMMANDS if set(words) <= set(command.words)]
    if found:
        return found
    raise ProgrammingError(
        f'''unrecognized command "{" ".join(words)}"''',
        sqlstate="42704",
        hint=_suggestion(words) or "HELP lists all commands.",
    )


def continuations(lexemes: Sequence[Lexeme]) -> list[str]:
    """Return the sorted keywords that can continue the beginning of an admin command."""
    return sorted({word for command in COMMANDS for word in command.grammar.next_words(lexemes)})


def system_tables() -> list[str]:
    """Return the schema-qualified names of the system tables."""
    return [f"duckraft.{name}" for name in show.REQUIRED_PRIVILEGES]


def incomplete_command_error(sql: str) -> ProgrammingError:
    """Return the syntax error for a statement that starts like an admin command but matches none."""
    words = Words(sql, "")
    first = words.name().upper()
    candidates = [command for command in COMMANDS if command.words[0] == first]
    named = [
        command for command in candidates if words.next is not None and words.next.upper == command.words[-1]
    ]
    words.usage = " or ".join(command.notation for command in named or candidates)
    return words.error()


def unknown(sql: str) -> ProgrammingError | None:
    """Return an error with a suggestion if a statement resembles an admin command, or else None."""
    lexemes = leading(sql, 4)
    words = [lexeme.upper for lexeme in lexemes if lexeme.upper]
    if not words or words[0] in _DUCKDB_WORDS or command_of(sql) is not None:
        return None
    hint = _suggestion(words)
    if hint is None:
        return None
    wrong = lexemes[1] if words[0] == "SHOW" and len(lexemes) > 1 else lexemes[0]
    what = "unrecognized SHOW target" if words[0] == "SHOW" else "unrecognized command"
    return ProgrammingError(f'{what} "{wrong.text}"', sqlstate="42601", hint=hint, position=wrong.start + 1)


def _suggestion(words: Sequence[str]) -> str | None:
    """Return a hint that names the most similar command, or None."""
    # A shared `SHOW ` prefix would make unrelated names look similar.
    shared = "SHOW " if words[0] == "SHOW" else ""
    names = [
        " ".join(command.words).removeprefix(shared)
        for command in COMMANDS
        if shared == "" or command.words[0] == "SHOW"
    ]
    typed = words[1:] if shared else words
    for length in range(len(typed), 0, -1):
        near = difflib.get_close_matches(" ".join(typed[:length]), names, n=1, cutoff=_MIN_SIMILARITY)
        if near:
            return f"Did you mean {shared}{near[0]}? HELP lists all commands."
    return None
