"""Builds the tables of incremental views, compacts their deltas, and drops those that no view needs.

All of it runs ordinary statements, in a superuser's session on the primary. Functions raise errors.Error.
Promises: each step can be interrupted, repeated, or run by two sessions at once. Writers wait only for the DDL.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from ...catalog.capture import DELTA_COLUMNS, SCHEMA, Key
from ...errors import DataError, NotSupportedError, ProgrammingError
from ...parser.sort_keys import SortKey, sort_clause
from ...storage import settings
from ...types import Column, quote_identifier, quote_string
from .delta_merge import DELTA_ID
from .storage import IncrementalViews, ViewStorage, full_name, stored_tables

if TYPE_CHECKING:
    from ...catalog.model import Table
    from ...gateway.gateway import Gateway
    from ...gateway.services.cluster import PrimarySession

_WORK = 'temp."view compaction"'
_BATCH_IDS = 100_000


def maintain(gateway: Gateway, session: PrimarySession, key: Key) -> int:
    """Build a view's tables if they are missing, and otherwise compact them; how many deltas that has removed."""
    views = gateway.shared(IncrementalViews)
    storage = views.storage(key)
    if storage.version is None:
        _take_settings(gateway, session, storage)
        try:
            return _build(gateway, session, key)
        except ProgrammingError:
            if views.built(key) is None:  # Else another session was faster.
                raise
            return 0
    any_delta = " UNION ALL ".join(
        f"(SELECT 1 FROM {full_name(name)} LIMIT 1)" for name in storage.deltas.values()
    )
    if not session.execute(any_delta).fetchall():
        return 0
    _take_settings(gateway, session, storage)
    try:
        return _fold(session, storage, storage.state, is_whole=False)
    except DataError:  # An expression may fail for a row that is gone.
        session.execute("ROLLBACK")
        return _fold(session, storage, storage.state, is_whole=True)


def is_built(gateway: Gateway, key: Key) -> bool:
    """Whether `maintain` needs no DDL."""
    return gateway.shared(IncrementalViews).storage(key).version is not None


def obsolete_tables(gateway: Gateway) -> list[Table]:
    """The state and delta tables that no view needs. Deltas come first: without them, no state is ever valid again."""
    catalog, needed = gateway.catalog, set[str]()
    for key in (key for key, one in catalog.options.items() if one.is_incremental):
        with suppress(NotSupportedError, ProgrammingError):  # Its job tells why.
            storage = gateway.shared(IncrementalViews).storage(key)
            needed.update(storage.deltas.values(), [storage.state, storage.unfinished])
    is_settled = gateway.catalog.version == catalog.version and catalog.uncommitted is None
    return [table for table in stored_tables(catalog) if is_settled and table.name not in needed]


def drop(session: PrimarySession, tables: Sequence[Table]) -> None:
    """Drop state or delta tables."""
    for table in tables:
        session.execute(f"DROP TABLE IF EXISTS {full_name(table.name)}")


def _take_settings(gateway: Gateway, session: PrimarySession, storage: ViewStorage) -> None:
    with gateway.asking(about_rows=False) as connection:
        defaults = storage.relevant(settings.deviating(connection))
    if defaults != storage.settings:
        for name, value in (
            {name: settings.SETTLED[name] for name, _ in defaults} | dict(storage.settings)
        ).items():
            session.execute(f"SET SESSION {name} = {quote_string(value)}")


def _build(gateway: Gateway, session: PrimarySession, key: Key) -> int:
    views = gateway.shared(IncrementalViews)
    before = views.storage(key)
    if not gateway.has_schema(SCHEMA):
        session.execute(f"CREATE SCHEMA IF NOT EXISTS {SCHEMA}")
    # Creating a delta table waits for the open writers wherever it is. All later ones capture their rows.
    for source in before.view.sources:
        _create(
            gateway, session, before.deltas[source.table.key], [*DELTA_COLUMNS, *source.columns], source.table
        )
    storage = views.storage(key)
    if storage.deltas != before.deltas:
        return _build(gateway, session, key)  # DDL has come in between.
    tables = [one.table for one in storage.view.sources]
    largest = max(tables, key=lambda table: (table.is_distributed, not table.is_reference))
    columns = [Column("id", "BIGINT"), *storage.merging(storage.unfinished).state_columns]
    _create(gateway, session, storage.unfinished, columns, largest, storage.sort_key)
    count = _fold(session, storage, storage.unfinished, is_whole=True)
    session.execute(
        f"ALTER TABLE {full_name(storage.unfinished)} RENAME TO {quote_identifier(storage.state)}"
    )
    return count


def _create(
    gateway: Gateway,
    session: PrimarySession,
    name: str,
    columns: Sequence[Column],
    beside: Table,
    sort_key: SortKey = (),
) -> None:
    """Create a table with one shard in each database that has a part of another."""
    if gateway.catalog.listed_table(SCHEMA, name) is not None:
        return
    if (grouped := gateway.catalog.grouped.get(beside.key)) is None:
        place = f"SHARDS 1{' ON ALL NODES' * (gateway.groups is not None)}"
    else:
        # Every copy of a reference table gets each write, so one of them captures.
        groups = sorted(set(grouped.groups))[: 1 if beside.is_reference else None]
        place = f"SHARDS {len(groups)} ON GROUPS ({', '.join(map(quote_identifier, groups))})"
    listed = ", ".join(f"{quote_identifier(one.name)} {one.type}" for one in columns)
    session.execute(
        f"CREATE TABLE IF NOT EXISTS {full_name(name)} ({listed}) {sort_clause(sort_key)}SHARD BY EVENLY {place}"
    )


def _fold(session: PrimarySession, storage: ViewStorage, name: str, *, is_whole: bool) -> int:
    """Move the deltas of one snapshot into a state table; how many. is_whole: compute all its groups from the tables.

    One query reads all that is needed. Deltas are then deleted by id, since writers go on appending without a lock.
    The ids of state rows are negative, and those of deltas are not.
    """
    merging = storage.merging(name)
    state, count = merging.state, 0
    session.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
    session.execute(f"LOCK TABLE {state}")
    session.execute(
        f"CREATE OR REPLACE TEMP TABLE {_WORK} AS {merging.recomputed() if is_whole else merging.compacted()}"
    )
    ((lowest,),) = session.execute(f"SELECT coalesce(min(id), 0) FROM {state}").fetchall()
    if is_whole:
        session.execute(f"DELETE FROM {state}")
    else:
        _delete(session, state, "id", _ids(session, "id < 0"))
    session.execute(
        f"INSERT INTO {state} SELECT {lowest} - row_number() OVER (), * EXCLUDE (id) FROM {_WORK} WHERE n > 0"
    )
    ids = _ids(session, "id >= 0")
    for delta in merging.deltas.values():
        count += _delete(session, delta, DELTA_ID, ids)
    session.execute("COMMIT")
    return count


def _ids(session: PrimarySession, condition: str) -> list[int]:
    return [id_ for (id_,) in session.execute(f"SELECT id FROM {_WORK} WHERE {condition}").fetchall()]


def _delete(session: PrimarySession, table: str, column: str, ids: Sequence[int]) -> int:
    sql = f"DELETE FROM {table} WHERE {column} IN (SELECT unnest(?::BIGINT[]))"
    return sum(
        session.execute(sql, [ids[at : at + _BATCH_IDS]]).rowcount for at in range(0, len(ids), _BATCH_IDS)
    )
