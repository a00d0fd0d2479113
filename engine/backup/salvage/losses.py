"""Salvage tracks how each shard of a table may differ from the original, to decide which statements are safe.

A safe statement gives the values that it originally gave, and violates no key that the catalog has. It may miss rows
that are lost. `selective_replay.py` acts on these decisions.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field, replace

from ...catalog.capture import Key
from ...catalog.model import Catalog
from ...lazy import dataclass
from ...parser.alter import Action, parse_alter
from ...parser.mentions import identifiers
from ...types import fold
from .effects import Effect, Verb


@dataclass(frozen=True, slots=True)
class Loss:
    """A table may lack rows, have rows that were deleted or replaced, or have other values in some `columns`."""

    lacks_rows: bool = False
    has_stale_rows: bool = False
    columns: frozenset[str] = frozenset()

    def __bool__(self) -> bool:
        return self.lacks_rows or self.has_stale_rows or bool(self.columns)

    def __or__(self, other: Loss) -> Loss:
        return Loss(
            self.lacks_rows or other.lacks_rows,
            self.has_stale_rows or other.has_stale_rows,
            self.columns | other.columns,
        )


@dataclass(slots=True)
class Losses:
    """This has the losses by shard number and table. Intact tables have no entry."""

    by_place: dict[tuple[int, Key], Loss] = field(default_factory=dict)

    def on(self, number: int, table: Key) -> Loss:
        """Return the loss of a table on one shard."""
        return self.by_place.get((number, table), Loss())

    def of(self, table: Key) -> Loss:
        """Return the loss of a table on all shards together."""
        total = Loss()
        for (_, key), loss in self.by_place.items():
            if key == table:
                total |= loss
        return total

    def add(self, number: int, table: Key, loss: Loss) -> None:
        """Add to the loss of a table on one shard."""
        if loss:
            self.by_place[number, table] = self.on(number, table) | loss

    def derive(self, number: int, table: Key, generated: Mapping[str, str]) -> None:
        """Add the generated columns that read a lost column, directly or not. They are given with their expressions."""
        for _ in generated:
            lost = self.on(number, table).columns
            derived = (fold(name) for name, sql in generated.items() if identifiers(sql) & lost)
            self.add(number, table, Loss(columns=frozenset(derived)))

    def read_by(self, number: int, effect: Effect) -> Key | None:
        """Return a table whose loss may change the values that a statement writes, or None."""
        if not effect.is_tracked:
            return None
        own = self.on(number, effect.table)
        if effect.verb in (Verb.UPDATE, Verb.DELETE, Verb.MERGE) and (
            own.has_stale_rows
            or (own.lacks_rows and effect.verb is Verb.MERGE)
            or (own.columns if effect.reads_whole_rows else own.columns & effect.names)
        ):
            return effect.table
        return next((source for source in sorted(effect.sources) if self.on(number, source)), None)

    def constraining(self, effect: Effect, catalog: Catalog) -> Key | None:
        """Return a table whose loss may make a statement violate a unique or foreign key, or None."""
        own, table = self.of(effect.table), catalog.tables.get(effect.table)
        if table is None:  # It was renamed or dropped later, so its keys are unknown.
            return effect.table if own.has_stale_rows and effect.verb is Verb.INSERT else None
        parts = [part for key in table.unique_keys for part in (*key.parts, key.condition)]
        unique = identifiers(" ".join(parts)) | _folded(table.primary_key)
        if unique and _adds(effect, unique) and (own.has_stale_rows or own.columns & unique):
            return table.key
        for key in table.foreign_keys:
            parent = self.of(key.parent_key)
            if _adds(effect, _folded(key.columns)) and (
                parent.lacks_rows or parent.columns & _folded(key.parent_columns)
            ):
                return key.parent_key
        for (_, name), loss in self.by_place.items():
            for key in catalog.tables[name].foreign_keys if name in catalog.tables else ():
                if (
                    key.parent_key == table.key
                    and _removes(effect, _folded(key.parent_columns))
                    and (loss.has_stale_rows or loss.columns & _folded(key.columns))
                ):
                    return name
        return None

    def omit(self, number: int, effect: Effect) -> None:
        """Record that a statement has not had its original effect."""
        if not effect.is_tracked:
            return
        if effect.verb is Verb.UPDATE:
            loss = Loss(columns=effect.assigned)
        else:
            loss = Loss(lacks_rows=_adds(effect, set()), has_stale_rows=_removes(effect, set()))
        self.add(number, effect.table, loss)

    def apply(self, number: int, effect: Effect) -> None:
        """Record that a statement has run, which may end, move or spread a loss."""
        if not effect.is_tracked:
            return
        inherited = [self.on(number, source) for source in effect.sources]
        if effect.verb in (Verb.TRUNCATE, Verb.DROP):
            self.by_place.pop((number, effect.table), None)
        elif effect.verb in (
            Verb.CREATE,
            Verb.INSERT,
        ):  # DDL copies a table to rebuild it, or to undo itself.
            for loss in inherited:
                self.add(number, effect.table, loss)
        elif effect.verb is Verb.ALTER:
            self._alter(number, effect)
        elif self.read_by(number, effect):
            self.omit(number, effect)
            self.add(number, effect.table, Loss(lacks_rows=effect.verb is Verb.DELETE))

    def _alter(self, number: int, effect: Effect) -> None:
        """Follow a loss through an ALTER TABLE."""
        loss, alteration = self.by_place.pop((number, effect.table), Loss()), parse_alter(effect.sql)
        columns = set(loss.columns)
        if alteration.action is Action.SET_TYPE and columns & effect.names:
            columns.add(fold(alteration.path[0]))
        elif dropped := alteration.column_of(Action.DROP_COLUMN):
            columns.discard(dropped)
        elif (old := alteration.column_of(Action.RENAME_COLUMN)) in columns:
            columns = columns - {old} | {fold(alteration.new_name)}
        name = fold(alteration.renamed_table or effect.table[1])
        self.add(number, (effect.table[0], name), replace(loss, columns=frozenset(columns)))


def _adds(effect: Effect, columns: set[str]) -> bool:
    """Return whether a statement may add rows, or values in these columns."""
    return effect.verb in (Verb.INSERT, Verb.MERGE) or bool(effect.assigned & columns)


def _removes(effect: Effect, columns: set[str]) -> bool:
    """Return whether a statement may remove rows, or values from these columns."""
    return effect.verb in (Verb.DELETE, Verb.TRUNCATE, Verb.MERGE) or bool(effect.assigned & columns)


def _folded(names: tuple[str, ...]) -> set[str]:
    """Return column names in lowercase."""
    return set(map(fold, names))
