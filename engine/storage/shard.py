"""Creates the DuckDB file of a shard, names it, and records in it which WAL entries it contains.

DuckDB's own WAL is disabled. Commits go to duckraft's WAL (`wal/log.py`), and reach the file at a checkpoint. The file
records the last WAL entry that it contains.

A shard file also records its database ID and shard number. If these are wrong or missing, the file is rejected and
never written. Only `create` creates a file. `catalog` knows a shard's tables, and `disk/directory.py` locks the
directory.
"""

from __future__ import annotations

import time
from contextlib import suppress
from pathlib import Path

from ..adapter import duck
from ..adapter.error_monitor import OUT_OF_MEMORY
from ..errors import CatalogFileError, DirectoryInUseError, Error, MissingShardFileError, invariant
from ..types import fold, quote_identifier, quote_string
from .checkpoint_mark import is_checkpoint_mark

PREFIX = "duckraft_"
"""Shards are attached under names with this prefix."""
REFERENCE_ALIAS = f"{PREFIX}ref"

_CHECKPOINT_TIMEOUT_S = 5.0
_CHECKPOINT_RETRY_S = 0.01

ROW_GROUP_ROWS = duck.DEFAULT_ROW_GROUP_ROWS // 4
"""A shard's new row groups have this many rows.

DuckDB checks every vector of a row group for deleted rows before it applies a filter. In a table that keeps changing,
a lookup therefore takes time in proportion to this number, for each sorted run.
"""


def alias(number: int) -> str:
    """Return the database name under which a shard is attached. The reference shard is −1."""
    return REFERENCE_ALIAS if number < 0 else f"{PREFIX}s{number}"


def number_of(name: str) -> int | None:
    """Return the shard number for an attached database name, or None if it is not a shard's."""
    number = name.removeprefix(f"{PREFIX}s")
    return -1 if name == REFERENCE_ALIAS else int(number) if number != name and number.isdecimal() else None


def qualified(number: int, schema: str, name: str) -> str:
    """Return the fully qualified, quoted name of a table on a shard."""
    return f"{alias(number)}.{quote_identifier(schema)}.{quote_identifier(name)}"


def create(connection: duck.Connection, number: int, path: Path | None, database_id: str) -> None:
    """Create and attach a shard, replacing any leftover file at `path`. If `path` is None, the shard is in memory."""
    if path is not None and path.exists():
        # A crash between creating the file and adding it to the catalog leaves a file without rows.
        _remove(path)
        _remove(_wal_of(path))
    target = ":memory:" if path is None else str(path)
    duck.execute(connection, f"ATTACH {quote_string(target)} AS {alias(number)}{_options(path)}")
    schema = f"{alias(number)}.duckraft"
    duck.execute(connection, f"CREATE SCHEMA {schema}")
    identity = f"{quote_string(database_id)} AS database_id, CAST({number} AS INTEGER) AS shard"
    duck.execute(connection, f"CREATE TABLE {schema}.identity AS SELECT {identity}")
    duck.execute(connection, f"CREATE TABLE {schema}.applied (sequence BIGINT)")
    if path is not None:
        _checkpoint(connection, number)


def _checkpoint(connection: duck.Connection, number: int) -> None:
    """Checkpoint a new shard, retrying on conflicts. Raises errors.Error.

    A catalog query such as `duckdb_tables()` briefly opens a transaction in every attached database, which blocks
    checkpoints.
    """
    ends_at = time.monotonic() + _CHECKPOINT_TIMEOUT_S
    while True:
        try:
            duck.execute(connection, f"CHECKPOINT {alias(number)}")
        except Error as error:
            if error.sqlstate != "40001" or time.monotonic() > ends_at:
                raise
            time.sleep(_CHECKPOINT_RETRY_S)
        else:
            return


def _options(path: Path | None) -> str:
    """Return the ATTACH options, which also disable a file's own WAL and upgrade an older storage format."""
    options = f"ROW_GROUP_SIZE {ROW_GROUP_ROWS}, STORAGE_VERSION '{duck.STORAGE_VERSION}'"
    return f" ({options})" if path is None else f" ({options}, RECOVERY_MODE 'no_wal_writes')"


def last_applied(connection: duck.Connection, number: int) -> int:
    """Return the sequence of the last WAL entry in a shard's file, or 0. Raises errors.Error."""
    found: int = duck.rows(
        connection, f"SELECT coalesce(system.main.max(sequence), 0) FROM {alias(number)}.duckraft.applied"
    )[0][0]
    return found


def record_applied(connection: duck.Connection, number: int, sequence: int) -> None:
    """Record the last applied WAL entry in the shard. Raises errors.Error."""
    duck.execute(connection, f"INSERT INTO {alias(number)}.duckraft.applied VALUES ({sequence:d})")


def prune_applied(connection: duck.Connection, number: int, last: int) -> None:
    """Delete the WAL positions before `last` from a shard's bookkeeping table `applied`. Raises errors.Error."""
    duck.execute(connection, f"DELETE FROM {alias(number)}.duckraft.applied WHERE sequence < {last}")


def record_token(connection: duck.Connection, number: int, last: int, token: int) -> None:
    """Store a checkpoint's positive token beside the shard's position `last`. Raises errors.Error.

    It takes the form of a negative position, so that `prune_applied` removes it in every release.
    """
    duck.execute(connection, f"INSERT INTO {alias(number)}.duckraft.applied VALUES ({last}), ({-token})")


