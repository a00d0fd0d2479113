"""The applier writes copied rows and net changes to a mirrored table, in the session's open transaction.

It uses few statements, and prefers upserts and DELETE by a key list, which run on the shards. An UPDATE or DELETE with
a join is a last resort: it is computed at the gateway, which has to copy the table once the transaction has written it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

import pyarrow as pa

from ...catalog.subscriptions import MirroredTable, SourceColumn
from ...dml.batch_writes import BatchAction, BatchWrite
from ...errors import DataError, ProgrammingError
from ...gateway.results.result import Result
from ...gateway.shards.names import user_table
from ...types import fold, quote_identifier
from ...wal.rows import INPUT_ROWS
from ..sessions import LocalSession
from . import records
from .changes import NetChanges
from .pgoutput import Values
from .schema import target_of
from .type_mapping import conversion_sql, losses

_ROWS = quote_identifier(INPUT_ROWS)
_Texts = Sequence[pa.Array | pa.ChunkedArray]
_EQUAL_BUT_DISTINCT = ("INTERVAL", "FLOAT", "DOUBLE")
"""These types treat distinct values as equal, such as 1 day and 24 hours, or 0 and -0."""


class Applier:
    """An applier writes to one mirrored table. All its methods raise errors.Error.

    `names` lists the columns of the incoming rows, by default all. With `overwrites`, a new row replaces any row with
    the same key.
    """

    def __init__(
        self,
        session: LocalSession,
        subscription: str,
        mirrored: MirroredTable,
        names: Sequence[str] = (),
        *,
        overwrites: bool = False,
    ) -> None:
        table = target_of(session.context.gateway.catalog, mirrored)
        names = names or [column.name for column in mirrored.source.columns]
        self._session, self._table, self._subscription, self._mirrored = (
            session,
            user_table(table),
            subscription,
            mirrored,
        )
        self._notices = set(mirrored.notices)
        self.overwrites = overwrites
        types = {fold(column.name): column.type for column in table.columns}
        if missing := [name for name in names if fold(name) not in types]:
            raise ProgrammingError(f'published column "{missing[0]}" does not exist here', sqlstate="42703")
        known = {column.name: column for column in mirrored.source.columns}
        self._columns = [(known[name], types[fold(name)]) for name in names]
        self.key = [names.index(name) for name in mirrored.source.key]
        """These are the positions of the key's columns."""
        key = set(map(fold, mirrored.source.key))
        is_primary = bool(key) and key == set(map(fold, table.primary_key))
        self._is_complete = mirrored.generation > 0 and not overwrites
        """If the table was copied in full, a missing row means that it has diverged."""
        self._can_upsert = is_primary and not table.global_keys and key >= set(map(fold, table.shard_key))

    def truncate(self) -> None:
        """Delete all rows of the mirror table, in the session's open transaction."""
        self._session.execute(f"DELETE FROM {self._table}").close()

    def insert(self, texts: _Texts) -> None:
        """Insert rows, given as Arrow columns of PostgreSQL text, into the mirror table. `overwrites` upserts."""
        self._insert(range(len(self._columns)), texts, overwrites=self.overwrites).close()

    def insert_from(self, table: str) -> int:
        """Insert the rows of a staging table, and return their number."""
        values = {column.name: quote_identifier(column.name) for column, _ in self._columns}
        self._session.execute(self._write(values, overwrites=self.overwrites).sql(table)).close()
        return int(self._session.execute(f"SELECT count(*) FROM {table}").fetchall()[0][0])

    def checksum(self, texts: _Texts | None = None) -> tuple[int, int]:
        """Return the mirror table's row count and checksum.

        If PostgreSQL rows are passed as text columns, return those of these rows after conversion instead.
        """
        positions = range(len(self._columns))
        values = (self._name(at) if texts is None else self._value(self._name(at), at) for at in positions)
        row = f"CAST([{', '.join(f'CAST({value} AS VARCHAR)' for value in values)}] AS VARCHAR)"
        rows = (
            None
            if texts is None
            else self._rows(positions, texts, [column.name for column, _ in self._columns])
        )
        query = f"SELECT count(*), sum(hash({row})) FROM {self._table if rows is None else _ROWS}"
        ((count, total),) = self._session.execute(query, None, rows).fetchall()
        return count, total or 0

    def apply(self, net: NetChanges) -> None:
        """Write a table's net deletes, updates and inserts. Raises DataError if an expected row is missing."""
        deleted, all_columns = net.deleted_keys, range(len(self._columns))
        if not self._can_upsert:
            moved = {key for rows in net.patched.values() for key, _ in rows}
            deleted = [*deleted, *({tuple(row[at] for at in self.key) for row in net.updated} - moved)]
        missing = len(deleted) - self._delete(deleted) if deleted else 0
        if net.deleted_rows:
            missing += sum(net.deleted_rows.values()) - self._delete_duplicates(net.deleted_rows)
        has_ttl = self._mirrored.key in self._session.context.gateway.catalog.options
        if missing > 0 and self._is_complete and not has_ttl:
            raise missing_row_error()
        for (known, changes_key), rows in net.patched.items():
            can_patch = (
                self._can_upsert and not changes_key and not (self.overwrites and len(known) == len(self.key))
            )
            count = (self._patch if can_patch else self._update)(known, rows)
            if count != len(rows):
                raise missing_row_error()
        if full_rows := net.updated + net.inserted:
            overwrites = bool(net.updated) and self._can_upsert
            self._insert(all_columns, _texts(full_rows, all_columns), overwrites=overwrites).close()

    def _insert(
        self, positions: Sequence[int], texts: _Texts, *, overwrites: bool, returning: str = ""
    ) -> Result:
        """Convert columns of PostgreSQL text into some columns of the mirror table, and return the result."""
        values = {self._columns[at][0].name: self._value(self._name(at), at) for at in positions}
        write = replace(self._write(values, overwrites=overwrites), returning=returning)
        return write.run(self._session.execute, self._rows(positions, texts, list(values)))

    def _write(self, values: Mapping[str, str], *, overwrites: bool) -> BatchWrite:
        """Return the insert of some columns. With `overwrites`, they replace those of a row with the same key."""
        if not overwrites:
            return BatchWrite(self._table, values)
        key = {name: values[name] for name in self._mirrored.source.key}
        return BatchWrite(self._table, values, BatchAction.UPSERT, key)

    def _patch(self, known: Sequence[int], rows: Sequence[tuple[Values, Values]]) -> int:
        """Update some columns of rows whose keys are unchanged, and return how many of the rows existed."""
        if set(known) == set(self.key):
            return len(rows)
        # An unchanged value is never NULL, unless the row has only just been inserted.
        unchanged = next(at for at in range(len(self._columns)) if at not in known)
        texts, existed = _texts([row for _, row in rows], known), f"{self._name(unchanged)} IS NOT NULL"
        result = self._insert(known, texts, overwrites=True, returning=existed)
        return sum(value for (value,) in result.fetchall())

    def _update(self, known: Sequence[int], rows: Sequence[tuple[Values, Values]]) -> int:
        """Update some columns of rows, including their keys, and return how many of the rows existed."""
        texts = [
            *_texts([key for key, _ in rows], range(len(self.key))),
            *_texts([row for _, row in rows], known),
        ]
        names = [*(f"old{at}" for at in self.key), *(f"new{at}" for at in known)]
        values = {self._columns[at][0].name: self._value(f"new{at}", at) for at in known}
        key = {self._columns[at][0].name: self._value(f"old{at}", at) for at in self.key}
        write = BatchWrite(self._table, values, BatchAction.UPDATE, key)
        return write.run(self._session.execute, self._rows([*self.key, *known], texts, names)).rowcount

    def _delete(self, keys: Sequence[Values]) -> int:
        """Delete the mirror table's rows with these keys in one statement, and return how many existed."""
        rows = pa.table(_texts(keys, range(len(self.key))), [f"old{at}" for at in self.key]).to_reader()
        key = {self._columns[at][0].name: self._value(f"old{at}", at) for at in self.key}
        return (
            BatchWrite(self._table, None, BatchAction.DELETE, key).run(self._session.execute, rows).rowcount
        )

    def _delete_duplicates(self, counts: Mapping[Values, int]) -> int:
        """Delete the given number of duplicates of each row of a keyless table, and return the total deleted."""
        all_columns = range(len(self._columns))
        names = [f"c{at}" for at in all_columns]
        rows = self._rows(all_columns, _texts(list(counts), all_columns), names, copies=list(counts.values()))
        values = ", ".join(
            f"{self._exact(self._value(names[at], at), at)} AS {names[at]}" for at in all_columns
        )
        matches = " AND ".join(
            f"{self._exact(f't.{self._name(at)}', at)} IS NOT DISTINCT FROM c.{names[at]}"
            for at in all_columns
        )
        return self._session.execute(
            f"DELETE FROM {self._table} WHERE rowid IN (SELECT t.rowid FROM {self._table} AS t"
            f" JOIN (SELECT {values}, sum(copies) AS copies FROM {_ROWS} GROUP BY ALL) AS c ON {matches}"
            f" QUALIFY row_number() OVER (PARTITION BY {', '.join(f'c.{name}' for name in names)}) <= c.copies)",
            None,
            rows,
        ).rowcount

    def _rows(
        self, positions: Sequence[int], texts: _Texts, names: Sequence[str], **more: Sequence[int]
    ) -> pa.RecordBatchReader:
        """Wrap text columns as an Arrow reader, and record a notice for values that conversion will change.

        Raises DataError if such a value is in a key.
        """
        for at, column in zip(positions, texts, strict=True):
            for notice in losses(column, *self._columns[at]):
                if at in self.key:  # Distinct rows could become one.
                    raise DataError(f"{notice}, which is not possible in a key", sqlstate="22003")
                if notice not in self._notices:
                    records.add_notice(
                        self._session.context.gateway, self._subscription, self._mirrored.source, notice
                    )
                    self._notices.add(notice)
        return pa.table({**dict(zip(names, texts, strict=True)), **more}).to_reader()

    def _name(self, at: int) -> str:
        """Return the quoted name of the incoming column at a position."""
        column: SourceColumn = self._columns[at][0]
        return quote_identifier(column.name)

    def _value(self, text: str, at: int) -> str:
        """Return SQL that converts an expression of the source's text to the local type of column `at`."""
        return conversion_sql(text, *self._columns[at])

    def _exact(self, value: str, at: int) -> str:
        """Cast an SQL value to VARCHAR if its column's type treats distinct values as equal, as floats do."""
        return f"CAST({value} AS VARCHAR)" if self._columns[at][1].startswith(_EQUAL_BUT_DISTINCT) else value


def missing_row_error() -> DataError:
    """Return the DataError for a replicated update or delete whose row does not exist in the mirror."""
    return DataError(
        "an update or delete is for a row that does not exist here",
        sqlstate="22000",
        hint="Make sure that the publication includes inserts.",
    )


def _texts(rows: Sequence[Values], positions: Sequence[int]) -> list[pa.Array]:
    """Transpose rows into one Arrow string array for each of the given column positions."""
    return [pa.array([row[at] for row in rows], pa.string()) for at in positions]
