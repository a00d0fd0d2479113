"""The changes of a keyed source are reduced to a few statements, whose effect is that of applying them in order.

DuckDB compares keys and versions, since only it knows their types and collations. Deletions are written first. A
deletion by a message always applies, and a *removal*, which an update causes, only unless that update is late.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain

import numpy as np
import pyarrow as pa

from ...adapter.arrow_types import compute
from ...dml.batch_writes import BatchAction
from ...errors import DataError
from ...gateway.shards.names import user_table
from ...types import fold, quote_identifier
from ..ingest.formats import Faults, Fields
from ..ingest.merging import Merge
from ..ingest.options import LoadOptions
from ..ingest.screening import STAGED, Ranks, query_rows, rank_rows, typed_rows
from ..ingest.targets import IS_DELETED, NUMBER, Presence, Target
from ..sessions import LocalSession
from .envelopes import Changes

Write = tuple[str, pa.RecordBatch]

_IS_REMOVAL, _IS_KEYED = "is_removal", "is_keyed"


class NetWrites:
    """A `NetWrites` stages the `rows` of some changes, and adds the bad messages to `faults`. Raises errors.Error.

    With `may_match_by_key`, a row may be found by the key of its message, where that is not the table's.
    """

    def __init__(
        self,
        session: LocalSession,
        target: Target,
        changes: Changes,
        options: LoadOptions,
        faults: Faults,
        *,
        may_match_by_key: bool,
    ) -> None:
        self._session, self._changes, self._options, self._faults = session, changes, options, faults
        self._presence, self._target = Presence(), target
        if may_match_by_key and changes.keyed:
            self._target = self._identified(target)
        self._version = self._target.version_position(options)
        self._has_gaps = options.is_partial or bool(changes.unchanged)
        self._is_plain = not self._has_gaps and self._version is None and self._target is target
        self.rows = rows = self._staged(self._target, self._presence, faults)
        self._numbers = rows.column(NUMBER).to_numpy()
        self._is_deleted = rows.column(IS_DELETED).to_numpy(zero_copy_only=False)
        self._is_removal = rows.column(_IS_REMOVAL).to_numpy(zero_copy_only=False)
        self._ranks = (
            rank_rows(session, self._target, rows, self._version) if len(rows) else Ranks([], [], {})
        )
        for at, error in self._ranks.errors.items():
            if not self._is_removal[at]:  # An invalid key names no row.
                faults.setdefault(int(self._numbers[at]), error)

    def writes(self) -> Iterator[Write]:
        """Yield the statements for the messages without faults."""
        positions, start = self._good_positions(), 0
        for at in self._moves(positions):
            yield from self._net(positions[start : at - 1])
            yield from self._move(positions[at - 1], positions[at])
            start = at + 1
        yield from self._net(positions[start:])

    def _staged(self, target: Target, presence: Presence, faults: Faults) -> pa.RecordBatch:
        """Return the staged rows in order, with the removals of each message before its other rows."""
        context, changes, options = self._session.context, self._changes, self._options
        rows = target.stage(context, changes.fields, options, presence, faults, deleted=changes.deleted)
        for name, numbers in changes.unchanged.items():
            is_kept = compute.is_in(rows.column(NUMBER), pa.array(numbers, pa.int64()))
            rows = rows.append_column(f"u{target.positions[name]}", is_kept)
        rows = rows.append_column(_IS_REMOVAL, pa.repeat(False, len(rows)))
        if not changes.removals:
            return rows
        removals = [self._staged_removals(target, fields, rows.schema) for fields in changes.removals]
        rows = pa.concat_batches([*removals, rows])
        return rows.take(np.argsort(rows.column(NUMBER).to_numpy(), kind="stable"))

    def _staged_removals(self, target: Target, fields: Fields, schema: pa.Schema) -> pa.RecordBatch:
        """Return removals in the schema of the other rows. They have no other values, and all their flags are set."""
        staged = target.stage(self._session.context, fields, self._options, Presence(), {})
        columns = {
            field.name: pa.nulls(len(staged), field.type)
            if field.name[0] == "c"
            else pa.repeat(True, len(staged))
            for field in schema
        }
        for name in (NUMBER, *(f"c{target.positions[name]}" for name in fields.columns)):
            columns[name] = staged.column(name)
        return pa.record_batch(list(columns.values()), schema)

    def _identified(self, target: Target) -> Target:
        """Return the table as identified by the key of the messages, if a row needs that. Raises DataError.

        That key is unique upstream, unless the connector was given another. So it is not used where rows share it. The
        error makes the loader divide the batch, until no row can have been deleted and created again within it.
        """
        names, *others = set(self._changes.keyed.values())
        other = target.identified_by(names)
        both = target.identified_by([*names, *map(fold, target.table.primary_key)])
        rows = self._staged(both, Presence(), {})
        is_keyed = compute.is_in(rows.column(NUMBER), pa.array(list(self._changes.keyed), pa.int64()))
        rows = rows.append_column(_IS_KEYED, is_keyed)
        found = query_rows(self._session, _survey_sql(target, other, rows), rows)
        is_shared, is_unclear, is_needed = found[0] if found else (False, False, False)
        if others or (is_needed and is_unclear and not is_shared):
            raise DataError("the key of the message does not identify one row", sqlstate="21000")
        return other if is_needed and not is_shared else target

    def _good_positions(self) -> list[int]:
        """Return the rows of the good messages, without the removals of a row that their own message writes."""
        keys, is_good = self._ranks.keys, ~np.isin(self._numbers, list(self._faults))
        is_good[list(self._ranks.errors)] = False
        if self._is_removal.any():
            pairs = self._numbers * len(keys) + np.array(keys)
            is_good &= ~(self._is_removal & np.isin(pairs, pairs[~self._is_removal]))
        return [*np.flatnonzero(is_good).tolist()]

    def _moves(self, positions: Sequence[int]) -> list[int]:
        """Return where a row of a changed key follows its deletion, and needs values of the deleted row."""
        lacking = set(self._changes.key_changes).intersection(chain(*self._changes.unchanged.values()))
        numbers = self._numbers[positions].tolist() if lacking else []
        return [
            at
            for at, number in enumerate(numbers[1:], 1)
            if number in lacking
            and self._changes.key_changes[number] == numbers[at - 1]
            and self._is_deleted[positions[at - 1]]
        ]

    def _move(self, deletion: int, creation: int) -> Iterator[Write]:
        """Yield the update that gives a row another key."""
        rows = self.rows.slice(creation, 1)
        for at in self._target.key:
            rows = rows.append_column(f"o{at}", self.rows.column(f"c{at}").slice(deletion, 1))
        merge = Merge(self._target, rows.schema, self._options)
        yield merge.upsert_sql(self._presence, has_late_rows=False, has_repeated_keys=False), rows

    def _net(self, positions: Sequence[int]) -> Iterator[Write]:
        """Yield at most one deletion and one upsert for some rows."""
        target, schema = self._target, self.rows.schema
        deletions, upserts, key_count = self._survivors(positions)
        merge = Merge(target, schema, self._options)
        if deletions:
            plain = target.write(schema, self._presence, BatchAction.DELETE)
            is_conditional = self._version is not None and self._is_removal[deletions].any()
            yield merge.delete_sql() if is_conditional else plain.sql(), self.rows.take(deletions)
        if upserts and self._is_plain:
            yield target.write(schema, self._presence, BatchAction.REPLACE).sql(), self.rows.take(upserts)
        elif upserts:
            sql = merge.upsert_sql(
                self._presence, has_late_rows=False, has_repeated_keys=key_count < len(upserts)
            )
            yield sql, self.rows.take(upserts).set_column(0, NUMBER, pa.array(upserts, pa.int64()))

    def _survivors(self, positions: Sequence[int]) -> tuple[list[int], list[int], int]:
        """Return the deletions and the other rows that can have an effect, and how many keys those others have."""
        keys, versions, _ = self._ranks
        is_deleted, has_gaps = self._is_deleted.tolist(), self._has_gaps
        deletions, last, previous = dict[int, int](), dict[int, int](), dict[int, int]()
        for at in positions:
            key, version = keys[at], versions[at]
            if version and key in last and version < versions[last[key]]:
                continue
            if is_deleted[at]:
                last.pop(key, None)
                # The deletion with the highest version deletes all that the others do.
                if key not in deletions or not version or 0 < versions[deletions[key]] < version:
                    deletions[key] = at
                continue
            if has_gaps and key in last:
                previous[at] = last[key]
            last[key] = at
        upserts = earlier = list(last.values())
        while earlier := [previous[at] for at in earlier if at in previous]:
            upserts += earlier
        kept = (at for key, at in deletions.items() if not (self._is_plain and key in last))
        return sorted(kept), sorted(upserts), len(last)


def _survey_sql(target: Target, other: Target, rows: pa.RecordBatch) -> str:
    """Return a query that compares the primary keys of the stored and staged rows with each message's key.

    It returns whether rows share a message's key, whether only their order can tell, and whether any row needs it.
    """
    identity, key = (
        [quote_identifier(target.columns[at].name) for at in some.key] for some in (other, target)
    )
    listed = f"row({', '.join(identity)}) AS identity, row({', '.join(key)}) AS key"
    staged = typed_rows(target, rows)
    matches = " AND ".join(f"old.{name} = new.{name}" for name in identity)
    both = (
        f"SELECT {listed}, false AS is_stored, {STAGED}.{IS_DELETED}, {STAGED}.{_IS_KEYED} FROM ({staged})"
        f" UNION ALL SELECT {listed}, true, false, false FROM {user_table(target.table)} AS old"
        f" SEMI JOIN ({staged}) AS new ON {matches}"
    )
    groups = (
        f"SELECT count(*) FILTER (is_stored) AS stored, count(DISTINCT key) FILTER (NOT {_IS_KEYED}) AS known,"
        f" count(DISTINCT key) AS keys, bool_or({IS_DELETED}) AS deletes, bool_or({_IS_KEYED}) AS {_IS_KEYED}"
        f" FROM ({both}) GROUP BY identity"
    )
    return (
        "SELECT bool_or(stored > 1 OR (known > 1 AND NOT deletes)), bool_or(known > 1),"
        f" bool_or({_IS_KEYED} AND (deletes OR keys > 1)) FROM ({groups})"
    )
