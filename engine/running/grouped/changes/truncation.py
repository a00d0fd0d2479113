"""TRUNCATE of distributed tables, alone or together with local ones.

Promises: all named tables are emptied or none. RESTART IDENTITY restarts the sequences of their defaults.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import nullcontext

from ....catalog.model import GroupedTable
from ....results.result import Result
from ....sql.several import on_one, restarts_identity, truncated_names
from ....types import quote_identifier
from ...changing import temporary
from ...context import Context
from ...transactions import own_transaction
from ...truncating import restarted_sequences
from ..connections.sessions import GroupSessions
from ..names.naming import find
from .changing import Done, change_in


def truncate(
    context: Context, tables: Sequence[GroupedTable], sql: str, empty: Callable[[], Result]
) -> Result:
    """Run a TRUNCATE. empty: empties the distributed tables in one transaction. Raises errors.Error."""
    others = [name for name in truncated_names(sql) or () if find(context, name) is None]
    if others and context.temporaries and temporary.hides(context, sql):
        raise temporary.unclear()
    restarts = restarts_identity(sql)
    is_alone = context.connections.transactions.explicit is None
    if restarts and not is_alone:  # Only the primary takes DDL after a write to a group.
        _restart_sequences(context, tables)
    count = 0
    with own_transaction(context) if others and is_alone else nullcontext():
        if others:
            listed = ", ".join(".".join(map(quote_identifier, name)) for name in others)
            count += context.run(f"TRUNCATE {listed}{' RESTART IDENTITY' if restarts else ''}").rowcount
        count += empty().rowcount
    if restarts and is_alone:
        _restart_sequences(context, tables)
    return Result((), "TRUNCATE", rowcount=count)


def _restart_sequences(context: Context, tables: Sequence[GroupedTable]) -> None:
    for one in restarted_sequences(context.gateway, [one.table for one in tables]):
        context.run(f"{on_one('ALTER SEQUENCE', (one.schema, one.name))} RESTART").close()


def empty_tables(context: Context, sessions: GroupSessions, tables: Sequence[GroupedTable]) -> Result:
    """Delete all rows of these tables in their groups. Raises errors.Error."""
    count = 0
    for one in tables:
        done = Done(one.table.is_reference)
        sql = on_one("TRUNCATE", (one.table.schema, one.table.name))
        change_in(sorted(set(one.groups)), context, sessions, sql, None, done, is_whole=len(tables) == 1)
        count += done.count
    return Result((), "TRUNCATE", rowcount=count)
