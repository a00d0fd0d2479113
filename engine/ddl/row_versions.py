"""Lets DDL succeed although other sessions keep old row versions of its table alive.

A DuckDB snapshot covers a whole shard, so a long reader of one table retains the old versions of all. DuckDB then
refuses to index or verify a column that was updated, and counts deleted rows as duplicates. A fresh copy of the table
has no old versions. It has the same rows, so the copy is not logged, and each replica makes one only if it needs to.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress

from ..adapter import duck, settings
from ..catalog.objects import Table
from ..errors import Error, IntegrityError
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..gateway.shards.definitions import has_deleted_rows, linked_tables
from ..gateway.shards.names import use_shard
from .blueprints import Blueprint, blueprint_of

_OUTSTANDING_UPDATES = "with outstanding updates"
_SHORT_TRANSACTION_S = 0.05


def retry_on_old_versions(gateway: Gateway, table: Table | None, run: Callable[[], Result]) -> Result:
    """Run DDL on an exclusively locked table, and retry it if old row versions may have made it fail.

    The first retry follows a pause, and the second a rewrite of the table. Raises errors.Error.
    """
    if table is None:
        return run()
    try:
        return run()
    except Error as error:
        if not may_be_from_old_versions(gateway, table, error):
            raise
    time.sleep(_SHORT_TRANSACTION_S)  # Most versions are soon discarded, which saves the copy.
    try:
        return run()
    except Error as error:
        if not may_be_from_old_versions(gateway, table, error) or not rewrite(gateway, table):
            raise
    return run()


def is_about_rows(error: Error) -> bool:
    """Return whether a DDL error is of a kind that old row versions cause."""
    return isinstance(error, IntegrityError) or _OUTSTANDING_UPDATES in error.message


def may_be_from_old_versions(gateway: Gateway, table: Table, error: Error) -> bool:
    """Return whether old row versions of a table may have caused a DDL error."""
    if not isinstance(error, IntegrityError):
        return is_about_rows(error)
    if table.has_bare_shards and error.sqlstate == "23505":
        return False
    with gateway.internal_connection() as connection:
        return has_deleted_rows(connection, table)


def rewrite(gateway: Gateway, table: Table) -> bool:
    """Replace each shard of a table with a copy without old row versions, and return whether that worked.

    The table must have no writers.
    """
    with suppress(Error):  # The original DDL error is more useful.
        with gateway.internal_connection() as connection:
            if table.key in linked_tables(connection):
                return False
            blueprint = blueprint_of(connection, table)
        gateway.transactions.note_ddl({table.key})
        for home in table.shard_numbers:
            _rewrite_shard(gateway, blueprint, home)
        return True
    return False


def _rewrite_shard(gateway: Gateway, blueprint: Blueprint, home: int) -> None:
    """Replace a table on one shard with a copy that has no old row versions, in an unlogged transaction."""
    with gateway.internal_connection() as connection, gateway.versions.changing([home]):
        settings.apply_baseline(connection)
        use_shard(connection, home)
        # After an error, closing the connection rolls back.
        for sql in ("BEGIN", *blueprint.rewrite_statements(gateway, home)):
            duck.execute(connection, sql)
        with gateway.transactions.stores[home].key_maps.committing([blueprint.table.key[1]]):
            duck.execute(connection, "COMMIT")
