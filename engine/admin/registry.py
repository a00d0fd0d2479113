"""The registry of admin commands: from it statements are recognised, `HELP`, completion and the reference are made.

Promises: every command has a grammar, help, and an example that works; a statement means the command whose name is the
longest that it begins with.
Leaves to others: which words there are before the registry is loaded (`parser/classify.py`, as a test sees to),
checking rights (`access`).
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
    elsewhere,
    kill,
    monitoring,
    resharding,
    server,
    shards,
    show,
    standby,
    subscriptions,
    tables,
)

_HELP_COLUMNS = tuple(
    Column(name, "VARCHAR") for name in ("command", "grammar", "help", "example", "right_needed")
)


def _help(call: Call) -> Result:
    """The registry itself as rows."""
    words = call.arguments.words
    found = commands_named(words[words.index("HELP") + 1 :])
    rows = [
        (
            " ".join(one.words),
            one.notation,
            one.help,
            one.example,
            None if one.right is None else str(one.right),
        )
        for one in found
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
    *alerts.COMMANDS,
    *access.COMMANDS,
    *elsewhere.COMMANDS,
)
"""Every command, in the order in which HELP lists them."""

_DUCKDB_WORDS = frozenset(
    {
        *("SELECT", "FROM", "WITH", "VALUES", "TABLE", "DESCRIBE", "DESC", "SUMMARIZE", "PIVOT", "UNPIVOT"),
        *("CALL", "CREATE", "DROP", "ALTER"),
    }
)
"""First words of statements that are DuckDB's, whatever else is wrong with them."""

_NEAR = 0.8
"""How much of a name must be right to be taken for it: `SELCT` is not near `SET`."""

BY_NAME: dict[tuple[str, ...], Command] = {command.words: command for command in COMMANDS}


def command_of(sql: str) -> Command | None:
    """The command that a statement means; None if it is no admin command."""
    words = tuple(lexeme.upper for lexeme in leading(sql, 6))
    if words[1:3] == ("OR", "REPLACE"):
        words = (words[0], *words[3:])
    found = (BY_NAME.get(words[:length]) for length in range(min(len(words), 4), 0, -1))
    return next((command for command in found if command is not None), None)


def columns_of(sql: str) -> tuple[Column, ...]:
    """The columns of the rows that a statement of the kind ADMIN gives; none for most."""
    if classify(sql).object_kind == "TASK":
        return resharding.COLUMNS
    command = command_of(sql)
    return () if command is None else command.columns


def commands_named(words: Sequence[str]) -> list[Command]:
    """The commands whose names begin with these words (in capitals), or have them. Raises ProgrammingError for none."""
    length = len(words)
    found = [one for one in COMMANDS if one.words[:length] == tuple(words)]
    found = found or [one for one in COMMANDS if set(words) <= set(one.words)]
    if found:
        return found
    raise ProgrammingError(
        f'''unrecognized command "{" ".join(words)}"''',
        sqlstate="42704",
        hint=_suggestion(words) or "HELP lists all commands.",
    )


def continuations(lexemes: Sequence[Lexeme]) -> list[str]:
    """The words with which admin commands may go on behind the beginning of a statement, in order."""
    return sorted({word for one in COMMANDS for word in one.grammar.next_words(lexemes)})


def system_tables() -> list[str]:
    """The names of the system tables, with their schema."""
    return [f"duckraft.{name}" for name in show.RIGHTS]


def incomplete(sql: str) -> ProgrammingError:
    """What is wrong with a statement whose first word is that of admin commands, and that is none of them."""
    words = Words(sql, "")
    first = words.name().upper()
    begun = [one for one in COMMANDS if one.words[0] == first]
    named = [one for one in begun if words.next is not None and words.next.upper == one.words[-1]]
    words.usage = " or ".join(one.notation for one in named or begun)
    return words.error()


def unknown(sql: str) -> ProgrammingError | None:
    """What is wrong with a statement that DuckDB does not know, where it is nearly an admin command; else None."""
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
    """The command that may have been meant."""
    # With `SHOW ` before both of them, names would be near that have nothing else in common.
    shared = "SHOW " if words[0] == "SHOW" else ""
    names = [
        " ".join(one.words).removeprefix(shared) for one in COMMANDS if shared == "" or one.words[0] == "SHOW"
    ]
    meant = words[1:] if shared else words
    for length in range(len(meant), 0, -1):
        near = difflib.get_close_matches(" ".join(meant[:length]), names, n=1, cutoff=_NEAR)
        if near:
            return f"Did you mean {shared}{near[0]}? HELP lists all commands."
    return None
