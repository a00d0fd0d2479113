"""DDL is applied to several shards atomically, even across a crash.

The statements run in a transaction on each shard. Before the first of these commits, the new catalog is written to the
catalog file, with the statements as its `pending` change. Each shard records the change's number in its transaction, so
that after a crash `redo` knows which shards still lack it. A change that fails before it is decided leaves the shards
and the catalog unchanged, and a decided one reaches them all.

The callers (`alter.py`, `indexes.py`) supply the statements and update the gateway's views.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from .. import crashpoints
from ..adapter.composed_sql import ComposedSql, execute
from ..adapter.settings import Settings, current_overrides, for_tables, overridden, restore_overrides
from ..catalog.model import Catalog
from ..catalog.objects import PendingChange
from ..catalog.store import decode
from ..errors import Error, invariant
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.shards.definitions import last_change, record_schema_change
from ..storage.operations import Operation
from ..transactions.expression_indexes import is_create_index
from ..transactions.writer import ShardWriter
from .volatile_defaults import FilledColumn, filled_column_for_redo

Writers = dict[int, ShardWriter]


def change_shards(
    gateway: Gateway,
    connections: SessionConnections,
    statements: Mapping[int, Sequence[ComposedSql]],
    catalog_after: Callable[[Writers], Catalog],
    filled: FilledColumn | None = None,
) -> None:
    """Run DDL on shards, and publish the resulting catalog. The caller holds the write lock. Raises errors.Error.

    `statements` is keyed by shard number. `catalog_after` gets the writers before they commit, and may raise. `filled`
    is a column with non-deterministic values, which must be logged.
    """
    redo(gateway)
    before = gateway.catalog
    number = before.version + 1
    recorded: Catalog | None = None
    settings = connections.nondefault_settings()
    writers: Writers = {}
    try:
        with connections.transactions.atomic(sorted(statements)) as writers:
            for home, texts in statements.items():
                _execute_and_log(writers[home], texts, settings, filled)
                record_schema_change(writers[home], number)
            after = catalog_after(writers)
            invariant(after.version >= number, "a change of definitions makes a new version")
            texts_by_shard = tuple(
                (home, tuple(text.sql for text in texts)) for home, texts in statements.items()
            )
            recorded = replace(after, pending=PendingChange(number, texts_by_shard))
            gateway.catalogs.note(recorded)
            crashpoints.reach("ddl-noted")
    except Error as error:
        for writer in writers.values():
            with suppress(Error):
                restore_overrides(writer.connection, settings)
        if recorded is not None and error.is_undone:
            with suppress(Error):
                gateway.catalogs.publish(gateway.sequences.with_reserved(before))
        elif recorded is not None:
            # Some shards may have the change. The next startup applies it to the others.
            with suppress(Error):
                gateway.catalogs.publish(gateway.sequences.with_reserved(recorded))
        raise
    crashpoints.reach("ddl-applied")
    gateway.catalogs.conclude(gateway.sequences.with_reserved(after))


def _execute_and_log(
    writer: ShardWriter, texts: Iterable[ComposedSql], settings: Settings, filled: FilledColumn | None
) -> None:
    """Run statements on a shard, and log them together with any non-deterministic values."""
    for text in texts:
        # An index is shared by all sessions, and DuckDB rebinds it when the file is reopened.
        own = () if is_create_index(text.sql) else settings
        if text.sql.startswith("CREATE TABLE"):
            own = for_tables(own)
        with overridden(writer.connection, own, settings):
            execute(writer.connection, text)
        writer.record(Operation(text.sql, settings=own))
    if filled is not None:
        number = filled.table.placements.index(writer.number)
        values = filled.operation(writer.connection, number, settings)
        if values is not None:
            writer.record(values)


def redo(gateway: Gateway) -> None:
    """Finish interrupted DDL: run the catalog's pending statements on the shards that lack them.

    A standby only concludes or reverts the catalog change. Raises errors.Error.
    """
    pending = gateway.catalog.pending
    if pending is None:
        return
    if gateway.catalog.standby is not None:
        settled = settled_in_standby(gateway, gateway.catalog)
        gateway.catalogs.keep(settled)
        gateway.catalogs.adopt(settled)
        return
    with gateway.writing() as transactions:
        for home, texts in pending.statements:
            if last_change(gateway.instance, home) < pending.number:
                with transactions.atomic([home]) as writers:
                    settings = current_overrides(writers[home].connection)
                    for text in texts:
                        _execute_and_log(
                            writers[home],
                            [ComposedSql(((text, None),))],
                            settings,
                            filled_column_for_redo(gateway, text),
                        )
                    record_schema_change(writers[home], pending.number)
    gateway.catalogs.publish(replace(gateway.catalog, pending=None))


def settled_in_standby(gateway: Gateway, recorded: Catalog) -> Catalog:
    """Return a standby's catalog after interrupted DDL: the new one if all shards have the DDL, or else the old.

    Rerunning the DDL could fill a column with values that differ from the source's. Raises errors.Error.
    """
    source, pending = recorded.standby, recorded.pending
    if source is None or pending is None:
        return recorded
    if all(last_change(gateway.instance, home) >= pending.number for home, _ in pending.statements):
        return replace(recorded, pending=None, standby=replace(source, way_back=""))
    return decode(source.way_back.encode())
