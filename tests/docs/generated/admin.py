"""The documentation of admin commands and system tables is generated from their registry."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable
from itertools import groupby

from duckraft.engine.access.privileges import Privilege
from duckraft.engine.admin.commands import show
from duckraft.engine.admin.registry import COMMANDS
from duckraft.engine.admin.system_tables.cluster_wide import PER_NODE_TABLES
from duckraft.engine.admin.system_tables.table import SystemColumn, SystemTable

_COMMANDS = """\
# Admin commands

Admin commands are SQL statements that inspect and operate a database or cluster. Any client can send them. `HELP` lists
each command with its description, an example and the privilege that it requires:

```sql
HELP KILL;
SHOW STATEMENTS ORDER BY total_ms DESC LIMIT 10;
```

`SHOW name [WHERE …] [ORDER BY …] [LIMIT …]` queries the [system table](system-tables.md) of that name. These commands
read a table with a different name, which is given in parentheses:
{}

If one of your tables has the same name as a `SHOW` command, use `DESCRIBE` or double quotes to describe it. The
exceptions are `ARCHIVE`, `BACKUPS`, `CERTIFICATES`, `COMMITS` and `STANDBY`, for which `SHOW` prefers your table.

In the syntax below, `[ ]` is optional and `|` separates alternatives. Quote names as in SQL: `DRAIN NODE "db-3"`.
"""

_DOCUMENTED_ELSEWHERE = {"Sharding", "Locks", "Transactions"}
"""These groups of commands are documented on their own pages."""

_TABLES = """\
# System tables

The tables in the schema `duckraft` show the current state of the database. Query them like any other table, or with
[`SHOW`](admin.md). `DESCRIBE` gives the column types. Tables marked (MONITOR) require that privilege.

```sql
SELECT table_name, shard, rows FROM duckraft.shards ORDER BY rows DESC;
```

In a cluster, these tables describe only the node that you are connected to:
{}

To cover all nodes, add the prefix `all_`, as in `duckraft.all_sessions` (MONITOR). Such a table starts with two more
columns: `node` is the node that reported the row, and `node_error` says why a node did not answer within half a second.
In `all_events`, the node that an event is about is in the column `about_node`.
"""


def commands_page() -> str:
    """Return the Markdown page of admin commands."""
    parts = [_COMMANDS.format(_wrapped_list(_show_aliases()))]
    groups = list(dict.fromkeys(one.group for one in COMMANDS))
    documented = [one for one in COMMANDS if not one.lists and one.group not in _DOCUMENTED_ELSEWHERE]
    commands = sorted(documented, key=lambda one: groups.index(one.group))
    for group, members in groupby(commands, key=lambda one: one.group):
        rows = "".join(f"    {one.notation}\n" for one in members)
        parts.append(f"## {group}\n\n{rows}")
    return "\n".join(parts)


def system_tables_page() -> str:
    """Return the Markdown page of system tables."""
    head = _TABLES.format(_wrapped_list(f"`{name}`" for name in PER_NODE_TABLES))
    return "\n".join([head, *map(_table_section, show.TABLES.values())])


def _show_aliases() -> list[str]:
    """Return Markdown for each SHOW command whose name differs from that of its system table."""
    shown = [(" ".join(one.words), one.lists) for one in COMMANDS if one.lists]
    return [f"`{words}` (`{table}`)" for words, table in shown if words != f"SHOW {table.upper()}"]


def _wrapped_list(names: Iterable[str]) -> str:
    return textwrap.fill(f"{', '.join(names)}.", 120, break_long_words=False, break_on_hyphens=False)


def _privilege_suffix(privilege: Privilege | None) -> str:
    return "" if privilege is None else f" ({privilege})"


def _table_section(table: SystemTable) -> str:
    head = f"## {table.name}\n\n{table.help}{_privilege_suffix(show.REQUIRED_PRIVILEGES[table.name])}"
    own, like = _columns(table)
    if like:
        others = "".join(f"`{one.name}` ({one.meaning}) and " for one in own)
        return f"{head} Its columns are {others}those of [`{like}`](#{like}).\n"
    columns = (
        f"{', '.join(f'`{one.name}`' for one in members)}: {meaning}.\n"
        for meaning, members in groupby(own, key=lambda one: one.meaning)
    )
    return f"{head}\n\n{''.join(f'- {one}' for one in columns)}"


def _columns(table: SystemTable) -> tuple[tuple[SystemColumn, ...], str]:
    """Return (columns, ""), or (extra columns, other table's name) if a table ends with an earlier one's columns."""
    for other in show.TABLES.values():
        if other is table:
            break
        if table.columns[-len(other.columns) :] == other.columns:
            return table.columns[: -len(other.columns)], other.name
    return table.columns, ""
