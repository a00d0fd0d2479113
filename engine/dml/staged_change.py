"""Applies a write that was computed at the gateway to the shards.

The rows are staged in a gateway table. Each has the shard and identity of the row that it affects, its step number, its
new values and its destination shard. Each shard applies its rows in one operation. A row that changes shards is deleted
from one and inserted into the other.

Either all shards change or none does. Moving rows are all deleted before any is inserted, so that a key can pass from
one row to another. `computed_rows.py` computes the rows, and `identity.py` locates them.
"""

from __future__ import annotations

import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from ..adapter import duck
from ..adapter.composed_sql import at_position
from ..catalog.objects import Table
from ..errors import invariant
from ..gateway.connections import SessionConnections
from ..gateway.participants.interface import SHARD, Participant, Write, combined
from ..gateway.results.result import Result
from ..gateway.schema.columns import column_of
from ..gateway.shards.names import shard_table
from ..lazy import dataclass
from ..monitoring.recorder import CHANGE, work
from ..parser.dml import Action
from ..parser.edits import Edit, edited
from ..parser.lexer import significant
from ..parser.reader import Piece
from ..types import Column, Parameters, fold, quote_identifier, quote_string
from .identity import Identity, match_join, old_name

STEP = '"duckraft step"'
DESTINATION = '"duckraft place"'
_CHANGE = '"duckraft change"'


@dataclass(frozen=True, slots=True)
class Step:
    """A `Step` is the UPDATE, DELETE or INSERT that applies to the staged rows with its number.

    `columns` are those with staged new values. `moves` says whether it may change a row's shard.
    """

    number: int
    action: Action
    columns: tuple[str, ...] = ()
    moves: bool = False


@dataclass(frozen=True, slots=True)
class StagedChange:
    """A `StagedChange` describes staged rows and how to apply them.

    `stage` is the full name of their table, and `first_shard` the first locked shard. A moving row takes the
    `insertable` columns with it. `returning` has the pieces of the user's RETURNING list, if any.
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
        """Return the write's INSERT, UPDATE and DELETE actions, by the number that marks their staged rows."""
        return {step.number: step for step in self.steps}


def value_name(step: int, column: str) -> str:
    """Return the quoted name of the staging column for the new value that one DML clause assigns to `column`."""
    return quote_identifier(f"duckraft {step} {column}")


@contextmanager
def staging_table(connection: duck.Connection) -> Iterator[str]:
    """Yield a unique name for an in-memory staging table that all connections can see, and drop it on exit."""
    name = f"memory.duckraft.{quote_identifier(f'change {uuid.uuid4().hex}')}"
    try:
        yield name
    finally:
        duck.drop_table(connection, name)


type RowRoute = tuple[int, int | None, int | None]
"""This is a staged row's step, source shard (None if new) and destination shard (None if no shard accepts it)."""


def row_routes(connection: duck.Connection, stage: str) -> list[RowRoute]:
    """Return the distinct (DML clause number, old shard, new shard) triples of the rows in a staging table."""
    found = duck.rows(connection, f"SELECT DISTINCT {STEP}, {SHARD}, {DESTINATION} FROM {stage}")
    return [(step, shard, destination) for step, shard, destination in found]


def apply(
    connections: SessionConnections, change: StagedChange, routes: Sequence[RowRoute], extra_count: int = 0
) -> Result:
    """Apply the row changes in a staging table to the shards, and return the combined result.

    A row that changes shards is deleted and then inserted. `routes` covers all staged rows, and `extra_count` is added
    to the reported row count. Raises errors.Error.
    """
    moving = {
        (step, shard, destination)
        for step, shard, destination in routes
        if shard is not None and destination is not None and shard != destination
    }
    staying = {
        destination
        for step, shard, destination in routes
        if destination is not None and shard in (None, destination)
    }
    leaving = sorted({shard for _, shard, _ in moving})
    arriving = sorted({(destination, step) for step, _, destination in moving})
    # Even if no row changes, one shard runs the statement to supply the columns of RETURNING.
    involved = sorted(
        staying.union(leaving, (destination for destination, _ in arriving)) or {change.first_shard}
    )
    applier = _Applier(connections.gateway, change)
    with at_position(None):
        for shard in leaving:
            applier.leave(shard)
        for shard in sorted(staying) or involved[:1]:
            applier.apply_in_place(shard)
        for shard, step in arriving:
            applier.arrive(shard, change.steps_by_number[step])
    return combined(change.verb, [*applier.results, Result((), "", rowcount=extra_count)])


