"""A change batch is the net effect of writes to one table: deleted keys and whole new rows, as Arrow.

An update is both. In the WAL a batch is ordinary SQL, which every release can replay one statement at a time:

    DELETE FROM "main"."t" /*batch 0*/ AS target USING __duckraft_source AS "duckraft keys" WHERE …
    INSERT INTO "main"."t" /*batch 0*/ ("k", "v") SELECT * FROM __duckraft_source

The comment has the positions of the key among the columns of the rows. It guarantees that an inserted key is free
after the deletes, and that DuckDB accepts the rows, so that replay can merge many batches into one.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate, count, groupby, islice
from typing import TYPE_CHECKING

from ..lazy import dataclass, regex
from ..types import quote_identifier
from ..wal.rows import ROWS_NAME
from .key_values import Key, plain_keys
from .row_selection import pieces_at, take, without

if TYPE_CHECKING:
    import pyarrow as pa

DELETED = -1
"""This is the location of a key that has no row."""

QUOTED_NAME = r'"(?>[^"]|"")*+"'
_HEAD = regex(rf"(INSERT INTO|DELETE FROM) ({QUOTED_NAME}\.{QUOTED_NAME}) /\*batch((?: \d+)*)\*/")
_INSERT = regex(rf'(?s)((?>[^")]|{QUOTED_NAME})*+\) SELECT \* FROM ){ROWS_NAME}(.*)')
_VECTOR_ROWS = 2048
_KEYS = '"duckraft keys"'
_ROW_BITS = 32
_ROW_MASK = (1 << _ROW_BITS) - 1
_KEY_BYTES = 160
"""This is the memory that a key takes in the index: its tuple, its values and a dictionary entry."""
_CHUNK_BYTES = 2048

_chunk_numbers = count()


@dataclass(frozen=True, slots=True)
class Chunk:
    """A `Chunk` is a statement with the rows that it reads. `key` has the positions of their key columns.

    `share` is the fraction of their buffers that is theirs. The chunks of other shards have the rest.
    """

    sql: str
    rows: pa.RecordBatch
    key: tuple[int, ...]
    share: float = 1


def insert_sql(table: str, columns: Sequence[str], key: Sequence[int], order_by: str = "") -> str:
    """Return the statement that inserts a chunk. `table` is quoted, and includes the schema."""
    listed = ", ".join(map(quote_identifier, columns))
    return f"INSERT INTO {table} {_marker(key)} ({listed}) SELECT * FROM {ROWS_NAME} {order_by}".rstrip()


def insert_from(sql: str, relation: str, count: int) -> str:
    """Return an `insert_sql` that reads its `count` rows from another relation.

    No scan can skip a part of one of DuckDB's vectors, so fewer rows than that are not sorted, which saves a third.
    """
    _, head, order, _ = _INSERT.split(sql, maxsplit=1)
    return f"{head}{relation}{order * (count > _VECTOR_ROWS)}"


def delete_sql(table: str, key: Mapping[str, str]) -> str:
    """Return the statement that deletes the keys in a chunk, given the name and type of each key column."""
    matched = " AND ".join(
        f"target.{name} = {f'CAST({_KEYS}.{name} AS {kind})' if kind.startswith('ENUM') else f'{_KEYS}.{name}'}"
        for name, kind in zip(map(quote_identifier, key), key.values(), strict=True)
    )
    return f"DELETE FROM {table} {_marker(range(len(key)))} AS target USING {ROWS_NAME} AS {_KEYS} WHERE {matched}"


def _marker(key: Sequence[int]) -> str:
    """Return the comment that marks a statement of a batch."""
    return f"/*batch{''.join(f' {at}' for at in key)}*/"


def marked_table(sql: str) -> str | None:
    """Return the quoted target of a logged statement if it has the marker of a batch, and otherwise None."""
    head = _HEAD.match(sql)
    return None if head is None else head[2]


def strip_batch_marker(sql: str) -> str:
    """Return a user's SQL with any imitation of the marker blanked, so that replay cannot merge it."""
    head = _HEAD.match(sql)
    return sql if head is None else sql[: head.end(2)].ljust(head.end()) + sql[head.end() :]


