"""The catalog is stored as one JSON file, which is replaced atomically.

    {"checksum": "sha256:…", "format": 5, "catalog": {…}}

After a crash, the file holds either the old or the new catalog. Any outside modification, down to one bit, is detected
on reading. The three outer fields mean the same in every format, so that an old release can distinguish a newer file
from a damaged one.

Callers must hold the directory lock (`disk/directory.py`), and must not save concurrently. `codec.py` defines the
JSON.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from ..access.privileges import Privilege
from ..disk.directory import CATALOG_NAME, file_error, sync_directory, write_durably
from ..errors import CatalogFileError, InternalError, OperationalError, invariant
from ..version import __version__
from .archive_settings import ArchiveSettings
from .codec import MalformedCatalogError, catalog_from_json, catalog_pieces
from .model import Catalog
from .resharding import Resharding
from .sources import KafkaSource
from .stored_keys import has_case_variants
from .subscriptions import need_newest_format
from .triggers import triggers_of
from .uncommitted import committed_options

FORMAT = 5
"""This is the lowest format that is written. All formats up to `NEWEST_FORMAT` can be read.

Format 2 added sequences and comments, 3 the shards' logs (older directories have none), 4 roles, and 5 alert rules and
cluster state. An earlier release must not open a database and lose such data. Every new field therefore needs a new
format, unless losing it is harmless, as with `Column.enum`.
"""

FORMAT_WITH_PREPARED = 6
"""This format marks prepared transactions, whose locks earlier releases would not keep."""

FORMAT_WITH_GROUPS = 8
"""This format marks distributed tables, which earlier releases would lose. Format 7 stored less of their DDL."""

FORMAT_WITH_TASKS = 9
"""This format marks resharded databases, since earlier releases expect shard i of a table in file i.

It also records whether a table is pinned. In earlier formats, exactly the distributed tables count as pinned.
"""

FORMAT_WITH_KEYS = 10
"""This format marks cross-shard keys, triggers and uncommitted DDL, which earlier releases would not enforce or undo.
"""

FORMAT_WITH_ARCHIVE = 11
"""This format marks an archive, a standby, or a role with the BACKUP privilege.

Earlier releases would leave a gap in the archive, and allow writes to the standby.
"""

FORMAT_WITH_DISTRIBUTED_RULES = 12
"""This format marks keys or triggers that use distributed tables, which earlier releases would not enforce."""

FORMAT_WITH_SUBSCRIPTIONS = 13
"""This format marks subscriptions, which earlier releases would forget while their slots retain WAL."""

FORMAT_WITH_OPTIONS = 14
"""This format marks TTLs and materialized views, which earlier releases would treat as plain tables."""

FORMAT_WITH_BARE_SHARDS = 15
"""This format marks local keys or indexes that exist only in the catalog. Earlier releases expect them in DuckDB.

