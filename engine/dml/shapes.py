"""The shape cache serves small single-shard writes, by their SQL without its values (their shape).

It records the target table and the positions of the shard key values, so the next statement's shard and lock are found
in microseconds, without parsing.

Its results equal those of `targets.py`. The caller runs the statement, and checks that no session-specific names or
settings change its meaning.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import islice

from ..catalog.objects import Table
from ..gateway.catalog_cache import ShapePart
from ..gateway.connections.locked_rows import PinnedKey, PinnedRow
from ..gateway.constraints.enforced_keys import TableKeys, enforced_keys
from ..gateway.gateway import Gateway
from ..gateway.schema.columns import insertable_columns, user_defined_names
from ..lazy import dataclass
from ..parser.classify import StatementKind, begins_as_write
from ..parser.determinism import is_replayable, without_clock_calls
from ..parser.fingerprint import fingerprint, with_literals
from ..parser.insert import InsertParts
from ..parser.lexer import Kind, significant
from ..parser.reader import Reader
from ..parser.statement import Statement
from ..planner.literal_slots import markers_of, with_slots
from ..types import Parameters
from .dml import planned_change
from .events import has_triggers
from .insert import pinned_values, reorders_returning
from .keys.known_inserts import InsertedKeys
from .keys.listed_keys import ListedRows
from .keys.named_rows import lookup_keys, naming_key
from .keys.row_changes import change_of
from .keys.row_keys import row_keys
from .pinned_keys import Choice, PinnedRows, RoundRobinRows
from .targets import locks_single_rows, related_tables

MAX_SQL_CHARS = 4096
"""Statements with more characters than this are seldom repeated."""


@dataclass(frozen=True, slots=True, eq=False)
class WriteShape:
    """A `WriteShape` describes all statements of one shape.

    - `verb` is the first word, and `tag` the command tag without its row count.
    - `parameter_count` is the expected length of a parameter sequence.
    - `is_replayable` means that it may run and be logged as written.
    - `returning` means that it returns rows, and `updates_several` that it is a multi-row upsert.
    - `keys` has the constraints that duckraft enforces and that it can violate, if any.
    - `locks_rows` means that it locks single rows if their keys are certain.
    - `names_rows` means that it names rows more exactly than by their shard keys, and no group can lock them so.
    """

    table: Table
    catalog_version: int
    verb: str
    tag: str
    parameter_count: int
    is_replayable: bool
    returning: bool
    updates_several: bool
    pinned: PinnedRows | RoundRobinRows
    keys: InsertedKeys | None = None
    locks_rows: bool = False
    names_rows: bool = False

    def known(self, parameters: Parameters, literals: Sequence[str]) -> BoundWrite | None:
        """Bind a cached write plan to a statement's values, giving its shard and the keys to lock.

        Return None unless its keys are certain and on exactly one shard.
        """
        is_sequence = not isinstance(parameters, Mapping)
        if is_sequence and len(parameters or ()) != self.parameter_count:
            return None
        keys = self.pinned.keys(parameters, literals)
        shards = {shard for shard, _ in keys or ()}
        if keys is None or len(shards) != 1:
            return None
        rows = None
        if self.locks_rows and isinstance(self.pinned, PinnedRows):
            rows = self.pinned.single_rows(parameters, literals)
        return BoundWrite(self, shards.pop(), keys, literals, rows)


@dataclass(frozen=True, slots=True, eq=False)
class BoundWrite:
    """A `BoundWrite` is one statement of a cached shape, with its `literals`.

    It runs on the database shard `shard`, and locks `keys`, which cover all rows that it reads or writes, or only
    their `rows`.
    """

    shape: WriteShape
    shard: int
    keys: tuple[PinnedKey, ...]
    literals: Sequence[str]
    rows: tuple[PinnedRow, ...] | None = None

    def may_have_duplicates(self, count: int) -> bool:
        """Return whether a multi-row upsert that wrote only `count` rows may have skipped duplicate input keys."""
        given = self.shape.pinned.count
        return self.shape.updates_several and count < given and len(self.keys) < given


_WRITE = ShapePart["WriteShape | None"]()


def bound_write(gateway: Gateway, text: str, parameters: Parameters) -> BoundWrite | None:
    """Return a write's shard and lock keys from its cached plan, or None without a plan or a single shard."""
    found = write_shape(gateway, text)
    return None if found is None else found[0].known(parameters, found[1])


