"""A change that was computed at the gateway, carried to the shards.

The rows to change wait in a table of the gateway: each says by shard and by its identity which row it is about, the
number of the step that changes it, the step's new values, and the shard where the row belongs afterwards. Each shard
takes its own by one operation; a row that belongs elsewhere afterwards is deleted here and inserted there.
Promises: all shards change, or none. Rows leave before any arrives, so that a key may pass from one row to another.
Leaves to others: which rows and what values (`computed_rows.py`), how a row is found (`identity.py`).
"""

from __future__ import annotations

import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import TypeAlias

from ...catalog.model import Table
from ...errors import invariant
from ...gateway.columns import column_of
from ...gateway.composed import at_position
from ...gateway.connections import SessionConnections
from ...gateway.participants.interface import SHARD, Participant, Write, combined
from ...gateway.results.result import Result
from ...gateway.shards.names import shard_table
from ...lazy import dataclass
from ...monitoring.recorder import CHANGE, work
from ...parser.dml import Action
from ...parser.edits import Edit, edited
from ...parser.lexer import significant
from ...parser.reader import Piece
from ...storage import duck
from ...types import Column, Parameters, quote_identifier, quote_string
from .identity import Identity, matched, old_name

STEP = '"duckraft step"'
PLACE = '"duckraft place"'
_CHANGE = '"duckraft change"'


@dataclass(frozen=True, slots=True)
class Step:
    """What happens to the staged rows of one number: an UPDATE, a DELETE or an INSERT.

    columns: those whose new values are staged. moves: whether it may change the shard of a row.
    """

    number: int
    action: Action
    columns: tuple[str, ...] = ()
    moves: bool = False


@dataclass(frozen=True, slots=True)
class StagedChange:
    """Staged rows and what to do with them.

    stage: the full name of their table. identity: of the rows. first_shard: of those that are locked.
    insertable: the columns that a row which moves takes with it. returning: the user's pieces of the list behind
    RETURNING, of which there are none without one.
    """

    verb: str
    table: Table
    alias: str
    stage: str
    steps: tuple[Step, ...]
    identity: Identity
    participant: Participant
    first_shard: int
    insertable: tuple[str, ...]
    returning: tuple[Piece, ...] = ()
    parameters: Parameters = None

    @property
    def steps_by_number(self) -> dict[int, Step]:
        """Its steps by their numbers."""
        return {step.number: step for step in self.steps}


def value_name(step: int, column: str) -> str:
    """The name of the staged column with the new values of `column`."""
    return quote_identifier(f"duckraft {step} {column}")


@contextmanager
def staging_table(connection: duck.Connection) -> Iterator[str]:
    """A name for a table at the gateway that every connection sees; the table is dropped in the end."""
    name = f"memory.duckraft.{quote_identifier(f'change {uuid.uuid4().hex}')}"
    try:
        yield name
    finally:
        duck.drop_table(connection, name)


Way: TypeAlias = tuple[int, int | None, int | None]
"""What rows have in common: their step, their shard (None for new rows), their place (None if no shard takes them)."""


def ways_of(connection: duck.Connection, stage: str) -> list[Way]:
    """The ways that staged rows take, each once."""
    found = duck.rows(connection, f"SELECT DISTINCT {STEP}, {SHARD}, {PLACE} FROM {stage}")
    return [(step, shard, place) for step, shard, place in found]


def apply(
    connections: SessionConnections, change: StagedChange, ways: Sequence[Way], counted: int = 0
) -> Result:
    """Carry the change to the shards. ways: those of all staged rows. Raises errors.Error.

    counted: rows that count beside those that change.
    """
    moving = {
        (step, shard, place)
        for step, shard, place in ways
        if shard is not None and place is not None and shard != place
    }
    staying = {place for step, shard, place in ways if place is not None and shard in (None, place)}
    leaving = sorted({shard for _, shard, _ in moving})
    arriving = sorted({(place, step) for step, _, place in moving})
    # One shard is asked also where no row changes: it knows the columns of RETURNING.
    involved = sorted(staying.union(leaving, (place for place, _ in arriving)) or {change.first_shard})
    carrier = _Carrier(connections.gateway, change)
    with at_position(None):
        for shard in leaving:
            carrier.leave(shard)
        for shard in sorted(staying) or involved[:1]:
            carrier.stay(shard)
        for shard, step in arriving:
            carrier.arrive(shard, change.steps_by_number[step])
    return combined(change.verb, [*carrier.results, Result((), "", rowcount=counted)])