It also marks sort keys, priorities and concurrency limits, which they would forget.
"""

FORMAT_WITH_CASE_VARIANTS = 16
"""This format marks objects with names such as `Ö` and `ö`, which earlier releases would take for one."""

FORMAT_WITH_BARRIERS = 17
"""This format marks views with `security_barrier`, which earlier releases would not enforce."""

FORMAT_WITH_SOURCES = 18
"""This format marks Kafka sources, which earlier releases would forget."""

FORMAT_WITH_EQUAL_NULLS = 19
"""This format marks keys with NULLS NOT DISTINCT, which earlier releases would not enforce."""

FORMAT_WITH_SOURCE_OPTIONS = 20
"""This format marks sources that remove rows, or have one of `_SOURCE_OPTIONS`, which earlier releases would ignore."""

NEWEST_FORMAT = FORMAT_WITH_SOURCE_OPTIONS

_SOURCE_OPTIONS = (
    "on_conflict",
    "version_column",
    "epoch_unit",
    "date_order",
    "unknown_fields",
    "key_format",
)
_AS_STORED = json.JSONEncoder()
_CANONICAL = json.JSONEncoder(sort_keys=True, separators=(",", ":"))


class CatalogStore:
    """This manages a data directory's catalog file. `format` is the file's, once it has been read or written."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / CATALOG_NAME
        self.format = FORMAT
        self._failure: OSError | None = None

    def create(self, catalog: Catalog) -> None:
        """Write the first catalog of a new database.

        Raises CatalogFileError if one exists, and otherwise like `save`.
        """
        if self.path.exists():
            raise CatalogFileError(
                f'"{self.path}" already exists',
                hint="This directory already contains a database. Open it, or specify an empty directory.",
            )
        self.save(catalog)

    def load(self) -> Catalog:
        """Read the catalog.

        Raises CatalogFileError for a file that is missing, damaged or of a newer format, and OperationalError for one
        that the system does not let us read.
        """
        try:
            raw = self.path.read_bytes()
            # A killed process may have renamed the file without an fsync, and from now on it must be durable.
            sync_directory(self.path.parent)
        except FileNotFoundError:
            raise CatalogFileError(
                f'catalog file "{self.path}" is missing',
                hint="Check the path, or restore the directory from a backup.",
            ) from None
        except OSError as error:
            raise file_error(error, f'cannot read the catalog file "{self.path}"') from None
        try:
            self.format, catalog = _decode_with_format(raw)
        except MalformedCatalogError as error:
            raise CatalogFileError(
                f'catalog file "{self.path}" is damaged: {error}',
                hint="Restore the directory from a backup. Nothing was changed.",
            ) from None
        except NewerFormatError as error:
            raise CatalogFileError(
                f'catalog file "{self.path}" has format {error.found}; '
                f"duckraft {__version__} reads formats up to {NEWEST_FORMAT}",
                hint="Upgrade duckraft to the version that wrote this database, or a later one.",
            ) from None
        return catalog

    def save(self, catalog: Catalog) -> None:
        """Replace the catalog on disk, durably.

        Raises OperationalError, after which the old catalog still applies unless `outcome_known` is False. In that case
        the file is the new one but a power cut may revert it, and all further saves fail.
        """
        if self._failure is not None:
            raise OperationalError(
                f'could not fsync catalog file "{self.path}": {self._failure.strerror}',
                sqlstate="58030",
                hint="Check the disk, then reopen the database to recover what is on disk.",
            )
        new = self.path.with_name(f"{CATALOG_NAME}.new")
        try:
            write_durably(new, encode(catalog), 0o600)  # The file contains password verifiers.
            new.replace(self.path)
        except OSError as error:
            with suppress(OSError):
                new.unlink(missing_ok=True)
            raise file_error(
                error, f'could not write catalog file "{self.path}"; the previous version remains in effect'
            ) from None
        try:
            sync_directory(self.path.parent)
        except OSError as error:
            self._failure = error
            raise OperationalError(
                f'could not fsync the change to catalog file "{self.path}": {error.strerror}',
                sqlstate="40003",
                hint="Check the disk, then reopen the database and check whether the change was applied.",
                outcome_known=False,
            ) from None
        self.format = _format_of(catalog)


class MemoryCatalogStore:
    """This offers the interface of `CatalogStore` for an in-memory database."""

    def __init__(self) -> None:
        self._catalog: Catalog | None = None

    def create(self, catalog: Catalog) -> None:
        """Store the first catalog."""
        invariant(self._catalog is None, "the catalog in memory is made twice")
        self._catalog = catalog

    def load(self) -> Catalog:
        """Return the most recently stored catalog."""
        if self._catalog is None:
            raise InternalError("in-memory catalog read before it was created")
        return self._catalog

    def save(self, catalog: Catalog) -> None:
        """Replace the stored catalog."""
        self._catalog = catalog


class NewerFormatError(ValueError):
    """The file is intact, but a later version of duckraft wrote it."""

    def __init__(self, found: int) -> None:
        super().__init__(f"format {found}")
        self.found = found


def encode(catalog: Catalog) -> bytes:
    """Serialize a catalog to the bytes of its file: JSON with a checksum and format number."""
    return _wrap_encoded(_format_of(catalog), *catalog_pieces(catalog, _AS_STORED, _CANONICAL))


