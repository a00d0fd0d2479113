"""Lists the keys of a table that can have key maps, with the SQL that hashes their values.

The hash is DuckDB's own. It is never stored, so it may change with DuckDB's version.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from ..adapter import duck
from ..catalog.objects import Table, UniqueKey
from ..lazy import dataclass
from ..parser.mentions import identifiers
from ..types import fold, quote_identifier

if TYPE_CHECKING:
    import pyarrow as pa

    from .hash_runs import Words

_CHUNK_ROWS = 1 << 21


@dataclass(frozen=True, slots=True)
class MappedKey:
    """A `MappedKey` is a list of columns or expressions by which rows are looked up.

    `columns` and `types` have the lowercase names and the types, with "" for an expression. `parts` has every element
    as SQL. `condition` is the predicate of a partial key. With `nulls_equal`, a NULL is hashed like any value.
    """

    columns: tuple[str, ...]
    types: tuple[str, ...]
    parts: tuple[str, ...]
    condition: str = ""
    nulls_equal: bool = False

    @property
    def is_plain(self) -> bool:
        """Return whether the key consists only of columns, and covers exactly the rows without a NULL in them."""
        return all(self.columns) and not (self.condition or self.nulls_equal)

    @property
    def words(self) -> set[str]:
        """Return the lowercase names of all columns, functions and types that the key may use."""
        if self.is_plain:
            return set(self.columns)
        return {name for text in (*self.parts, self.condition) for name in identifiers(text)}

    @property
    def row_hash(self) -> str:
        """Return SQL for the hash of a row's key, which is 0 if the row has no key value."""
        present = "true" if self.nulls_equal else " AND ".join(f"{part} IS NOT NULL" for part in self.parts)
        hashed = f"CASE WHEN {present} THEN {self.hash_of(self.parts)} ELSE 0 END"
        return f"CASE WHEN {self.condition} THEN {hashed} ELSE 0 END" if self.condition else hashed

    def hash_of(self, values: Sequence[str]) -> str:
        """Return SQL for the hash of a value, given SQL for its parts. Strings count bytewise, and no hash is 0."""
        return f"(system.main.hash({', '.join(map(bytewise, values, self.types, strict=True))}) | 1)"


def mapped_key(table: Table, key: UniqueKey | Sequence[str]) -> MappedKey:
    """Build a hash index's definition (columns, types, SQL, predicate) from a unique key or column names."""
    columns = tuple(map(fold, key.columns if isinstance(key, UniqueKey) else key))
    known = {fold(column.name): column for column in table.columns}
    expressions, condition = (key.parts, key.condition) if isinstance(key, UniqueKey) else (key, "")
    parts = (
        quote_identifier(known[name].name) if name else part
        for name, part in zip(columns, expressions, strict=True)
    )
    types = tuple(name and known[name].type for name in columns)
    return MappedKey(columns, types, tuple(parts), condition, isinstance(key, UniqueKey) and key.nulls_equal)


def hides_rowid(table: Table) -> bool:
    """Return whether a table has a column named rowid, so that DuckDB's own cannot be read."""
    return any(fold(column.name) == "rowid" for column in table.columns)


def mapped_keys(table: Table) -> tuple[MappedKey, ...]:
    """Return the keys by which a table's rows can be hash-indexed: unique keys, then column-only indexes.

    There are none if one of its columns hides DuckDB's rowid.
    """
    if hides_rowid(table):
        return ()
    indexed = [index.columns for index in table.indexes if all(index.columns)]
    keys: list[UniqueKey | Sequence[str]] = [*table.unique_keys, *indexed]
    return tuple(dict.fromkeys(mapped_key(table, key) for key in keys))


def hashed_rows(
    connection: duck.Connection, table: str, key: MappedKey, start: int, end: int | None = None
) -> Iterator[tuple[Words, Words, int]]:
    """Scan a table's rowids from `start` to `end`, and yield (key hashes, rowids, highest rowid + 1) in chunks.

    The chunks come in any order. Rows without a key value count only for the highest rowid. Raises errors.Error.
    """
    query = f"SELECT {key.row_hash}, rowid FROM {table} WHERE rowid >= {start}"
    query += "" if end is None else f" AND rowid < {end}"
    batches: list[pa.RecordBatch] = []
    # There are no texts, but the connection's other queries have this format, and a change of it takes a statement.
    for batch in duck.arrow_stream(
        connection, query, None, duck.DEFAULT_ROW_GROUP_ROWS, plain_texts=True, is_plain=True
    ):
        batches += [batch] if batch.num_rows else []
        if len(batches) * duck.DEFAULT_ROW_GROUP_ROWS >= _CHUNK_ROWS:
            yield _chunk(batches)
            batches = []
    if batches:
        yield _chunk(batches)


def as_uint64(column: pa.Array) -> Words:
    """View a non-NULL 64-bit Arrow column as a NumPy uint64 array. Unlike `to_numpy`, this avoids pandas."""
    import numpy as np

    return np.frombuffer(column.buffers()[1], np.uint64, len(column), 8 * column.offset)


def _chunk(batches: Sequence[pa.RecordBatch]) -> tuple[Words, Words, int]:
    """Merge Arrow batches into (hashes, rowids) of the rows with a key value, and the highest rowid plus 1."""
    import numpy as np

    hashes, rowids = (np.concatenate([as_uint64(batch.column(at)) for batch in batches]) for at in (0, 1))
    has_value = hashes != 0
    return hashes[has_value], rowids[has_value], int(rowids.max()) + 1


def bytewise(value: str, kind: str) -> str:
    """Return SQL that prepares a key part for hashing: text as raw bytes, other values cast to their type."""
    encoded = f"system.main.encode(CAST({value} AS VARCHAR))"
    if kind == "VARCHAR" or kind.startswith("ENUM("):
        return encoded
    if kind:
        return f"TRY_CAST({value} AS {kind})"
    is_text = f"system.main.typeof({value}) = 'VARCHAR' OR system.main.typeof({value}) LIKE 'ENUM%'"
    return f"CASE WHEN {is_text} THEN system.main.hash({encoded}) ELSE system.main.hash({value}) END"