class _Carrier:
    """Runs a change's operations on the shards, and adds up what they gave."""

    def __init__(self, connection: duck.Connection, change: StagedChange) -> None:
        self.results: list[Result] = []
        self._connection = connection
        self._change = change

    def leave(self, shard: int) -> None:
        """Take away the rows that belong elsewhere."""
        change = self._change
        own = f"{SHARD} = {shard} AND {PLACE} <> {shard}"
        old = change.identity.staged
        self._run(shard, own, [(STEP, "INTEGER"), *old], lambda source: _leave_sql(change, shard, source))

    def stay(self, shard: int) -> None:
        """Change the rows that stay on a shard, and insert those that are new there."""
        change = self._change
        own = f"{PLACE} = {shard} AND ({SHARD} IS NULL OR {SHARD} = {shard})"
        columns = [(STEP, "INTEGER")]
        columns += change.identity.staged
        columns += [
            (value_name(step.number, name), column_of(change.table, name).type)
            for step in change.steps
            for name in step.columns
        ]
        self._run(shard, own, columns, lambda source: _stay_sql(change, shard, source), change.returning)

    def arrive(self, shard: int, step: Step) -> None:
        """Insert the rows that come from other shards: for the user they were updated."""
        change = self._change
        own = f"{STEP} = {step.number} AND {PLACE} = {shard} AND {SHARD} <> {shard}"
        columns = [
            (
                value_name(step.number, name) if name in step.columns else old_name(name),
                column_of(change.table, name).type,
            )
            for name in change.insertable
        ]
        returning = tuple(_as_update(piece) for piece in change.returning)
        self._run(shard, own, columns, lambda source: _arrive_sql(change, shard, step, source), returning)

    def _run(
        self,
        shard: int,
        own: str,
        columns: Sequence[tuple[str, str]],
        statement: Callable[[str], str],
        returning: Sequence[Piece] | None = None,
    ) -> None:
        """Run a statement on a shard of the table.

        own: a condition on the staged rows that it is fed with. columns: (name, type) of what it needs of them.
        statement: its text, for the relation with these rows. returning: None if its rows do not count.
        """
        change = self._change
        query = f"SELECT {', '.join(name for name, _ in columns)} FROM {change.stage} WHERE {own}"
        write = Write(
            change.table,
            lambda _, source: statement(source),
            [Column(significant(name)[0].identifier, kind) for name, kind in columns],
            change.parameters,
            _returning(returning or ()),
            is_whole=True,
        )
        with work(CHANGE, change.table.placements[shard]) as done:
            ((count,),) = duck.rows(self._connection, f"SELECT count(*) FROM ({query})")
            result = change.participant.write(write, shard, query if count else None)
            invariant(result.rowcount == count, "a shard has the rows that the coordinator has seen there")
            if returning is not None:
                done.rows = count
                self.results.append(result)


def _joined(change: StagedChange, shard: int, source: str) -> tuple[str, str, str]:
    """The target with its alias, the staged rows with theirs, and the condition that joins them."""
    steps = [str(step.number) for step in change.steps if step.action is not Action.INSERT]
    changing = f"given.{STEP} IN ({', '.join(steps)})" if steps else "false"
    alias, numbered = quote_identifier(change.alias), change.participant.with_rowid(change.table, shard)
    rows, found = matched(change.identity, source, numbered, changing, (_CHANGE, alias))
    return f"{shard_table(change.table, shard)} AS {alias}", rows, found


def _leave_sql(change: StagedChange, shard: int, source: str) -> str:
    target, rows, found = _joined(change, shard, source)
    return f"DELETE FROM {target} USING {rows} WHERE {found}"


def _stay_sql(change: StagedChange, shard: int, source: str) -> str:
    """Measured with 100,000 rows of a million: UPDATE takes a third of the time of the MERGE that does the same."""
    target, rows, found = _joined(change, shard, source)
    match change.verb:
        case "UPDATE":
            return f"UPDATE {target} SET {_sets(change.steps[0])} FROM {rows} WHERE {found}"
        case "DELETE":
            return _leave_sql(change, shard, source)
        case _:
            clauses = [_clause(step) for step in change.steps] or ["WHEN MATCHED THEN DO NOTHING"]
            return f"MERGE INTO {target} USING {rows} ON {found} {' '.join(clauses)}"


def _sets(step: Step) -> str:
    return ", ".join(
        f"{quote_identifier(column)} = {_CHANGE}.{value_name(step.number, column)}" for column in step.columns
    )


def _clause(step: Step) -> str:
    condition = f"AND {_CHANGE}.{STEP} = {step.number} THEN"
    if step.action is Action.DELETE:
        return f"WHEN MATCHED {condition} DELETE"
    if step.action is Action.UPDATE:
        return f"WHEN MATCHED {condition} UPDATE SET {_sets(step)}"
    staged = [f"{_CHANGE}.{value_name(step.number, column)}" for column in step.columns]
    names = [quote_identifier(column) for column in step.columns]
    if not names:
        return f"WHEN NOT MATCHED {condition} INSERT DEFAULT VALUES"
    return f"WHEN NOT MATCHED {condition} INSERT ({', '.join(names)}) VALUES ({', '.join(staged)})"


def _arrive_sql(change: StagedChange, shard: int, step: Step, source: str) -> str:
    names = ", ".join(map(quote_identifier, change.insertable))
    values = ", ".join(
        f"{_CHANGE}.{value_name(step.number, name) if name in step.columns else old_name(name)}"
        for name in change.insertable
    )
    return (
        f"MERGE INTO {shard_table(change.table, shard)} AS {quote_identifier(change.alias)}"
        f" USING {source} AS {_CHANGE} ON false WHEN NOT MATCHED THEN INSERT ({names}) VALUES ({values})"
    )


def _as_update(piece: Piece) -> Piece:
    """A piece of RETURNING in which `merge_action` says that the row was updated."""
    found = (one for one in significant(piece.text) if one.identifier.lower() == "merge_action")
    return Piece(
        edited(piece.text, (Edit(one.start, one.end, quote_string(Action.UPDATE)) for one in found)), None
    )


def _returning(pieces: Sequence[Piece]) -> str:
    return " RETURNING " + "".join(piece.text for piece in pieces) if pieces else ""