def for_archive(data: bytes) -> bytes:
    """Remove the passwords of subscriptions and sources from an encoded catalog."""

    def stripped(catalog: Catalog) -> Catalog:
        if (uncommitted := catalog.uncommitted) is not None:
            levels = tuple(replace(level, before=stripped(level.before)) for level in uncommitted.levels)
            catalog = replace(catalog, uncommitted=replace(uncommitted, levels=levels))
        return replace(
            catalog,
            subscriptions=tuple(subscription.without_password() for subscription in catalog.subscriptions),
            sources=tuple(source.without_passwords() for source in catalog.sources),
        )

    return encode(stripped(decode(data))) if b'"conninfo"' in data or b'"brokers"' in data else data


def source_format(source: KafkaSource) -> int:
    """Return the earliest format that can represent a source."""
    is_newer = source.removes_rows or any(map(source.option, _SOURCE_OPTIONS))
    return FORMAT_WITH_SOURCE_OPTIONS if is_newer else FORMAT_WITH_SOURCES


def _format_of(catalog: Catalog) -> int:
    """Return the earliest format that can represent the catalog, so that as many releases as possible can read it."""
    levels = () if catalog.uncommitted is None else catalog.uncommitted.levels
    if FORMAT_WITH_SOURCE_OPTIONS in map(source_format, catalog.sources):
        return FORMAT_WITH_SOURCE_OPTIONS
    if any(map(_has_equal_nulls, (catalog, *(level.before for level in levels)))):
        return FORMAT_WITH_EQUAL_NULLS
    if catalog.sources:
        return FORMAT_WITH_SOURCES
    if catalog.access.has_barriers or any(level.before.access.has_barriers for level in levels):
        return FORMAT_WITH_BARRIERS
    if has_case_variants(catalog):
        return FORMAT_WITH_CASE_VARIANTS
    if _relies_on_bare_shards(catalog) or _has_sort_keys(catalog) or catalog.access.needs_newest_format:
        return FORMAT_WITH_BARE_SHARDS
    if need_newest_format(catalog.subscriptions) or any(map(catalog.subscription_of, catalog.options)):
        return FORMAT_WITH_BARE_SHARDS
    if any(
        options.rollup_of for options in (*catalog.options.values(), *committed_options(catalog).values())
    ):
        return FORMAT_WITH_BARE_SHARDS
    if catalog.options or committed_options(catalog) or catalog.archive.capture:
        return FORMAT_WITH_OPTIONS
    if catalog.subscriptions:
        return FORMAT_WITH_SUBSCRIPTIONS
    if catalog.grouped and _has_distributed_rules(catalog):
        return FORMAT_WITH_DISTRIBUTED_RULES
    has_backup_role = any(Privilege.BACKUP in role.system for role in catalog.access.roles.values())
    if catalog.archive != ArchiveSettings() or catalog.standby is not None or has_backup_role:
        return FORMAT_WITH_ARCHIVE
    if _has_cross_shard_keys(catalog) or any(known.kind == "TRIGGER" for known in catalog.definitions):
        return FORMAT_WITH_KEYS
    if catalog.uncommitted is not None or any(sequence.identity for sequence in catalog.sequences):
        return FORMAT_WITH_KEYS
    has_pinned_local = any(table.is_pinned for table in catalog.tables.values())
    has_unpinned_distributed = any(
        not distributed.table.is_pinned for distributed in catalog.grouped.values()
    )
    if catalog.resharding != Resharding() or has_pinned_local or has_unpinned_distributed:
        return FORMAT_WITH_TASKS
    if catalog.grouped or catalog.strays:
        return FORMAT_WITH_GROUPS
    return FORMAT_WITH_PREPARED if catalog.prepares else FORMAT


def _relies_on_bare_shards(catalog: Catalog) -> bool:
    """Return whether any table has indexes or per-shard unique keys that only the catalog, not DuckDB, knows.

    Resharding's table copies count too, as do the states to which uncommitted DDL may roll back.
    """
    shadows = (table for shadow in catalog.resharding.shadows for table in shadow.tables)
    levels = () if catalog.uncommitted is None else catalog.uncommitted.levels
    return any(table.indexes or table.local_keys for table in (*catalog.tables.values(), *shadows)) or any(
        _relies_on_bare_shards(level.before) for level in levels
    )


