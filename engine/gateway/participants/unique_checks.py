"""Checks a table's local keys after every write to one of its shards.

The writer has locked its rows, so no concurrent transaction can add one of their values. A small table is grouped by
the key. In a large one, the hashes of the new rows are looked up in the key map, and only the candidates are compared.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

from ...adapter import duck, settings
from ...catalog.objects import KeyKind, Table, UniqueKey
from ...errors import Error, IntegrityError, Violated
from ...parser.reader import Reader
from ...storage import key_map
from ...storage.mapped_keys import MappedKey, mapped_key
from ...types import quote_identifier
from ..schema.columns import described_columns
from ..shards.definitions import constraints_of, unique_indexes
from ..shards.names import table_on

if TYPE_CHECKING:
    from ...storage.hash_runs import Words
    from ...transactions.writer import ShardWriter
    from ..gateway import Gateway

_PLAIN = re.compile(r"[a-z_][a-z0-9_]*")
_SUSPECTS_PER_QUERY = 1 << 18


def keys_on_shards(gateway: Gateway, table: Table) -> Sequence[UniqueKey]:
    """Return the keys that each shard enforces alone, also of a distributed or legacy table. Raises errors.Error."""
    if table.has_bare_shards and not table.is_distributed:
        return table.local_keys
    with gateway.internal_connection() as connection:
        constraints = [
            constraint
            for constraint in constraints_of(connection, table)
            if constraint.kind in ("PRIMARY KEY", "UNIQUE")
        ]
        indexes = unique_indexes(connection, table)
    return [
        *(
            UniqueKey(constraint.name, KeyKind(constraint.kind), constraint.columns)
            for constraint in constraints
        ),
        *indexes,
    ]


def takes_batches(gateway: Gateway, table: Table) -> bool:
    """Return whether loads into a table can lock their keys instead of the whole table.

    The values of its local keys must be readable from the new rows. A distributed table passes, since each group
    decides for itself.
    """
    if table.is_distributed:
        return True
    generated = described_columns(gateway, table).generated
    return table.has_bare_shards and all(
        name and name not in generated for key in table.local_keys for name in key.columns
    )


def check_keys(
    writer: ShardWriter,
    table: Table,
    keys: Sequence[UniqueKey],
    rows: int,
    refresh: Callable[[], None] | None = None,
) -> None:
    """Raise IntegrityError if a statement that has written `rows` rows has duplicated a value of these keys.

    `refresh` repeats all writes on a new snapshot. It is required if the writer's snapshot may predate the locks.
    """
    name, maps = table_on(writer.number, table.schema, table.name), writer.keyed.maps_of(table.key)
    writer.keyed.added_rows += rows
    if refresh is not None and writer.keyed.began_at != writer.store.key_maps.commits:
        if maps is not None and all(
            _is_certainly_unique(writer, maps, mapped_key(table, key)) for key in keys
        ):
            return
        writer.base = None
        refresh()
    is_large = maps is not None and (writer.keyed.added_rows > key_map.SMALL_ROWS or maps.is_large())
    for key in keys:
        mapped = mapped_key(table, key)
        with _default_settings(writer, mapped):
            if maps is not None and is_large and mapped in maps.keys:
                known = maps.current(mapped)
                parts = rows_with_hashes(known, mapped, _possible_duplicates(writer, known, mapped))
            else:
                parts = iter([name])
            value = next(filter(None, (_duplicate(writer.connection, mapped, part) for part in parts)), None)
        if value is not None:
            raise duplicate_error(table, key, value)


def _is_certainly_unique(writer: ShardWriter, maps: key_map.TableMaps, key: MappedKey) -> bool:
    """Return whether a writer's new values are certainly unique, in its own snapshot and in the latest one."""
    known = maps.current(key)
    with writer.store.key_maps.connect() as latest:
        return not any(
            duck.rows(latest, f"SELECT 1 FROM {rows} LIMIT 1") or _duplicate(writer.connection, key, rows)
            for rows in rows_with_hashes(known, key, _possible_duplicates(writer, known, key))
        )