class ChangeBatch:
    """A `ChangeBatch` is not thread-safe, but its chunks are immutable and may be shared.

    `locations` maps each written key to `DELETED`, or to the number of a chunk and of its latest row there. Without a
    key, a table takes only inserts. `size_bytes` estimates the memory, including rows that were overwritten.
    """

    __slots__ = ("_by_columns", "_deletes", "_inserts", "_overwritten", "_rows", "locations", "size_bytes")

    def __init__(self) -> None:
        self.locations: dict[Key, int] = {}
        self.size_bytes = 0
        self._deletes: list[Chunk] = []
        self._inserts: dict[int, Chunk] = {}
        self._rows = 0
        self._overwritten: list[int] = []
        """These are the locations that keys had before a later write, possibly `DELETED`."""
        self._by_columns: dict[tuple[int, ...], tuple[dict[Key, Key], int]] = {}
        """These indexes are built on demand. Each has the number of chunks that it covers."""

    @classmethod
    def logged(cls, sql: str, batches: Iterator[pa.RecordBatch]) -> ChangeBatch:
        """Return the batch of a logged statement that has the marker."""
        _, verb, _, positions, _ = _HEAD.split(sql, maxsplit=1)
        batch, key = cls(), tuple(map(int, positions.split()))
        for rows in batches:
            (batch.insert if verb == "INSERT INTO" else batch.delete)(
                Chunk(sql, rows, key), plain_keys(rows, key)
            )
        return batch

    @property
    def growth(self) -> int:
        """Return about how many rows the batch adds to its table."""
        return self._rows - sum(len(chunk.rows) for chunk in self._deletes)

    def delete(self, chunk: Chunk, keys: Sequence[Key]) -> None:
        """Record the deletion of a chunk's keys. A key may have no row."""
        self._deletes.append(chunk)
        self._relocate(dict.fromkeys(keys, DELETED))
        self.size_bytes += _size_of(chunk, keys)

    def insert(self, chunk: Chunk, keys: Sequence[Key]) -> None:
        """Record the insertion of a chunk's rows, whose keys must be free."""
        number = next(_chunk_numbers)
        self._inserts[number] = chunk
        self._rows += chunk.rows.num_rows
        self.locations.update(zip(keys, count(number << _ROW_BITS)))
        self.size_bytes += _size_of(chunk, keys)

    def discard(self, key: Key) -> None:
        """Drop the row of a key that something else deletes from the stored rows."""
        if key in self.locations:
            self._relocate({key: DELETED})

    def extend(self, later: ChangeBatch) -> None:
        """Merge a later batch into this one, and leave it unchanged."""
        self._deletes += later._deletes
        self._inserts.update(later._inserts)
        self._rows += later._rows
        self._overwritten += later._overwritten
        self._relocate(later.locations)
        self.size_bytes += later.size_bytes

    def _relocate(self, locations: dict[Key, int]) -> None:
        """Give some keys new locations, and record their old ones."""
        self._overwritten += map(self.locations.__getitem__, self.locations.keys() & locations.keys())
        self.locations.update(locations)

    def row_at(self, location: int) -> pa.RecordBatch:
        """Return the row at a location."""
        number, row = divmod(location, 1 << _ROW_BITS)
        return self._inserts[number].rows.slice(row, 1)

    def rows_at(self, locations: Collection[int]) -> list[pa.RecordBatch]:
        """Return the rows at these locations, in ascending order of these, as batches to concatenate."""
        found, ascending, start = [], sorted(locations), 0
        while start < len(ascending):
            number = ascending[start] >> _ROW_BITS
            end = bisect_left(ascending, number + 1 << _ROW_BITS, start)
            found += pieces_at(self._inserts[number].rows, [at & _ROW_MASK for at in ascending[start:end]])
            start = end
        return found

    def owners(self, columns: tuple[int, ...], values: Collection[Key]) -> set[Key]:
        """Return the keys of the rows that have or had one of these values in some other columns."""
        index, indexed = self._by_columns.get(columns) or ({}, 0)
        for chunk in islice(self._inserts.values(), indexed, None):
            index.update(zip(plain_keys(chunk.rows, columns), plain_keys(chunk.rows, chunk.key), strict=True))
        self._by_columns[columns] = index, len(self._inserts)
        return {index[value] for value in index.keys() & values}

    def deletes(self) -> Iterator[tuple[str, pa.RecordBatch]]:
        """Yield as few statements as possible that delete the old rows, each with the keys that it reads."""
        return _merged(self._deletes)

    def inserts(self) -> Iterator[tuple[str, pa.RecordBatch]]:
        """Yield as few statements as possible that insert the latest rows, each with the rows that it reads."""
        dead, start = self.dead_positions(), 0
        for sql, rows in _merged(self._inserts.values()):
            if positions := without(range(len(rows)), {at - start for at in dead}):
                yield sql, take(rows, positions)
            start += len(rows)

    @property
    def deleted_keys(self) -> list[pa.RecordBatch]:
        """Return the keys of each deletion. Later writes only add to the end of this list."""
        return [chunk.rows for chunk in self._deletes]

    @property
    def inserted_rows(self) -> list[pa.RecordBatch]:
        """Return the rows of each insertion, even if overwritten. Later writes only add to the end of this list."""
        return [chunk.rows for chunk in self._inserts.values()]

    def dead_positions(self, keys: Iterable[Key] = ()) -> set[int]:
        """Return the positions among all `inserted_rows` of those that were overwritten, or have one of these keys."""
        locations = {*self._overwritten, *(self.locations.get(key, DELETED) for key in keys)} - {DELETED}
        if not locations:
            return set()
        starts = dict(zip(self._inserts, accumulate(map(len, self.inserted_rows), initial=0), strict=False))
        return {starts[at >> _ROW_BITS] + (at & _ROW_MASK) for at in locations}


def _merged(chunks: Iterable[Chunk]) -> Iterator[tuple[str, pa.RecordBatch]]:
    """Join the rows of consecutive chunks that have the same statement and schema."""
    import pyarrow as pa

    for (sql, _), group in groupby(chunks, key=lambda chunk: (chunk.sql, chunk.rows.schema)):
        parts = [chunk.rows for chunk in group]
        yield sql, parts[0] if len(parts) == 1 else pa.concat_batches(parts)


def _size_of(chunk: Chunk, keys: Sequence[Key]) -> int:
    """Estimate the memory of a chunk and of its keys in bytes."""
    return _CHUNK_BYTES + int(chunk.share * chunk.rows.get_total_buffer_size()) + _KEY_BYTES * len(keys)
