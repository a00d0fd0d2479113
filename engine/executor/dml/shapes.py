"""Small writes that are known: changes of rows of one shard whose text, but for its values, was seen before.

Of such a shape it is known which table it changes and where its values name the shard key, so that nothing has to be
parsed to tell the shard and the lock of the next one. It costs some microseconds.
Promises: bounded; a shape is good for one catalog version only; what is told here is what `targets.py` would tell.
Leaves to others: running the statement, whether the session has names or settings of its own that change what it means.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from ...cache import BoundedCache
from ...catalog.model import Table
from ...gateway.columns import insertable_columns
from ...gateway.connections.locked_rows import PinnedKey
from ...gateway.constraints.enforced_keys import KeptKeys, TableKeys
from ...gateway.gateway import Gateway
from ...lazy import dataclass
from ...parser.classify import StatementKind, begins_as_write
from ...parser.determinism import is_replayable, without_instants
from ...parser.fingerprint import fingerprint, with_literals
from ...parser.lexer import Kind, significant
from ...parser.statement import Statement
from ...planner.comparison import Constant
from ...types import Parameters
from .dml import planned_change
from .events import has_triggers
from .insert import mixes_up, pinned_values
from .keys.known_inserts import InsertedKeys
from .keys.listed_keys import ListedRows
from .keys.row_changes import change_of
from .pinned_keys import Choice, PinnedRows
from .replayability import own_names
from .round_robin import DealtRows
from .targets import WriteTargets

CAPACITY = 1024
LONGEST_TEXT = 4096
"""Characters; longer statements are seldom sent twice."""


@dataclass(frozen=True, slots=True, eq=False)
class WriteShape:
    """What is known of all statements of one shape.

    verb: the first word. tag: the command tag without the number of rows.
    parameter_count: how many values it takes, if they are a sequence.
    is_replayable: whether it may run, and be logged, as it is written. returning: whether it gives rows.
    updates_several: whether it has several rows for those that are in conflict with them.
    keys: those that duckraft keeps, if it can break any.
    """

    table: Table
    catalog_version: int
    verb: str
    tag: str
    parameter_count: int
    is_replayable: bool
    returning: bool
    updates_several: bool
    pinned: PinnedRows | DealtRows
    keys: InsertedKeys | None = None

    def known(self, parameters: Parameters, literals: Sequence[str]) -> KnownWrite | None:
        """The write for these values; None if its keys are not certain, are on several shards, or are none."""
        is_sequence = not isinstance(parameters, Mapping)
        if is_sequence and len(parameters or ()) != self.parameter_count:
            return None
        keys = self.pinned.keys(parameters, literals)
        shards = {shard for shard, _ in keys or ()}
        if keys is None or len(shards) != 1:
            return None
        return KnownWrite(self, shards.pop(), keys, literals)


@dataclass(frozen=True, slots=True, eq=False)
class KnownWrite:
    """One statement of a known shape.

    shard: the number of the database's shard that runs it. keys: those of all rows that it reads or writes, for the
    locks. literals: those of its text.
    """

    shape: WriteShape
    shard: int
    keys: tuple[PinnedKey, ...]
    literals: Sequence[str]

    def may_have_lost(self, count: int) -> bool:
        """Whether several rows for one key can be the reason why only so many were written."""
        given = self.shape.pinned.count
        return self.shape.updates_several and count < given and len(self.keys) < given


class WriteShapes:
    """The shapes of a database, the least recently learnt leaving first. Safe for threads."""

    def __init__(self, gateway: Gateway, capacity: int = CAPACITY) -> None:
        self._gateway = gateway
        self._targets = gateway.shared(WriteTargets)
        self._shapes: BoundedCache[str, tuple[int, WriteShape | None]] = BoundedCache(capacity)

    def __len__(self) -> int:
        return len(self._shapes)

    def find(self, text: str, parameters: Parameters) -> KnownWrite | None:
        """The write that a text is; None if its shape is not known, or it is none that qualifies."""
        found = self.shape_of(text)
        return None if found is None else found[0].known(parameters, found[1])

    def shape_of(self, text: str) -> tuple[WriteShape, Sequence[str]] | None:
        """The shape of a text and its literals, if it is known."""
        if not self._shapes or len(text) > LONGEST_TEXT or not begins_as_write(text):
            return None
        if text[-1:] == ";":
            text = text[:-1]
        found = fingerprint(text)
        if found is None:
            return None
        version, shape = self._shapes.get(found[0], (0, None))
        if shape is None or version != self._gateway.catalog.version:
            return None
        return shape, found[1]

    def learn(self, text: str, parameters: Parameters) -> None:
        """Remember the shape of a statement that the database has run, if there is none yet.

        Raises errors.Error if DuckDB cannot be asked for the columns.
        """
        found = fingerprint(text) if len(text) <= LONGEST_TEXT and begins_as_write(text) else None
        if found is None:
            return
        version = self._gateway.catalog.version
        if self._shapes.get(found[0], (0, None))[0] == version:
            return
        shape = self._shape(*found, parameters)
        self._shapes[found[0]] = (version, shape)

    def _shape(self, shape: str, literals: Sequence[str], parameters: Parameters) -> WriteShape | None:
        markers = markers_of(shape, literals)
        if markers is None:
            return None
        statement = Statement(with_literals(shape, markers)).numbered
        kind = statement.kind
        if kind is StatementKind.INSERT:
            found = self._insert(statement)
        elif kind in (StatementKind.UPDATE, StatementKind.DELETE):
            found = self._change(statement, parameters)
        else:
            return None
        if found is None or self._targets.related(found.table) or has_triggers(self._gateway, statement):
            return None
        breaks = self._gateway.shared(KeptKeys).of(found.table).broken_by(change := change_of(statement))
        if breaks:
            if any(one.is_distributed for one in self._gateway.catalog.linked_with(found.table)):
                return (
                    None  # Values are locked in the groups that have been written, so the check comes last.
                )
            keys = self._inserted_keys(found, statement, breaks, markers) if change.only_inserts else None
            if keys is None:
                return None
            found = replace(found, keys=keys)
        pinned: PinnedRows | DealtRows | None = found.pinned
        if isinstance(pinned, PinnedRows):
            pinned = with_slots(pinned, markers)
        return None if pinned is None else replace(found, pinned=pinned)

    def _inserted_keys(
        self, shape: WriteShape, statement: Statement, breaks: TableKeys, markers: Sequence[str]
    ) -> InsertedKeys | None:
        parts = statement.insert
        if parts is None or parts.resolves or shape.pinned.count != 1:
            return None
        rows = ListedRows(self._gateway, shape.table, parts, statement.text)
        return InsertedKeys.of(breaks, rows, partial(_with_slot, slots=_slots(markers)))

    def _insert(self, statement: Statement) -> WriteShape | None:
        text = statement.text
        parts = statement.insert
        table = None if parts is None else self._gateway.find_placed(parts.name)
        if parts is None or table is None:
            return None
        pinned = pinned_values(self._gateway, table, parts, text)
        if pinned is None or mixes_up(parts, pinned.count):
            return None
        return WriteShape(
            table,
            self._gateway.catalog.version,
            "INSERT",
            "INSERT 0",
            parameter_count(text),
            self._is_replayable(table, text),
            parts.returning,
            parts.updates_several,
            pinned,
        )

    def _change(self, statement: Statement, parameters: Parameters) -> WriteShape | None:
        text = statement.text
        planned = planned_change(self._gateway, statement, parameters)
        if planned is None or planned.pinned is None or planned.places_rows:
            return None
        parts = planned.parts
        return WriteShape(
            planned.table,
            self._gateway.catalog.version,
            parts.verb,
            parts.verb,
            parameter_count(text),
            self._is_replayable(planned.table, text),
            parts.returning is not None,
            False,
            planned.pinned,
        )

    def _is_replayable(self, table: Table, text: str) -> bool:
        """Whether the WAL may store a text, with values in place of `now()`. A group decides that for itself."""
        if table.is_distributed:
            return True
        defaults = [
            one.default for one in insertable_columns(self._gateway, table) if one.default is not None
        ]
        return is_replayable(without_instants(text), defaults, own_names(self._gateway))


_MARK = "7305119"
"""Digits by which a literal is found again. The number behind them is that of its slot."""


def markers_of(shape: str, literals: Sequence[str]) -> list[str] | None:
    """Literals of the same kinds, each of which tells its slot; None if the shape has something like them."""
    if _MARK in shape:
        return None
    return [
        f"'{_MARK}{slot}'" if literal[0] == "'" else f"{_MARK}{slot}" for slot, literal in enumerate(literals)
    ]


def _marked_value(marker: str) -> str | int:
    return marker[1:-1] if marker[0] == "'" else int(marker)


def _slots(markers: Sequence[str]) -> dict[str | int, int]:
    return {_marked_value(marker): slot for slot, marker in enumerate(markers)}


def with_slots(pinned: PinnedRows, markers: Sequence[str]) -> PinnedRows | None:
    """The keys with each literal tied to its place; None if one has none. markers: as the literals were written."""
    slots = _slots(markers)
    rows: list[tuple[Choice, ...]] = []
    for row in pinned.rows:
        choices: list[Choice] = []
        for choice in row:
            constants = [_with_slot(constant, slots) for constant in choice.constants]
            if None in constants:
                return None
            placed = tuple(constant for constant in constants if constant is not None)
            choices.append(replace(choice, constants=placed))
        rows.append(tuple(choices))
    return replace(pinned, rows=tuple(rows))


def _with_slot(constant: Constant, slots: Mapping[str | int, int]) -> Constant | None:
    if constant.parameter is not None or isinstance(constant.literal, bool | None):
        return constant
    slot = slots.get(constant.literal)
    return None if slot is None else replace(constant, slot=slot)


def parameter_count(text: str) -> int:
    """How many values a numbered text takes."""
    return len({lexeme.text for lexeme in significant(text) if lexeme.kind is Kind.PARAMETER})