def rows_with_hashes(known: key_map.KeyMap, key: MappedKey, hashes: Words) -> Iterator[str]:
    """Yield relations that together have the rows with these hashes."""
    for start in range(0, len(hashes), _SUSPECTS_PER_QUERY):
        some = hashes[start : start + _SUSPECTS_PER_QUERY]
        rows = known.table if (found := known.candidates(some.tolist())) is None else f"({found.query})"
        yield f"(FROM {rows} WHERE {key.row_hash} IN (SELECT unnest(CAST('{some.tolist()}' AS UBIGINT[]))))"


def _possible_duplicates(writer: ShardWriter, known: key_map.KeyMap, key: MappedKey) -> Words:
    """Return those hashes of the writer's new rows that another row may have."""
    import numpy as np

    from ...storage.hash_runs import NONE, duplicates

    found = [NONE]
    for hashes, earlier in writer.keyed.new_hashes(known.table, key):
        found += [duplicates(hashes), hashes[earlier.may_have(hashes) | known.runs.may_have(hashes)]]
    return np.concatenate(found)


def _duplicate(connection: duck.Connection, key: MappedKey, rows: str) -> Sequence[str] | None:
    """Return the lowest duplicate key value in a relation as strings, or None if there is none."""
    # The hash distinguishes strings that a collation considers equal.
    exact = [key.hash_of(key.parts)] if {"", "VARCHAR"} & set(key.types) else []
    present = " AND ".join(f"{part} IS NOT NULL" for part in key.parts)
    groups = f"FROM {rows} WHERE {present} GROUP BY {', '.join([*key.parts, *exact])} HAVING system.main.count(1) > 1"
    if not duck.rows(connection, f"SELECT 1 {groups} LIMIT 1"):
        return None
    texts = ", ".join(f"CAST({part} AS VARCHAR)" for part in key.parts)
    return duck.rows(connection, f"SELECT {texts} {groups} ORDER BY {', '.join(key.parts)} LIMIT 1")[0]


@contextmanager
def _default_settings(writer: ShardWriter, key: MappedKey) -> Iterator[None]:
    """Run the block with default settings, so that a unique key's expressions mean the same in every session."""
    own = () if key.is_plain else settings.current_overrides(writer.connection)
    try:
        with settings.overridden(writer.connection, (), own):
            yield
    except Error as error:
        error.position = None
        if own:
            writer.roll_back()
            settings.restore_overrides(writer.connection, own)
        raise


def duplicate_error(table: Table, key: UniqueKey, value: Sequence[str]) -> IntegrityError:
    """Return the error for a duplicate, with DuckDB's message and PostgreSQL's detail."""
    names = [column or _in_one_parenthesis(part) for column, part in zip(key.columns, key.parts, strict=True)]
    listed = ", ".join(f"{name}: {text}" for name, text in zip(names, value, strict=True))
    kind = "primary key" if key.kind is KeyKind.PRIMARY else "unique"
    return IntegrityError(
        f'Duplicate key "{listed}" violates {kind} constraint.',
        sqlstate="23505",
        detail=duplicate_detail(names, value),
        violated=Violated(table.schema, table.name, key.name),
    )


def _in_one_parenthesis(expression: str) -> str:
    """Strip redundant outer parentheses from a parenthesized expression, leaving one pair."""
    while (reader := Reader(expression)).symbol(1) == "(" and reader.closing(1) == reader.end - 2:
        expression = expression[1:-1].strip()
    return expression


def duplicate_detail(parts: Sequence[str], values: Sequence[str]) -> str:
    """Return PostgreSQL's DETAIL for a duplicate key, which ORMs parse. `format_key_parts` describes `parts`."""
    return f"Key ({format_key_parts(parts)})=({', '.join(values)}) already exists."


def format_key_parts(parts: Sequence[str]) -> str:
    """Format the parts of a key as PostgreSQL does. Each part is a column name or an `(expression)`."""
    return ", ".join(
        part[1:-1]
        if part[0] + part[-1] == "()"
        else part
        if _PLAIN.fullmatch(part)
        else quote_identifier(part)
        for part in parts
    )