def _has_equal_nulls(catalog: Catalog) -> bool:
    """Return whether any table has a key with NULLS NOT DISTINCT."""
    tables = (*catalog.tables.values(), *(distributed.table for distributed in catalog.grouped.values()))
    return any(key.nulls_equal for table in tables for key in table.unique_keys)


def _has_sort_keys(catalog: Catalog) -> bool:
    """Return whether any table or incremental view has a sort key."""
    options = (*catalog.options.values(), *committed_options(catalog).values())
    return any(table_options.sort_key for table_options in options) or any(
        table.sort_key for table in catalog.listed_tables()
    )


def _has_distributed_rules(catalog: Catalog) -> bool:
    """Return whether a trigger, or a key that duckraft enforces, involves a distributed table."""
    used = {table.key for table in catalog.listed_tables() if table.enforced_keys}
    used.update(key.parent_key for table in catalog.ready_tables() for key in table.foreign_keys)
    used.update(
        name[1:] for trigger in triggers_of(catalog) for name in (trigger.table, *trigger.definition.needs)
    )
    return not used.isdisjoint(catalog.grouped)


def _has_cross_shard_keys(catalog: Catalog) -> bool:
    """Return whether duckraft enforces any key other than simple foreign keys between reference tables."""
    for table in catalog.tables.values():
        if table.unique_keys:
            return True
        for key in table.foreign_keys:
            actions = {key.on_delete, key.on_update}
            is_new = "SET DEFAULT" in actions or (
                key.deferrable and not actions.isdisjoint(("CASCADE", "SET NULL"))
            )
            if is_new or not (table.is_reference and catalog.tables.get(key.parent_key, table).is_reference):
                return True
    return False


def decode(raw: bytes) -> Catalog:
    """Decode the contents of a catalog file. Raises MalformedCatalogError or NewerFormatError."""
    return _decode_with_format(raw)[1]


def _decode_with_format(raw: bytes) -> tuple[int, Catalog]:
    """Validate the contents of a catalog file, and return its format and catalog."""
    try:
        outer = json.loads(raw)
    except ValueError, RecursionError:
        raise MalformedCatalogError("it is truncated or not valid JSON") from None
    if not isinstance(outer, dict) or outer.keys() != {"checksum", "format", "catalog"}:
        raise MalformedCatalogError("it is JSON, but not a catalog")
    found, body = outer["format"], outer["catalog"]
    if outer["checksum"] != _checksum(found, [_CANONICAL.encode(body).encode()]):
        raise MalformedCatalogError("its checksum is wrong")
    if type(found) is not int or found < 1:
        raise MalformedCatalogError(f"its format is {found!r}")
    if found > NEWEST_FORMAT:
        raise NewerFormatError(found)
    # The checksum covers only values. A change of whitespace preserves it, but still shows that the file was modified.
    if raw != _envelope(found, body):
        raise MalformedCatalogError("its checksum is valid, but its content is not as duckraft writes it")
    return found, catalog_from_json(body)


def _envelope(number: int, body: Any) -> bytes:
    """Return the exact bytes that a catalog file has for this format number and JSON body."""
    return _wrap_encoded(number, [_AS_STORED.encode(body).encode()], [_CANONICAL.encode(body).encode()])


def _wrap_encoded(number: int, stored: Iterable[bytes], canonical: Iterable[bytes]) -> bytes:
    """Wrap an encoded catalog in the file's outer JSON object, with its checksum and format number."""
    head = f'{{"checksum": "{_checksum(number, canonical)}", "format": {number}, "catalog": '
    return b"".join([head.encode(), *stored, b"}\n"])


def _checksum(number: Any, canonical: Iterable[bytes]) -> str:
    """Return the checksum of the format and catalog, which ignores whitespace and field order."""
    import hashlib  # Imported lazily: an in-memory database needs no OpenSSL.

    digest = hashlib.sha256(f"[{_CANONICAL.encode(number)},".encode())
    for piece in (*canonical, b"]"):
        digest.update(piece)
    return f"sha256:{digest.hexdigest()}"
