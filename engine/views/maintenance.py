"""Maintenance builds the tables of incremental views, folds in their deltas, and drops obsolete tables.

It runs ordinary statements in a superuser's session on the primary. A co-located state is computed by each
replication group alone, so no rows move and no transaction spans groups. Each step can be interrupted, repeated, or run
by two sessions at once. Writers wait only for the DDL. All functions raise errors.Error.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import TYPE_CHECKING

from .. import interruption
from ..adapter import settings
from ..catalog.capture import DELTA_COLUMNS, WORK_TABLE, Key
from ..catalog.objects import SCHEMA
from ..errors import DataError, Error, OperationalError, ProgrammingError
from ..gateway.schema.user_types import inline_user_types
from ..gateway.services.sessions import Client
from ..gateway.shards.names import user_table
from ..parser.sort_keys import SortKey, sort_clause
from ..types import Column, quote_identifier, quote_string
from .costs import note_fold
from .delta_merge import DELTA_ID, DeltaMerge
from .storage import CoreStorage, StoredView, full_name, incremental_views, stored_tables

if TYPE_CHECKING:
    from ..catalog.objects import Table
    from ..gateway.gateway import Gateway
    from ..gateway.services.cluster import PrimarySession

_WORK_TABLE = f"temp.{quote_identifier(WORK_TABLE)}"
_SCALAR_TYPE = re.compile(r"[A-Z_ ]+|DECIMAL\([\d,]+\)")
_GROUP_WAIT_S = 10
_BATCH_IDS = 100_000
_FEW_DELTAS = 10_000
"""The fixed cost of a fold exceeds that of merging so many deltas in dozens of queries."""
_UNREAD_DELTAS = 100_000
"""So many deltas may wait while no query reads them. They cost the next one a few milliseconds."""


def maintain(gateway: Gateway, session: PrimarySession, key: Key, *, may_defer: bool = False) -> int:
    """Fold an incremental view's pending deltas into its stored rows, and build its missing tables.

    Return the number of deltas removed. With `may_defer`, a few deltas are left while more keep arriving. If another
    session builds the view meanwhile, or DDL makes its tables obsolete, this starts again.
    """
    views = incremental_views(gateway)
    while True:
        before = views.get(key)
        try:
            return _fold_and_build(gateway, session, key, may_defer=may_defer)
        except ProgrammingError:
            _wait_for_schema_changes(gateway, session, views.get(key))
            if _states(views.get(key)) == _states(before):
                raise


def _states(view: StoredView) -> list[tuple[str, int | None]]:
    """Return the names that are due for a view's state tables, with the versions of those that exist."""
    return [(storage.state, storage.version) for storage in view.cores]


def _wait_for_schema_changes(gateway: Gateway, session: PrimarySession, view: StoredView) -> None:
    """Wait until the catalog has all DDL on a view's tables that a replication group may have applied already.

    A session in a group does not wait for that. A query here does, and completes the DDL if it was interrupted.
    """
    for storage in view.cores:
        base_tables = [source.table.key for source in storage.core.sources]
        for key in (*base_tables, (SCHEMA, storage.unfinished)):
            if (distributed := gateway.catalog.grouped.get(key)) is not None and distributed.change:
                with suppress(ProgrammingError):  # The DDL may rename the table.
                    session.execute(f"FROM {user_table(distributed.table)} LIMIT 0").close()


def _fold_and_build(gateway: Gateway, session: PrimarySession, key: Key, *, may_defer: bool) -> int:
    """Make one attempt at `maintain`."""
    views = incremental_views(gateway)
    count = sum(
        _at_each_site(gateway, session, storage, partial(_fold_pending, gateway, storage, may_defer))
        for storage in views.get(key).cores
        if storage.version is not None
    )
    return count + sum(_build(gateway, session, key, storage.slot) for storage in views.get(key).cores)


def _at_each_site(
    gateway: Gateway,
    session: PrimarySession,
    storage: CoreStorage,
    work: Callable[[PrimarySession, str], int],
) -> int:
    """Call `work` with a session in each group of a co-located state, or else with this one, and add the counts.

    A group that fails does not keep the others from their turn.
    """
    if gateway.groups is None or not storage.groups:
        return work(session, "")
    count, errors = 0, list[Error]()
    ((timeout,),) = session.execute("SHOW lock_timeout").fetchall()
    for group in storage.groups:
        try:
            there = gateway.groups.open_session(group, Client(application="views"), _GROUP_WAIT_S)
            with closing(there), interruption.wake_on_cancel(there.cancel):
                there.execute(f"SET lock_timeout = {quote_string(timeout)}")
                count += work(there, group)
        except OperationalError as error:
            errors.append(error)
    if errors:
        raise errors[0]
    return count


