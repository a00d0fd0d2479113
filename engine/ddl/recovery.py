"""When a database opens, recovery undoes or finishes interrupted DDL, and then creates the gateway's objects.

Afterwards each table's schema is as before or as after the interrupted statement. So are its rows, if the statement
affected one table as a whole. A standby leaves its source's unfinished DDL alone, since the rest may still arrive.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress

from ..adapter import duck
from ..catalog.objects import Table, TableState
from ..disk.directory import DataDirectory
from ..errors import Error, ProgrammingError
from ..gateway.default_database import HOME
from ..gateway.gateway import Gateway
from ..gateway.schema.catalog_sync import tables_with_views
from ..transactions.transaction import State
from ..types import quote_identifier
from .dropped_indexes import drop_everywhere
from .shard_changes import redo
from .tables import finish_replacement, replacement, sweep
from .transactional.rollback import CatalogUndo

log = logging.getLogger("duckraft.recovery")


def recover(gateway: Gateway, directory: DataDirectory, *, loads_prepared: bool = True) -> None:
    """Recover a database at startup: attach the shards, replay the WAL, settle interrupted DDL, create views.

    `loads_prepared` is False for a restart of DuckDB, through which prepared transactions keep their locks. Raises
    errors.Error.
    """
    attach_shards(gateway, directory)
    dropped = gateway.transactions.recover(gateway.instance)
    resolve_unfinished_tables(gateway)
    create_gateway_objects(gateway, lambda: redo(gateway))
    if dropped:
        drop_everywhere(gateway, dropped)
    if loads_prepared and gateway.catalog.prepares and gateway.catalog.standby is None:
        gateway.transactions.prepared.load(gateway.instance)
    resolve_uncommitted_ddl(gateway)


def resolve_uncommitted_ddl(gateway: Gateway) -> None:
    """Commit or undo the DDL of a transaction that has ended. If that fails, the next write tries again."""
    uncommitted = gateway.catalog.uncommitted
    if uncommitted is None or gateway.catalog.standby is not None:
        return
    gateway.transactions.definitions = definitions = CatalogUndo(gateway)
    transaction = gateway.transactions.active.get(uncommitted.transaction)
    if transaction is not None and transaction.state in (State.PREPARED, State.COMMITTING):
        return  # A transaction that is committing during a DuckDB restart may be about to become prepared.
    try:
        definitions.end()
    except Error as error:
        log.warning("could not roll back uncommitted DDL yet: %s", error.message)


def attach_shards(gateway: Gateway, directory: DataDirectory) -> None:
    """Attach the shards, and create the schemas, types and macros that WAL replay may need. Raises errors.Error."""
    catalog = gateway.catalog
    directory.check_shard_files(known.file for known in catalog.shards if known.file)
    for known in catalog.shards:
        if known.file is not None:
            gateway.shard_files.attach(known.number, directory.path / known.file)
    _create_schemas(gateway)
    for definition in catalog.definitions:
        gateway.sequences.record_ddl(definition.sql)
    gateway.views.create_or_defer(known for known in catalog.definitions if known.kind in ("TYPE", "MACRO"))


def create_gateway_objects(
    gateway: Gateway, finish: Callable[[], None] = lambda: None, *, is_changing: bool = False
) -> None:
    """Create the gateway's sequences, views and table macros, once the shards are up to date. Raises errors.Error.

    `finish` completes any remaining work on the shards. `is_changing` means that they may have DDL that the catalog
    lacks, so tables that do not match it are skipped.
    """
    if gateway.catalog.standby is None:
        gateway.sequences.restore()
        finish()
    else:  # A standby draws from no sequence, and may revert to a catalog with different ones.
        finish()
        gateway.sequences.restore()
    definitions = gateway.catalog.definitions
    gateway.views.create_stubs(gateway.catalog.grouped.values())
    if is_changing or gateway.catalogs.saved_ahead is not None:
        for table in tables_with_views(gateway.catalog):
            with suppress(ProgrammingError):
                gateway.views.show(table)
    else:
        gateway.views.create_all(tables_with_views(gateway.catalog))
    gateway.views.create_or_defer(known for known in definitions if known.kind in ("MACRO TABLE", "VIEW"))


def _create_schemas(gateway: Gateway) -> None:
    """Create the catalog's schemas in the gateway's DuckDB database, if they are missing."""
    schemas = [known.name for known in gateway.catalog.definitions if known.kind == "SCHEMA"]
    schemas += [table.schema for table in gateway.catalog.ready_tables()]
    for schema in dict.fromkeys(schemas):
        duck.execute(gateway.instance, f"CREATE SCHEMA IF NOT EXISTS {HOME}.{quote_identifier(schema)}")


def resolve_unfinished_tables(gateway: Gateway) -> None:
    """Finish decided table replacements, and remove tables that were being created or dropped."""
    if gateway.catalog.standby is not None:
        return
    unfinished: list[Table] = []
    for table in list(gateway.catalog.tables.values()):
        if table.state is TableState.DROPPING:
            staged = replacement(gateway, table)
            if staged is not None:
                finish_replacement(gateway, table, staged)
                continue
        if table.state is not TableState.READY:
            unfinished.append(table)
    sweep(gateway, unfinished)
