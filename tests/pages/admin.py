"""The pages of the docs about admin commands and system tables, made from the registry."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable
from itertools import groupby

from duckraft.engine.access.rights import Right
from duckraft.engine.admin.command import Command
from duckraft.engine.admin.commands import show
from duckraft.engine.admin.registry import COMMANDS
from duckraft.engine.system_tables.everywhere import OF_A_NODE
from duckraft.engine.system_tables.table import Shown, SystemTable

_COMMANDS = """\
# Admin commands

Statements that any client can send. `HELP` lists them with an example of each, `HELP KILL` those that begin so. In
their grammar, words in capitals stand as they are, `[ ]` may be left out, `|` parts alternatives, and `…` is what SQL
allows there. A name that is no word stands in double quotes: `DRAIN NODE "db-3"`. The right in parentheses is what a
user needs who is no superuser; see `GRANT … ON SYSTEM`. [Sharding](sharding.md#clauses) has the clauses of
`CREATE TABLE`, [Transactions](transactions.md) has `BEGIN`, `LOCK` and their like, [Settings](settings.md) what `SET`
and `SET CLUSTER` take.

## System tables

`SHOW name [WHERE …] [ORDER BY …] [LIMIT …]` reads the [system table](system-tables.md) of that name:

    SHOW SESSIONS WHERE state <> 'idle' ORDER BY statement_at
    SHOW STATEMENTS ORDER BY total_ms DESC LIMIT 10

Some have other names, too, or only another one:
{}

These words are reserved. Of a table of yours that is called like one, `DESCRIBE` tells the columns, or `SHOW` with its
name in double quotes. Only `ARCHIVE`, `BACKUPS`, `CERTIFICATES`, `COMMITS` and `STANDBY` give way to such a table.
"""

_ELSEWHERE = {"Sharding", "Locks", "Transactions"}
"""Groups of commands that have a page of their own."""

_TABLES = """\
# System tables

Tables of the schema `duckraft`, which queries can read, filter and join like others; they are filled anew for each
statement. [`SHOW SESSIONS`](admin.md#system-tables) is short for `FROM duckraft.sessions`. Columns without a type are
`VARCHAR`. Where there are users, those marked MONITOR need that right.

In a cluster some tables tell of the node that is asked:
{}
With `all_` before its name, each of them has the rows of all nodes: `FROM duckraft.all_sessions` (MONITOR). Its first
columns are `node` and `node_error`, which says why a node has not answered within half a second. The node that an event
is about is `about_node` there.
"""


def commands_page() -> str:
    """The page of admin commands, in Markdown."""
    parts = [_COMMANDS.format(_listed(_other_names()))]
    groups = list(dict.fromkeys(one.group for one in COMMANDS))
    told = [one for one in COMMANDS if not one.lists and one.group not in _ELSEWHERE]
    commands = sorted(told, key=lambda one: groups.index(one.group))
    for group, members in groupby(commands, key=lambda one: one.group):
        rows = "".join(map(_command, members))
        parts.append(f"## {group}\n\n| Command | What it does |\n|---|---|\n{rows}")
    return "\n".join(parts)


def system_tables_page() -> str:
    """The page of system tables, in Markdown."""
    head = _TABLES.format(_listed(f"`{name}`" for name in OF_A_NODE))
    return "\n".join([head, *map(_table, show.TABLES.values())])


def _other_names() -> list[str]:
    """The words of SHOW that are not the name of the system table."""
    shown = [(" ".join(one.words), one.lists) for one in COMMANDS if one.lists]
    return [f"`{words}` (`{table}`)" for words, table in shown if words != f"SHOW {table.upper()}"]


def _listed(names: Iterable[str]) -> str:
    return textwrap.fill(f"{', '.join(names)}.", 120, break_long_words=False, break_on_hyphens=False)


def _command(command: Command) -> str:
    notation = command.notation.replace("|", "\\|")
    return f"| `{notation}` | {command.help}{_needed(command.right)} |\n"


def _needed(right: Right | None) -> str:
    return "" if right is None else f" ({right})"


def _table(table: SystemTable) -> str:
    head = f"## {table.name}\n\n{table.help}{_needed(show.RIGHTS[table.name])}"
    own, like = _columns(table)
    if like:
        others = "".join(f"`{one.name}` ({one.meaning}) and " for one in own)
        return f"{head} Its columns are {others}those of [`{like}`](#{like}).\n"
    rows = "".join(
        f"| {', '.join(map(_column, members))} | {meaning} |\n"
        for meaning, members in groupby(own, key=lambda one: one.meaning)
    )
    return f"{head}\n\n| Column | Meaning |\n|---|---|\n{rows}"


def _columns(table: SystemTable) -> tuple[tuple[Shown, ...], str]:
    """The columns of a table; or, if it has all those of one before it, its others and the name of that one."""
    for other in show.TABLES.values():
        if other is table:
            break
        if table.columns[-len(other.columns) :] == other.columns:
            return table.columns[: -len(other.columns)], other.name
    return table.columns, ""


def _column(column: Shown) -> str:
    return f"`{column.name}`" if column.type == "VARCHAR" else f"`{column.name} {column.type}`"
