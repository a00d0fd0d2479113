"""Rows whose shard key an UPDATE has changed, on their way to the groups to which they belong now.

Each group has made the UPDATE as it stands, so that it means all that it means elsewhere. What it has then and should
not is seen by nobody but the open transaction, which takes it out and deals it out as an INSERT does.
Promises: no transaction commits a row in the wrong group; keys stay unique. Memory is bounded.
Leaves to others: the UPDATE (`changing.py`), dealing rows out (`loading.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import closing
from typing import TYPE_CHECKING

from ....gateway.connections.transport import arrived, leaving
from ....results.opening import exactly
from ....storage import duck
from ....storage.arriving import arriving
from ....types import quote_identifier
from ...changing.columns import described_columns
from .loading import GroupLoad, load

if TYPE_CHECKING:
    from ....catalog.model import GroupedTable
    from ...context import Context
    from ..connections.sessions import GroupSessions

_MOVING, _ARRIVING = "temp.__duckraft_moving", "duckraft arriving"


def move_strays(
    context: Context,
    sessions: GroupSessions,
    table: GroupedTable,
    groups: Sequence[str],
    begin: Callable[[str], None],
) -> None:
    """Bring the rows that these groups have and others should to those. begin: as for `load`. Raises errors.Error."""
    connection = context.connections.gateway
    described = described_columns(context.gateway, table.table)
    job = GroupLoad(
        table, [one.column for one in described.insertable], f"FROM {_MOVING}", None, is_here=True
    )
    defined = ", ".join(f"{quote_identifier(column.name)} {column.type}" for column in job.columns)
    duck.execute(connection, f"CREATE OR REPLACE TEMP TABLE {_MOVING} ({defined})")
    try:
        for group in groups:
            _take_out(connection, sessions, job, group)
        for result in load(context, sessions, job, begin):
            result.close()
    finally:
        duck.drop_table(connection, _MOVING)


def _take_out(connection: duck.Connection, sessions: GroupSessions, job: GroupLoad, group: str) -> None:
    part = job.table.table.strategy.shard_sql([quote_identifier(name) for name in job.key_columns])
    own = ", ".join(str(number) for number, place in enumerate(job.table.groups) if place == group)
    strays = f"FROM {job.target} WHERE NOT coalesce(({part}) IN ({own}), false)"
    result = sessions.execute(group, f"SELECT {leaving(job.columns)} {strays}", arrow=exactly)
    with (
        closing(result),
        result.fetch_record_batch() as rows,
        arriving(connection, _ARRIVING, rows.schema, rows),
    ):
        source = f"SELECT {arrived(job.columns, {})} FROM {quote_identifier(_ARRIVING)}"
        ((count,),) = duck.rows(connection, f"INSERT INTO {_MOVING} {source}")
    if count:
        sessions.execute(group, f"DELETE {strays}").close()
