"""The catalog file lowercases every letter of a reference to an object, whereas `fold` changes only A to Z.

Earlier releases look up grants, policies and options by that spelling, so it is translated on every read and write.
Objects such as `Ö` and `ö`, which it cannot tell apart, are stored by their folded names, and need format 16.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace

from ..access.roles import COLUMN, NEW_SEQUENCES, NEW_TABLES, RELATION, Object
from ..types import fold
from .capture import Key, capture_setting, lowered, streamed_keys
from .model import Catalog
from .objects import Table


def to_stored(catalog: Catalog) -> Catalog:
    """Return a catalog with its references spelled for the file."""
    return _respelled(catalog, {key: stored for stored, key in _by_stored_key(catalog).items()})


def from_stored(catalog: Catalog) -> Catalog:
    """Return a catalog that was read from a file, with its references folded."""
    return _respelled(catalog, _by_stored_key(catalog))


def table_key(catalog: Catalog, schema: str, name: str) -> Key:
    """Return the folded key of a table that another node or the WAL may name in lowercase."""
    key = fold(schema), fold(name)
    if key in catalog.tables or (schema + name).isascii():
        return key
    return next((known for known in (*catalog.tables, *catalog.grouped) if lowered(known) == key), key)


def _by_stored_key(catalog: Catalog) -> dict[Object, Object]:
    """Map the stored key of each object to its folded key, where the two differ."""
    stored_keys = _lowered_keys(catalog)
    counts = Counter(stored_keys.values())
    return {stored: key for key, stored in stored_keys.items() if stored != key and counts[stored] == 1}


def has_case_variants(catalog: Catalog) -> bool:
    """Return whether the names of two objects differ only in the case of letters other than A to Z."""
    stored_keys = _lowered_keys(catalog)
    return len(set(stored_keys.values())) < len(stored_keys)


def _lowered_keys(catalog: Catalog) -> dict[Object, Object]:
    """Map the folded key of each object or column whose name is not ASCII to that key in lowercase."""
    stored_keys = {
        (kind, schema, name): (kind, schema.lower(), name.lower())
        for kind, schema, name in catalog.objects()
        if not (schema + name).isascii()
    }
    for table in (*catalog.tables.values(), *(entry.table for entry in catalog.grouped.values())):
        is_ascii = (table.schema + table.name).isascii()
        for column in table.columns:
            if not (is_ascii and column.name.isascii()):
                stored = COLUMN + column.name.lower(), table.schema.lower(), table.name.lower()
                stored_keys[COLUMN + fold(column.name), *table.key] = stored
    return stored_keys


def _respelled(catalog: Catalog, spellings: Mapping[Object, Object]) -> Catalog:
    """Replace each reference that is a key of `spellings`."""
    if not spellings:
        return catalog

    def of_object(key: Object) -> Object:
        if key[0] in (NEW_TABLES, NEW_SEQUENCES):
            return key[0], of_object(("SCHEMA", "main", key[1]))[2], key[2]
        return spellings.get(key, key)

    def of_relation(key: Key) -> Key:
        return of_object((RELATION, *key))[1:]

    def of_list(names: str) -> str:
        keys = set(map(of_relation, streamed_keys(names)))
        return names if keys == streamed_keys(names) else capture_setting(keys)

    def of_table(table: Table) -> Table:
        columns = tuple(
            replace(column, enum=of_object(("TYPE", column.enum[0], column.enum[1]))[1:])
            if column.enum
            else column
            for column in table.columns
        )
        return table if columns == table.columns else replace(table, columns=columns)

    access, resharding = catalog.access, catalog.resharding
    return replace(
        catalog,
        tables={key: of_table(table) for key, table in catalog.tables.items()},
        grouped={key: replace(entry, table=of_table(entry.table)) for key, entry in catalog.grouped.items()},
        definitions=tuple(
            replace(entry, needs=tuple(map(of_object, entry.needs))) for entry in catalog.definitions
        ),
        sequences=tuple(
            replace(entry, owner=entry.owner and of_relation(entry.owner)) for entry in catalog.sequences
        ),
        access=replace(
            access,
            grants={of_object(key): granted for key, granted in access.grants.items()},
            owners={of_object(key): owner for key, owner in access.owners.items()},
            row_security={of_object(key): security for key, security in access.row_security.items()},
        ),
        options={
            of_relation(key): replace(options, rollup_of=of_list(options.rollup_of))
            for key, options in catalog.options.items()
        },
        archive=replace(catalog.archive, capture=of_list(catalog.archive.capture)),
        resharding=replace(
            resharding,
            tasks=tuple(
                replace(task, names=tuple(map(of_relation, task.names))) for task in resharding.tasks
            ),
            shadows=tuple(
                replace(shadow, names=tuple(map(of_relation, shadow.names))) for shadow in resharding.shadows
            ),
        ),
    )