def write_shape(gateway: Gateway, text: str) -> tuple[WriteShape, Sequence[str]] | None:
    """Return the write plan cached for this SQL apart from its literals, and those literals, or else None."""
    if len(text) > MAX_SQL_CHARS or not begins_as_write(text):
        return None
    shape, literals = _WRITE.find(gateway, text) or (None, ())
    return None if shape is None else (shape, literals)


def learn_write(gateway: Gateway, text: str, parameters: Parameters) -> None:
    """Analyze a write that has run, and cache how to route statements that differ from it only in their values.

    Raises errors.Error if the columns cannot be read from DuckDB.
    """
    if len(text) <= MAX_SQL_CHARS and begins_as_write(text) and (found := fingerprint(text)) is not None:
        _WRITE.cached(gateway, text, lambda: _shape(gateway, *found, parameters))


def _shape(
    gateway: Gateway, shape: str, literals: Sequence[str], parameters: Parameters
) -> WriteShape | None:
    """Build a reusable routing plan from a write's SQL without literals, or return None if it cannot have one.

    It must name its shard keys or go round robin, and fire no triggers.
    """
    markers = markers_of(shape, literals)
    if markers is None:
        return None
    statement = Statement(with_literals(shape, markers)).numbered
    kind = statement.kind
    if kind is StatementKind.INSERT:
        found = _insert(gateway, statement)
    elif kind in (StatementKind.UPDATE, StatementKind.DELETE):
        found = _change(gateway, statement, parameters)
    else:
        return None
    if found is None or related_tables(gateway, found.table) or has_triggers(gateway, statement):
        return None
    breaks = enforced_keys(gateway, found.table).violable_by(change := change_of(statement))
    if breaks:
        if found.table.is_distributed:
            is_known = not (breaks.uniques or breaks.children or found.table.is_reference) and all(
                link.parent.table.is_distributed and not change.may_set(link.child) for link in breaks.parents
            )
        else:
            linked = gateway.catalog.linked_with(found.table)
            is_known = change.only_inserts and not any(table.is_distributed for table in linked)
        keys = _inserted_keys(gateway, found, statement, breaks, markers) if is_known else None
        if keys is None:
            return None
        found = replace(found, keys=keys)
    pinned: PinnedRows | RoundRobinRows | None = found.pinned
    if isinstance(pinned, PinnedRows):
        pinned = _pinned_by_slot(pinned, markers)
    locks_rows = locks_single_rows(found.table, change, breaks) and (
        change.inserts or bool(found.table.local_keys)
    )
    names_rows = _names_rows(gateway, found, statement)
    if pinned is None or (names_rows and found.table.is_distributed):
        return None
    return replace(found, pinned=pinned, locks_rows=locks_rows, names_rows=names_rows)


def _names_rows(gateway: Gateway, shape: WriteShape, statement: Statement) -> bool:
    """Return the `names_rows` of a shape."""
    table = shape.table
    if not table.shard_key or not (table.global_keys if table.is_distributed else table.has_bare_shards):
        return False
    if (keys := row_keys(gateway, table)).is_shard_key_unique:
        return False
    change = None if shape.verb == "INSERT" else statement.change
    if change is None:
        return not table.is_distributed
    found = naming_key(table, lookup_keys(gateway, table, keys), change)
    return found is not None and not (table.is_distributed and found[0] in keys.local)


