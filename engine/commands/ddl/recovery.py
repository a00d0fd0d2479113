"""Opening an existing database: what a crash interrupted is undone or finished, then everything is shown.

Promises: after it, each table is as before or as after the statement that was interrupted, its definition at least
(its rows too, if the statement was about one table as a whole). A standby leaves what its source had half done as it
is: the rest may still come.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress

from ...catalog.model import Table, TableState
from ...errors import Error, ProgrammingError
from ...gateway.gateway import Gateway
from ...gateway.home import HOME
from ...gateway.showing import shown_tables
from ...storage import duck
from ...storage.directory import DataDirectory
from ...transactions.transaction import State
from ...types import quote_identifier
from .dropped_indexes import drop_everywhere
from .shard_changes import redo
from .tables import finish_replacement, replacement, sweep
from .transactional.rollback import CatalogUndo

log = logging.getLogger("duckraft.recovery")


def recover(gateway: Gateway, directory: DataDirectory, *, loads_prepared: bool = True) -> None:
    """Attach the shards, finish what a crash interrupted, and show tables and definitions. Raises errors.Error.

    loads_prepared: False for a restart of DuckDB, through which prepared transactions keep their locks.
    """
    attach_shards(gateway, directory)
    dropped = gateway.transactions.recover(gateway.instance)
    settle_tables(gateway)
    show_all(gateway, lambda: redo(gateway))
    if dropped:
        drop_everywhere(gateway, dropped)
    if loads_prepared and gateway.catalog.prepares and gateway.catalog.standby is None:
        gateway.transactions.prepared.load(gateway.instance)
    settle_definitions(gateway)


def settle_definitions(gateway: Gateway) -> None:
    """Keep or undo what a transaction had defined that is no more. What fails now, the next change tries again."""
    uncommitted = gateway.catalog.uncommitted
    if uncommitted is None or gateway.catalog.standby is not None:
        return
    gateway.transactions.definitions = definitions = gateway.shared(CatalogUndo)
    transaction = gateway.transactions.active.get(uncommitted.transaction)
    if transaction is not None and transaction.state in (State.PREPARED, State.COMMITTING):
        return  # One that is committing through a restart of DuckDB may be about to become prepared.
    try:
        definitions.end()
    except Error as error:
        log.warning("could not roll back uncommitted DDL yet: %s", error.message)


def attach_shards(gateway: Gateway, directory: DataDirectory) -> None:
    """Attach the shards, and make what their logs may name. Raises errors.Error."""
    catalog = gateway.catalog
    directory.check_shard_files(known.file for known in catalog.shards if known.file)
    for known in catalog.shards:
        if known.file is not None:
            gateway.shard_files.attach(known.number, directory.path / known.file)
    _show_schemas(gateway)
    for definition in catalog.definitions:
        gateway.sequences.note_definition(definition.sql)
    gateway.views.await_definitions(known for known in catalog.definitions if known.kind in ("TYPE", "MACRO"))


def show_all(
    gateway: Gateway, finish: Callable[[], None] = lambda: None, *, is_changing: bool = False
) -> None:
    """Show sequences, tables, and what reads them, once the shards are up to date. Raises errors.Error.

    finish: does what is still to be done on the shards. is_changing: they may have DDL that the catalog lacks, so
    tables that do not match it are left out.
    """
    if gateway.catalog.standby is None:
        gateway.sequences.restore()
        finish()
    else:  # It draws from no sequence, and may go back to a catalog that has others.
        finish()
        gateway.sequences.restore()
    definitions = gateway.catalog.definitions
    gateway.views.show_over_groups(gateway.catalog.grouped.values())
    if is_changing or gateway.catalogs.noted is not None:
        for table in shown_tables(gateway.catalog):
            with suppress(ProgrammingError):
                gateway.views.show(table)
    else:
        gateway.views.show_all(shown_tables(gateway.catalog))
    gateway.views.await_definitions(known for known in definitions if known.kind in ("MACRO TABLE", "VIEW"))


def _show_schemas(gateway: Gateway) -> None:
    schemas = [known.name for known in gateway.catalog.definitions if known.kind == "SCHEMA"]
    schemas += [table.schema for table in gateway.catalog.ready_tables()]
    for schema in dict.fromkeys(schemas):
        duck.execute(gateway.instance, f"CREATE SCHEMA IF NOT EXISTS {HOME}.{quote_identifier(schema)}")


def settle_tables(gateway: Gateway) -> None:
    """Finish replacements that were decided; sweep away what was being made or dropped."""
    if gateway.catalog.standby is not None:
        return
    unfinished: list[Table] = []
    for table in list(gateway.catalog.tables.values()):
        if table.state is TableState.DROPPING:
            aside = replacement(gateway, table)
            if aside is not None:
                finish_replacement(gateway, table, aside)
                continue
        if table.state is not TableState.READY:
            unfinished.append(table)
    sweep(gateway, unfinished)