def _fold_pending(
    gateway: Gateway, storage: CoreStorage, may_defer: bool, session: PrimarySession, group: str
) -> int:
    """Fold an incremental view's pending deltas into one state table, and return how many were removed."""
    deltas = " UNION ALL ".join(f"SELECT 1 FROM {full_name(name)}" for name in storage.deltas.values())
    ((count,),) = session.execute(f"SELECT count(*) FROM ({deltas})").fetchall()
    core, is_growing = storage.core, count > storage.pending.get(group, count)
    # This node does not know what the others read.
    limit = _FEW_DELTAS if storage.was_read or gateway.cluster is not None else _UNREAD_DELTAS
    is_cheap_to_read = count < limit and not (core.may_be_dirty or core.value_sets or core.sources[1:])
    is_deferred = may_defer and is_growing and is_cheap_to_read
    storage.pending[group] = count * is_deferred
    if is_deferred or not count:
        return 0
    storage.was_read = False
    try:
        return _fold(gateway, session, storage, storage.state, is_whole=False)
    except DataError:  # An expression may fail for a row that is gone.
        return _fold(gateway, session, storage, storage.state, is_whole=True)


def obsolete_tables(gateway: Gateway) -> list[Table]:
    """Return the state and delta tables that no view needs.

    Delta tables come first, because a state can never become valid again once they are dropped.
    """
    needed = set[str]()
    # A view that is analyzed during DDL may seem to be invalid, and would lose its tables.
    with gateway.write_lock, gateway.versions.changing(()):
        catalog, views = gateway.catalog, incremental_views(gateway).all()
    for view in views.values():
        for storage in view.cores:
            needed.update(
                storage.deltas.values(), [storage.unfinished if storage.version is None else storage.state]
            )
    is_settled = gateway.catalog.version == catalog.version and catalog.uncommitted is None
    return [table for table in stored_tables(catalog) if is_settled and table.name not in needed]


def drop(session: PrimarySession, tables: Sequence[Table]) -> None:
    """Drop state or delta tables."""
    for table in tables:
        session.execute(f"DROP TABLE IF EXISTS {full_name(table.name)}")


def placement(gateway: Gateway, source: Table) -> str:
    """Return the sharding clause for a table with one shard in each database that stores part of the given table."""
    if (grouped := gateway.catalog.grouped.get(source.key)) is None:
        return f"SHARD BY EVENLY SHARDS 1{' ON ALL NODES' * (gateway.groups is not None)}"
    # Every copy of a reference table receives each write, so only one copy captures it.
    groups = sorted(set(grouped.groups))[: 1 if source.is_reference else None]
    return f"SHARD BY EVENLY SHARDS {len(groups)} ON GROUPS ({', '.join(map(quote_identifier, groups))})"


def _apply_settings(gateway: Gateway, session: PrimarySession, storage: CoreStorage) -> None:
    """Run SET in the session for the settings, such as the time zone, that a view's rows are computed with."""
    with gateway.internal_connection() as connection:
        defaults = storage.relevant_settings(settings.current_overrides(connection))
    if defaults != storage.settings or storage.groups:
        wanted = {name: settings.BASELINE[name] for name, _ in defaults} | dict(storage.settings)
        for name, value in wanted.items():
            session.execute(f"SET SESSION {name} = {quote_string(value)}")


def _unbuilt_storage(gateway: Gateway, key: Key, slot: str) -> CoreStorage | None:
    """Return the storage of one of a view's stored subqueries if it still has to be built, else None."""
    cores = incremental_views(gateway).get(key).cores
    return next((storage for storage in cores if storage.slot == slot and storage.version is None), None)


def _build(gateway: Gateway, session: PrimarySession, key: Key, slot: str) -> int:
    """Create the delta tables and compute the state table of a view's stored subquery, unless it is built.

    Return the number of deltas removed.
    """
    if (before := _unbuilt_storage(gateway, key, slot)) is None:
        return 0
    if not gateway.has_schema(SCHEMA):
        session.execute(f"CREATE SCHEMA IF NOT EXISTS {SCHEMA}")
    # Creating a delta table waits for the open writers in its databases. All later writers capture their rows.
    for source in before.core.sources:
        # Deltas are short-lived, and choosing a compression for them would take a third of their insertion.
        listed = [
            *_column_definitions(DELTA_COLUMNS, "rle"),
            *_column_definitions(source.columns, "uncompressed"),
        ]
        _create(gateway, session, before.deltas[source.table.key], listed, source.table)
    storage = _unbuilt_storage(gateway, key, slot)
    if storage is None or storage.deltas != before.deltas:
        return _build(gateway, session, key, slot)  # Concurrent DDL has intervened.
    tables = [source.table for source in storage.core.sources]
    largest = max(tables, key=lambda table: (table.is_distributed, not table.is_reference))
    columns = _column_definitions([Column("id", "BIGINT"), *storage.core.columns])
    _create(gateway, session, storage.unfinished, columns, largest, storage.sort_key)
    count = _at_each_site(
        gateway,
        session,
        storage,
        lambda site, _: _fold(gateway, site, storage, storage.unfinished, is_whole=True),
    )
    session.execute(
        f"ALTER TABLE {full_name(storage.unfinished)} RENAME TO {quote_identifier(storage.state)}"
    )
    return count