def _inserted_keys(
    gateway: Gateway, shape: WriteShape, statement: Statement, breaks: TableKeys, markers: Sequence[str]
) -> InsertedKeys | None:
    """Return the reusable unique and foreign key checks for a one-row INSERT, or None for other writes."""
    parts = statement.insert if shape.verb == "INSERT" else None
    if (
        parts is None
        or (parts.handles_conflicts and not shape.table.is_distributed)
        or shape.pinned.count != 1
    ):
        return None
    rows = ListedRows(gateway, shape.table, parts, statement.text)
    return InsertedKeys.of(
        breaks, rows, lambda constant: next(iter(with_slots([constant], markers) or ()), None)
    )


def _insert(gateway: Gateway, statement: Statement) -> WriteShape | None:
    """Return the reusable routing plan for an INSERT … VALUES that a shard can run as written, or None."""
    text = statement.text
    parts = statement.insert
    table = None if parts is None else gateway.find_placed(parts.name)
    # The literals of a conflict target are a part of the key's name, and here they have been replaced.
    if parts is None or table is None or _has_literal_in_target(parts):
        return None
    pinned = pinned_values(gateway, table, parts, text)
    if pinned is None or reorders_returning(parts, pinned.count):
        return None
    return WriteShape(
        table,
        gateway.catalog.version,
        "INSERT",
        "INSERT 0",
        parameter_count(text),
        _is_replayable(gateway, table, text),
        parts.returning,
        parts.is_multirow_upsert,
        pinned,
    )


def _has_literal_in_target(parts: InsertParts) -> bool:
    """Return whether the key after ON CONFLICT is written with a literal."""
    reader = Reader(parts.on_conflict)
    return any(lexeme.kind in (Kind.STRING, Kind.NUMBER) for lexeme in reader.lexemes[: reader.find(0, "DO")])


def _change(gateway: Gateway, statement: Statement, parameters: Parameters) -> WriteShape | None:
    """Return the reusable routing plan for an UPDATE or DELETE by shard key that moves no rows, or None."""
    text = statement.text
    planned = planned_change(gateway, statement, parameters)
    if planned is None or planned.pinned is None or planned.places_rows:
        return None
    parts = planned.parts
    return WriteShape(
        planned.table,
        gateway.catalog.version,
        parts.verb,
        parts.verb,
        parameter_count(text),
        _is_replayable(gateway, planned.table, text),
        parts.returning is not None,
        False,
        planned.pinned,
    )


def _is_replayable(gateway: Gateway, table: Table, text: str) -> bool:
    """Return whether a write is deterministic, apart from `now()`, so that the WAL may store its SQL.

    This is always true for a distributed table, whose replication group decides for itself.
    """
    if table.is_distributed:
        return True
    defaults = [column.default for column in insertable_columns(gateway, table) if column.default is not None]
    return is_replayable(without_clock_calls(text), defaults, user_defined_names(gateway))


def _pinned_by_slot(pinned: PinnedRows, markers: Sequence[str]) -> PinnedRows | None:
    """Return a write's shard keys in terms of the positions of its literals, or None if one is not among `markers`."""
    rows = _rows_by_slot(pinned.rows, markers)
    return replace(pinned, rows=rows, named=_rows_by_slot(pinned.named, markers)) if rows else None


def _rows_by_slot(rows: Sequence[Sequence[Choice]], markers: Sequence[str]) -> tuple[tuple[Choice, ...], ...]:
    """Return choices whose constants have the positions of their literals, or none if one is unknown."""
    choices = [choice for row in rows for choice in row]
    if (
        placed := with_slots([constant for choice in choices for constant in choice.constants], markers)
    ) is None:
        return ()
    left = iter(placed)
    return tuple(
        tuple(replace(choice, constants=tuple(islice(left, len(choice.constants)))) for choice in row)
        for row in rows
    )


def parameter_count(text: str) -> int:
    """Return the number of distinct parameters in SQL with numbered parameters."""
    return len({lexeme.text for lexeme in significant(text) if lexeme.kind is Kind.PARAMETER})