def token_of(connection: duck.Connection, number: int) -> int | None:
    """Return the token of a shard's last checkpoint, or None if it has none. Raises errors.Error."""
    found = duck.rows(
        connection, f"SELECT -sequence FROM {alias(number)}.duckraft.applied WHERE sequence < 0"
    )
    return int(found[0][0]) if len(found) == 1 else None


def stored_rows(connection: duck.Connection, number: int) -> dict[tuple[str, str], int]:
    """Return the rows of each table of a shard, with the deleted ones that are not freed yet. Raises errors.Error."""
    found = duck.rows(
        connection,
        "SELECT schema_name, table_name, estimated_size FROM system.main.duckdb_tables()"
        f" WHERE database_name = {quote_string(alias(number))}",
    )
    return {(fold(schema), fold(name)): rows for schema, name, rows in found}


def last_schema_change(connection: duck.Connection, number: int) -> int:
    """Return the number of the last schema change that the shard has applied, or 0."""
    found = duck.rows(
        connection,
        "SELECT 1 FROM system.main.duckdb_tables()"
        " WHERE database_name = ? AND schema_name = 'duckraft' AND table_name = 'changes'",
        [alias(number)],
    )
    if not found:
        return 0
    last: int = duck.rows(connection, f"SELECT last FROM {alias(number)}.duckraft.changes")[0][0]
    return last


def discard(connection: duck.Connection, number: int, path: Path | None) -> None:
    """Detach and delete an unfinished shard, which has no rows. This never raises."""
    with suppress(Error):
        duck.execute(connection, f"DETACH {alias(number)}")
    if path is not None:
        _remove(path)
        _remove(_wal_of(path))


def _remove(path: Path) -> None:
    """Delete a file if it exists, ignoring all errors."""
    with suppress(OSError):
        path.unlink(missing_ok=True)


def attach(connection: duck.Connection, number: int, path: Path, database_id: str) -> None:
    """Attach an existing shard file after checking that it is the one the catalog means.

    Raises MissingShardFileError or CatalogFileError, each with the file's name and what to do.
    """
    wal = _wal_of(path)
    if wal.exists() and is_checkpoint_mark(wal):
        _remove(wal)
    elif wal.exists():
        raise CatalogFileError(
            f'another program has written to the shard file "{path}": found "{wal}"',
            hint="Changes made outside duckraft are not in its WAL. Restore the directory from a backup.",
        )
    _attach(connection, number, path, database_id, _options(path))


def position_of_file(connection: duck.Connection, number: int, path: Path, database_id: str) -> int:
    """Attach a shard file briefly, and return the sequence of the last WAL entry that it contains, or 0.

    Raises the same errors as `attach`.
    """
    attach(connection, number, path, database_id)
    try:
        return last_applied(connection, number)
    finally:
        duck.clean_up(connection, f"DETACH {alias(number)}")


def convert(connection: duck.Connection, number: int, path: Path, database_id: str) -> None:
    """Migrate a shard file from DuckDB's own WAL to duckraft's, which must be empty.

    DuckDB's WAL is checkpointed into the file, which is then detached. The migration is idempotent. Raises the same
    errors as `attach`.
    """
    _attach(connection, number, path, database_id, "")
    try:
        duck.execute(
            connection, f"CREATE TABLE IF NOT EXISTS {alias(number)}.duckraft.applied (sequence BIGINT)"
        )
        if applied := last_applied(connection, number):
            raise CatalogFileError(
                f'shard file "{path}" is at WAL entry {applied}, but the catalog predates the WAL',
                hint="The files are from different points in time. Restore the directory from one backup.",
            )
        duck.execute(connection, f"CHECKPOINT {alias(number)}")
    finally:
        duck.clean_up(connection, f"DETACH {alias(number)}")
    wal = _wal_of(path)
    invariant(not wal.exists() or wal.stat().st_size == 0, "a checkpoint leaves nothing in DuckDB's log")
    _remove(wal)


def _wal_of(path: Path) -> Path:
    """Return the path of DuckDB's own WAL for a file."""
    return path.with_name(f"{path.name}.wal")


def _attach(connection: duck.Connection, number: int, path: Path, database_id: str, options: str) -> None:
    """Attach a shard file with these options, and verify its database ID and shard number. Raises errors.Error."""
    if not path.exists():
        raise MissingShardFileError(
            f'shard file "{path}" is missing',
            hint="Restore the whole directory, including this file, from a backup.",
        )
    try:
        duck.execute(connection, f"ATTACH {quote_string(str(path))} AS {alias(number)}{options}")
        found = duck.rows(connection, f"SELECT database_id, shard FROM {alias(number)}.duckraft.identity")
    except Error as error:
        if error.sqlstate == OUT_OF_MEMORY:
            raise
        if "Unique file handle conflict" in error.message:
            raise DirectoryInUseError(
                f'shard file "{path}" is still open in this process', hint="Close what has attached it."
            ) from None
        raise CatalogFileError(
            f'shard file "{path}" cannot be used: {error.message}',
            hint="The file is damaged or not a shard of this database. Restore the directory from a backup.",
        ) from None
    if found != [(database_id, number)]:
        raise CatalogFileError(
            f'shard file "{path}" belongs to another database or shard: found {found}, expected '
            f"[({database_id!r}, {number})]",
            hint="Files of different databases were mixed. Restore the directory from one backup.",
        )


def use(connection: duck.Connection, number: int) -> None:
    """Make a connection resolve unqualified table names in one shard. Raises errors.Error."""
    duck.execute(connection, f"SET search_path = '{search_path(number)}'")


def search_path(number: int) -> str:
    """Return the search path that resolves unqualified names in one shard and the reference shard."""
    return f"{alias(number)}.main,{REFERENCE_ALIAS}.main,memory.main"
