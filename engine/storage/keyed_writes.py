"""Runs a DuckDB transaction's writes to a shard that has key maps. All writes to a live shard take this path.

An update of a mapped column runs as a delete and an insert, so that the row gets a rowid which no map covers. A write
that names its rows by a key reads only the candidates. Neither is logged, because rowids differ between replicas. The
caller has locked the rows, or is the shard's only writer, so the latest map also holds for its snapshot.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import TYPE_CHECKING

from ..adapter import duck
from ..adapter.settings import Settings
from ..errors import Error
from ..lazy import dataclass, regex
from ..parser.dml import Action, DmlParts, Match, parse_dml
from ..parser.equalities import equalities
from ..parser.fingerprint import number_parameters
from ..parser.insert import parse_conflict, parse_insert
from ..parser.reader import Reader
from ..parser.target import name_of_target
from ..parser.text_cache import cached_by_text
from ..types import Parameters, fold, quote_identifier
from . import operations
from .change_batches import marked_table
from .key_lookups import key_for, lookup_hashes
from .key_map import MAX_LISTED_ROWIDS, KeyMaps, TableMaps, may_compute_keys
from .mapped_keys import MappedKey, hashed_rows
from .operations import Operation
from .outdated_rows import OutdatedRows
from .shared_reads import rowid_join
from .write_set import TableKey, TableWrites

if TYPE_CHECKING:
    from .hash_runs import HashRuns, Words

_MAY_CHANGE_ROWS = regex(r"(?i)\b(?:update|delete|merge|replace)\b")
_WRITING_VERB = regex(r"(?i)\b(?:insert|update|delete|merge)\b")
_DML = regex(r"(?i)\s*(?:insert|update|delete|merge|with|captured)\b")
_INTERNAL_SOURCE = regex(r'AS "duckraft \w+"$')
"""The relations that duckraft joins to a target can be read twice, and have no collations."""
_MOVE_UPDATED_ROWS = "SET SESSION force_update_to_del_and_insert"
_LOAD_BYTES, _LOAD_ROWS = 1 << 15, 1 << 11


@dataclass(frozen=True, slots=True)
class Effect:
    """An `Effect` is what a statement may do to a table. `sets` has the lowercase updated columns, or None for any."""

    target: tuple[str, ...] = ()
    inserts: bool = False
    sets: frozenset[str] | None = frozenset()
    parts: DmlParts | None = None


def effect_of(sql: str) -> Effect:
    """Return which table a statement writes, whether it inserts, and which columns it updates.

    The target of a plain INSERT is left out.
    """
    if not _MAY_CHANGE_ROWS.search(sql):
        return Effect(inserts=True)
    return _effect(sql)


@cached_by_text
def _effect(sql: str) -> Effect:
    """Parse a statement for its target table, whether it inserts, and which columns it updates."""
    reader = Reader(sql)
    at = reader.find(0, "INSERT", "UPDATE", "DELETE", "MERGE") if reader.word(0) == "WITH" else 0
    verb = reader.word(at or 0)
    if verb not in ("INSERT", "UPDATE", "DELETE", "MERGE"):
        return Effect()
    if verb == "INSERT" and (insert := parse_insert(sql)) is not None:
        if not insert.handles_conflicts or insert.ignores:
            return Effect(inserts=True)
        conflict = parse_conflict(insert.tail)
        return Effect(insert.name, True, None if conflict is None else frozenset(map(fold, conflict.columns)))
    if verb == "INSERT" or (parts := parse_dml(sql)) is None:
        return Effect(name_of_target(sql) or (), True, None)
    updates = [clause for clause in parts.clauses if clause.action is Action.UPDATE]
    sets = frozenset(fold(name) for clause in updates for name in clause.columns or ())
    is_listed = all(clause.columns is not None and clause.star is None for clause in updates)
    inserts = any(clause.action is Action.INSERT for clause in parts.clauses)
    return Effect(parts.target, inserts, sets if is_listed else None, parts)


class KeyedWrites:
    """A `KeyedWrites` tracks how one DuckDB transaction affects the key maps.

    It is not thread-safe, and its methods raise errors.Error. `began_at` is the shard's commit count from before the
    transaction's snapshot.
    """

    def __init__(self, maps: KeyMaps, connection: duck.Connection) -> None:
        self.began_at = -1
        self.added_rows = 0
        self._maps = maps
        self.connection = connection
        self._redefined: set[str] = set()
        self._outdated = OutdatedRows()
        self._is_load = False
        self._moves_rows = False
        self._added: dict[tuple[str, MappedKey], tuple[HashRuns, int]] = {}

    def maps_of(self, table: TableKey) -> TableMaps | None:
        """Return a table's hash-to-rowid indexes, or None if it has none or this transaction ran DDL on it."""
        return None if table[1] in self._redefined else self._maps.of(table)

    def note(self, operation: Operation) -> None:
        """Record whether an operation was a bulk load or DDL, so that the commit can update the hash indexes."""
        rows, sql = operation.rows, operation.sql
        self._is_load |= sql == operations.RUN_PREPARED or (
            rows is not None and len(rows.data) >= _LOAD_BYTES
        )
        self._note_outdated(sql)
        if not _DML.match(sql) and Reader(sql).word(0) in ("CREATE", "ALTER", "DROP"):
            self._redefined.update(fold(name) for name in (name_of_target(sql) or ())[-1:])

    def _note_outdated(self, sql: str) -> None:
        """Record the table whose rows a statement may delete or update. In any doubt, that is every table."""
        if sql in (operations.STORE_PREPARED, operations.CAPTURED):
            return
        is_nested = sql.lstrip()[:4].upper() == "WITH" and len(_WRITING_VERB.findall(sql)) > 1
        effect = effect_of(sql) if _DML.match(sql) and not is_nested else Effect()
        if effect.target:
            tables = self._outdated.deleted_from if effect.sets == frozenset() else self._outdated.updated_in
            tables.add(fold(effect.target[-1]))
        elif effect != Effect(inserts=True):
            self._outdated.is_unknown = True

    def committing(self) -> AbstractContextManager[None]:
        """Return the context manager around COMMIT that reports this transaction to the shard's hash indexes."""
        return self._maps.committing(
            self._redefined, is_load=self._is_load or self.added_rows > _LOAD_ROWS, outdated=self._outdated
        )

    def begin(self) -> None:
        """Begin the DuckDB transaction, noting the shard's commit count and forgetting earlier added keys."""
        self.began_at = self._maps.commits
        self._added.clear()
        duck.begin(self.connection)

    def rolled_back(self) -> None:
        """Make DuckDB update rows in place again, after a failed statement that ran as delete and insert."""
        self._restore_in_place_updates()

    def apply(self, operation: Operation, deviating: Settings = ()) -> None:
        """Execute a WAL operation in the transaction, using hash indexes to find rows and noting DDL or loads."""
        operations.apply(self.connection, operation, deviating, self.running)
        self.note(operation)

    def apply_by_rowid(
        self, maps: TableMaps, writes: TableWrites, steps: Iterator[Operation], deleted: Sequence[int] | None
    ) -> None:
        """Apply the statements of a table's buffered writes, and find out exactly which stored rows they change.

        `deleted` has the rowids that its batches delete. For None, DuckDB has to compare the keys.
        """
        from .duckdb_hash import (  # Imported lazily: it loads the sharding strategies.
            hash_value,
            is_computable,
        )

        outdated = self._outdated
        key = maps.key_on([name for name, _ in writes.writes.key])
        single = [*writes.writes.deleted, *writes.writes.updated]
        if single and key is not None and is_computable(key, self._maps.connect):
            hashes = [hash_value(key, value) for value in single]
            outdated.changed[maps.name] = maps.current(key).runs.all_rowids(hashes)
        elif single:
            outdated.updated_in.add(maps.bare_name)
        if deleted is None:
            outdated.deleted_from.add(maps.bare_name)
        elif deleted:
            outdated.deleted[maps.name] = array("q", deleted)
            duck.rows(self.connection, f"DELETE FROM {maps.name} WHERE {rowid_join(deleted)}")
        self._outdated = OutdatedRows()  # The statements' texts would blame the whole table.
        for operation in steps:
            if deleted is None or not (operation.sql.startswith("DELETE") and marked_table(operation.sql)):
                self.apply(operation)
        self._outdated = outdated

    @contextmanager
    def running(self, sql: str, parameters: Parameters) -> Iterator[str]:
        """Yield a write's SQL for the caller to run, with a rowid filter from a hash index added if possible.

        During the block, which must include fetching the result, an update of an indexed column or sort key runs as a
        delete and an insert.
        """
        self._note_outdated(sql)
        effect = effect_of(sql)
        table = self._table(effect.target)
        maps = None if table is None else self.maps_of(table)
        if maps is not None and effect.parts is not None and maps.is_large():
            sql = self._add_rowid_filter(maps, sql, effect.parts, parameters)
        if table is not None and (
            self._updates_sort_key(table, effect) or (maps is not None and self.updates_key(table, effect))
        ):
            self._moves_rows = True  # After an error, DuckDB takes no SET until the rollback.
            duck.execute(self.connection, f"{_MOVE_UPDATED_ROWS} = true")
        yield sql
        self._restore_in_place_updates()

    def updates_key(self, table: TableKey, effect: Effect) -> bool:
        """Return whether a statement may change the value of a key or index in a row that exists."""
        if effect.sets is not None and not effect.sets:
            return False
        maps, catalog = self.maps_of(table), self._maps.catalog()
        if effect.sets is None or maps is None or catalog is None or maps.uses(effect.sets):
            return True
        return may_compute_keys(catalog.tables[table]) and maps.has_generated_key

    def _updates_sort_key(self, table: TableKey, effect: Effect) -> bool:
        """Return whether a statement may update the sort key.

        One such update in place could make every query read the row's whole row group.
        """
        catalog = self._maps.catalog()
        known = None if catalog is None else catalog.tables.get(table)
        if known is None or not known.has_bare_shards:
            return False
        return any(effect.sets is None or fold(column.name) in effect.sets for column in known.sort_key)

    def new_hashes(self, table: str, key: MappedKey) -> Iterator[tuple[Words, HashRuns]]:
        """Yield the key hashes of the rows that this transaction has added since the last call.

        Each item pairs a sorted chunk of hashes with an index of all those added before it.
        """
        from .hash_runs import HashRuns

        runs, start = self._added.get((table, key)) or (HashRuns(), duck.FIRST_NEW_ROW)
        for hashes, rowids, end in hashed_rows(self.connection, table, key, start):
            before, runs, start = runs, runs.with_rows(hashes, rowids, self._maps.scratch()), max(start, end)
            hashes.sort()
            yield hashes, before
        self._added[table, key] = runs, start

    def _restore_in_place_updates(self) -> None:
        """Turn off the setting that makes DuckDB run updates as a delete and an insert, if it is on."""
        if self._moves_rows:
            duck.clean_up(self.connection, f"{_MOVE_UPDATED_ROWS} = false")
            self._moves_rows = False

    def _table(self, name: tuple[str, ...]) -> TableKey | None:
        """Resolve a statement's target to a lowercase (schema, table); None without a name or catalog."""
        if not name or (catalog := self._maps.catalog()) is None:
            return None
        schema, table = (fold(part) for part in ("main", *name)[-2:])
        # The first of two parts may also be a database.
        return (schema, table) if len(name) != 2 or (schema, table) in catalog.tables else ("main", table)

    def _add_rowid_filter(self, maps: TableMaps, sql: str, parts: DmlParts, parameters: Parameters) -> str:
        """Return DML text with a rowid filter from a hash index added, or unchanged unless it names few keys."""
        where, numbered = parts.condition, effect_of(number_parameters(sql)).parts
        if where is None or where.offset is None or numbered is None or numbered.condition is None:
            return sql
        if parts.prefix.text.strip() or any(clause.match is Match.BY_SOURCE for clause in parts.clauses):
            return sql
        alias, source = (
            parts.alias or parts.target[-1],
            "" if numbered.source is None else numbered.source.text,
        )
        reader, joins = Reader(numbered.condition.text), _INTERNAL_SOURCE.search(source) is not None
        equal = equalities(reader, 0, reader.end, [fold(alias)] + [""] * (not source), joins=joins)
        if (key := key_for(maps, equal)) is None:
            return sql
        try:
            hashes = lookup_hashes(self.connection, key, equal, parameters, source * joins)
        except Error as error:  # The statement would raise it too.
            error.position = None
            raise
        found = None if hashes is None else maps.current(key).candidates(hashes)
        if found is None or (parts.verb == "MERGE" and len(found.rowids) > MAX_LISTED_ROWIDS):
            return sql
        end = where.offset + len(where.text)
        return f"{sql[:end]} AND {found.condition(f'{quote_identifier(alias)}.rowid')}{sql[end:]}"