def _column_definitions(columns: Sequence[Column], compression: str = "") -> list[str]:
    """Return column definitions for CREATE TABLE, with any given compression on those that are not nested."""
    clause = compression and f" USING COMPRESSION {compression}"
    return [
        f"{quote_identifier(column.name)} {column.type}{clause if _SCALAR_TYPE.fullmatch(column.type) else ''}"
        for column in columns
    ]


def _create(
    gateway: Gateway,
    session: PrimarySession,
    name: str,
    columns: Sequence[str],
    source: Table,
    sort_key: SortKey = (),
) -> None:
    """Create a state or delta table in the databases that store `source`, unless it exists."""
    if gateway.catalog.listed_table(SCHEMA, name) is not None:
        return
    listed = ", ".join(columns)
    session.execute(
        f"CREATE TABLE IF NOT EXISTS {full_name(name)} ({listed}) {sort_clause(sort_key)}{placement(gateway, source)}"
    )


def _fold(
    gateway: Gateway, session: PrimarySession, storage: CoreStorage, name: str, *, is_whole: bool
) -> int:
    """Fold the deltas of one snapshot into a state table, and return their number.

    With `is_whole`, all groups are recomputed from the base tables. One query reads all that is needed. Deltas are then
    deleted by id, since writers keep appending without a lock. State rows have negative ids, and deltas do not.
    """
    _apply_settings(gateway, session, storage)
    session.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
    try:
        session.execute(f"LOCK TABLE {full_name(name)}")
        if name != storage.state and gateway.catalog.listed_table(SCHEMA, storage.state) is not None:
            # The deltas belong to the state that another session has built in the meantime.
            raise ProgrammingError(f'table "{storage.state}" already exists', sqlstate="42P07")
        count = _move_deltas(gateway, session, storage.merge(name), is_whole=is_whole)
    except DataError, ProgrammingError:  # The caller may continue after these errors.
        session.execute("ROLLBACK")
        raise
    session.execute("COMMIT")
    note_fold(gateway, storage, count)
    return count


def _move_deltas(gateway: Gateway, session: PrimarySession, merge: DeltaMerge, *, is_whole: bool) -> int:
    """Write the new rows of a locked state table, delete the deltas that they cover, and return their number."""
    state, query = merge.state, merge.recompute_sql() if is_whole else merge.folded()
    session.execute(f"CREATE OR REPLACE TEMP TABLE {_WORK_TABLE} AS {inline_user_types(gateway, query)}")
    ((lowest,),) = session.execute(f"SELECT coalesce(min(id), 0) FROM {state}").fetchall()
    ids = [id_ for (id_,) in session.execute(f"SELECT id FROM {_WORK_TABLE} WHERE id IS NOT NULL").fetchall()]
    # The INSERT comes first, since a query of a temporary table would copy what the transaction has written.
    session.execute(
        f"INSERT INTO {state} SELECT {lowest} - row_number() OVER (), * EXCLUDE (id) FROM {_WORK_TABLE} WHERE n > 0"
    )
    if is_whole:
        session.execute(f"DELETE FROM {state} WHERE id >= {lowest}")
    else:
        _delete(session, state, "id", [id_ for id_ in ids if id_ < 0])
    ids = [id_ for id_ in ids if id_ >= 0]
    return sum(_delete(session, delta, DELTA_ID, ids) for delta in merge.deltas.values())


def _delete(session: PrimarySession, table: str, column: str, ids: Sequence[int]) -> int:
    """Delete a table's rows with these ids in batches, and return how many were deleted."""
    sql = f"DELETE FROM {table} WHERE {column} IN (SELECT unnest(?::BIGINT[]))"
    return sum(
        session.execute(sql, [ids[at : at + _BATCH_IDS]]).rowcount for at in range(0, len(ids), _BATCH_IDS)
    )