class _Applier:
    """An `_Applier` runs a staged write's operations on the shards, and collects their results."""

    def __init__(self, connection: duck.Connection, change: StagedChange) -> None:
        self.results: list[Result] = []
        self._connection = connection
        self._change = change

    def leave(self, shard: int) -> None:
        """Delete from a shard the rows that an UPDATE of the shard key moves to another shard."""
        change = self._change
        row_filter = f"{SHARD} = {shard} AND {DESTINATION} <> {shard}"
        old = change.identity.staged
        self._run(
            shard, row_filter, [(STEP, "INTEGER"), *old], lambda source: _delete_sql(change, shard, source)
        )

    def apply_in_place(self, shard: int) -> None:
        """Apply the staged updates, deletes and inserts of one shard, except for rows that move between shards."""
        change = self._change
        row_filter = f"{DESTINATION} = {shard} AND ({SHARD} IS NULL OR {SHARD} = {shard})"
        columns = [(STEP, "INTEGER")]
        columns += change.identity.staged
        columns += [
            (value_name(step.number, name), column_of(change.table, name).type)
            for step in change.steps
            for name in step.columns
        ]
        self._run(
            shard, row_filter, columns, lambda source: _in_place_sql(change, shard, source), change.returning
        )

    def arrive(self, shard: int, step: Step) -> None:
        """Insert the rows that move in from other shards, and report them as updated."""
        change = self._change
        row_filter = f"{STEP} = {step.number} AND {DESTINATION} = {shard} AND {SHARD} <> {shard}"
        columns = [
            (
                value_name(step.number, name) if name in step.columns else old_name(name),
                column_of(change.table, name).type,
            )
            for name in change.insertable
        ]
        returning = tuple(_as_update(piece) for piece in change.returning)
        self._run(
            shard,
            row_filter,
            columns,
            lambda source: _insert_moved_sql(change, shard, step, source),
            returning,
        )

    def _run(
        self,
        shard: int,
        row_filter: str,
        columns: Sequence[tuple[str, str]],
        statement: Callable[[str], str],
        returning: Sequence[Piece] | None = None,
    ) -> None:
        """Run a statement on one shard of the table.

        It reads the staged rows that satisfy `row_filter`, with the (name, type) pairs in `columns`. `statement` builds
        its SQL from the name of that input. If `returning` is None, its rows are not counted.
        """
        change = self._change
        query = f"SELECT {', '.join(name for name, _ in columns)} FROM {change.stage} WHERE {row_filter}"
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
    """Return the SQL to join a shard's table to its staged changes: both FROM items, and the join condition."""
    steps = [str(step.number) for step in change.steps if step.action is not Action.INSERT]
    changing = f"given.{STEP} IN ({', '.join(steps)})" if steps else "false"
    alias, numbered = quote_identifier(change.alias), change.participant.with_rowid(change.table, shard)
    rows, found = match_join(change.identity, source, numbered, changing, (_CHANGE, alias))
    return f"{shard_table(change.table, shard)} AS {alias}", rows, found


def _delete_sql(change: StagedChange, shard: int, source: str) -> str:
    """Return the DELETE that removes the rows of a shard that match the staged rows in `source`."""
    target, rows, found = _joined(change, shard, source)
    return f"DELETE FROM {target} USING {rows} WHERE {found}"


def _in_place_sql(change: StagedChange, shard: int, source: str) -> str:
    """Return the UPDATE, DELETE or MERGE that applies the staged changes of rows that do not change shards.

    It avoids MERGE where possible: for 100,000 of a million rows, UPDATE takes a third of the time.
    """
    target, rows, found = _joined(change, shard, source)
    match change.verb:
        case "UPDATE":
            return f"UPDATE {target} SET {_set_list(change.steps[0])} FROM {rows} WHERE {found}"
        case "DELETE":
            return _delete_sql(change, shard, source)
        case _:
            clauses = [_clause(step) for step in change.steps] or ["WHEN MATCHED THEN DO NOTHING"]
            return f"MERGE INTO {target} USING {rows} ON {found} {' '.join(clauses)}"


def _set_list(step: Step) -> str:
    """Return the SET list that assigns the new values from the staging table to an UPDATE's columns."""
    return ", ".join(
        f"{quote_identifier(column)} = {_CHANGE}.{value_name(step.number, column)}" for column in step.columns
    )


def _clause(step: Step) -> str:
    """Return the WHEN clause of a shard's MERGE that applies one delete, update or insert to its staged rows."""
    condition = f"AND {_CHANGE}.{STEP} = {step.number} THEN"
    if step.action is Action.DELETE:
        return f"WHEN MATCHED {condition} DELETE"
    if step.action is Action.UPDATE:
        return f"WHEN MATCHED {condition} UPDATE SET {_set_list(step)}"
    staged = [f"{_CHANGE}.{value_name(step.number, column)}" for column in step.columns]
    names = [quote_identifier(column) for column in step.columns]
    if not names:
        return f"WHEN NOT MATCHED {condition} INSERT DEFAULT VALUES"
    return f"WHEN NOT MATCHED {condition} INSERT ({', '.join(names)}) VALUES ({', '.join(staged)})"


def _insert_moved_sql(change: StagedChange, shard: int, step: Step, source: str) -> str:
    """Return the MERGE that inserts rows moving into a shard, with their updated and unchanged values."""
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
    """Replace `merge_action` with 'UPDATE' in a piece of the RETURNING list."""
    found = (lexeme for lexeme in significant(piece.text) if fold(lexeme.identifier) == "merge_action")
    return Piece(
        edited(piece.text, (Edit(lexeme.start, lexeme.end, quote_string(Action.UPDATE)) for lexeme in found)),
        None,
    )


def _returning(pieces: Sequence[Piece]) -> str:
    """Return the RETURNING clause made of these pieces, or "" if there are none."""
    return " RETURNING " + "".join(piece.text for piece in pieces) if pieces else ""
