"""Computes the rows of a write in one gateway query, if no shard can evaluate it alone.

The query reads the target with each row's shard and rowid, and performs the statement's joins. For every affected row
it returns the identity, the step that applies, and the new values, computed from the user's own expressions. The rest
of the statement reads the gateway's views, and so sees the rows as they were before it.

DuckDB first validates the original statement against an empty stand-in for the target, so errors and their positions
are DuckDB's own. `staged_change.py` applies the rows to the shards, and `merge.py` builds the steps of a MERGE.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field, replace

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, check, execute, shown_as
from ..catalog.objects import Table
from ..errors import NoShardError, Notice, NotSupportedError, ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.participants.interface import ROW, SHARD, Participant
from ..gateway.participants.lookup import participant_of
from ..gateway.results.result import Result
from ..gateway.schema.columns import Insertable, TableColumns, column_of, described_columns, stand_in
from ..gateway.schema.generated_columns import with_generated
from ..lazy import dataclass
from ..parser.dml import Action, DmlParts, may_use_all_columns, unqualified
from ..parser.lexer import significant
from ..parser.reader import Piece
from ..sharding import SpreadStrategy
from ..types import Parameters, fold, quote_identifier
from .bare_names import with_qualifiers
from .identity import SEEN_ROWID, Identity, identity_of, old_name
from .job import no_shard_error
from .name_capture import with_whole_rows
from .policy_checks import PolicyChecks, policy_checks
from .row_observers import RowObserver
from .staged_change import (
    DESTINATION,
    STEP,
    StagedChange,
    Step,
    apply,
    row_routes,
    staging_table,
    value_name,
)

_STAND_IN = "__duckraft_target"
_DUPLICATE_MATCH_MESSAGE = (
    "MERGE INTO command cannot affect the same target row more than once. A target row matched more than one source "
    "row; ensure the source rows are deduplicated or the ON condition is unique."
)


@dataclass(frozen=True, slots=True)
class Assignment:
    """An `Assignment` pairs a column with the SQL pieces of its new value."""

    column: str
    value: tuple[Piece, ...]


@dataclass(frozen=True, slots=True)
class ComputedStep:
    """A `ComputedStep` is a step together with its column values, in order, if it is an UPDATE or INSERT."""

    step: Step
    values: tuple[Assignment, ...] = ()


@dataclass(frozen=True, slots=True)
class Target:
    """A `Target` is the table that a statement writes, as that statement sees it.

    `shards` are the shards that it may modify, and `identity` identifies their rows. `text` is the statement with
    numbered parameters. `qualifiers` are inserted before bare names, by offset in `text`. `keeps_old` stages all old
    values of each row.
    """

    table: Table
    alias: str
    shards: tuple[int, ...]
    described: TableColumns
    identity: Identity
    participant: Participant
    text: str
    parts: DmlParts
    qualifiers: Mapping[int, str] = field(default_factory=dict)
    keeps_old: bool = False
    policies: PolicyChecks | None = None

    def rows_sql(self) -> str:
        """Return SQL for the target table's rows with their shard and rowid, filtered by row-level security."""
        rows = self.participant.numbered(self.table, self.shards)
        return rows if self.policies is None else self.policies.visible(rows, self.parts.verb)

    @property
    def columns(self) -> tuple[Insertable, ...]:
        """Return the insertable columns."""
        return self.described.insertable

    @property
    def text_without_target(self) -> str:
        """Return the statement's text without the target's name, followed by any policy conditions."""
        conditions = "" if self.policies is None else f"\n{self.policies.guard.text}"
        return f"{self.text[: self.parts.target_start]} {self.text[self.parts.target_end :]}{conditions}"

    def own(self, piece: Piece) -> list[Piece]:
        """Rewrite the user's SQL so that it names the target only by its alias, and has no ambiguous bare names."""
        pieces = with_qualifiers(piece, self.qualifiers) if self.qualifiers else [piece]
        if self.parts.alias is not None:
            return pieces
        return [part for piece in pieces for part in unqualified(piece, self.table.schema, self.table.name)]

    def assigned(self, column: str, value: Piece | None) -> Assignment:
        """Pair a column with the SQL of its new value, or of its default for None. DuckDB has validated the column."""
        known = next(entry for entry in self.columns if fold(entry.column.name) == fold(column))
        if value is not None:
            return Assignment(known.column.name, tuple(self.own(value)))
        return Assignment(known.column.name, (Piece(known.default or "NULL", None),))


def target_of(
    gateway: Gateway,
    connections: SessionConnections,
    table: Table,
    parts: DmlParts,
    text: str,
    shards: Sequence[int],
    parameters: Parameters,
) -> Target:
    """Validate a cross-shard UPDATE, DELETE or MERGE with DuckDB, and describe its table as a `Target`.

    Raises errors.Error, in particular NotSupportedError if its rows cannot be identified by rowid.
    """
    described = described_columns(gateway, table)
    # If no shard can match, the statement is still evaluated on one, which finds no rows.
    identity = identity_of(gateway, table, [entry.column for entry in described.insertable])
    identity = replace(identity, by_number="rowid" in text.lower())
    alias = parts.alias or table.name
    parts = with_whole_rows(parts, alias, [column.name for column in table.columns])
    participant = participant_of(gateway, connections, table)
    policies = policy_checks(gateway, connections, table)
    keeps_old = connections.transactions.keys.on_staged is not None or policies is not None
    target = Target(
        table,
        alias,
        tuple(shards) or (0,),
        described,
        identity,
        participant,
        text,
        parts,
        {},
        keeps_old,
        policies,
    )
    _check_no_row_numbers(target)
    _validate(connections, target, parameters)
    return target


def _validate(connections: SessionConnections, target: Target, parameters: Parameters) -> None:
    """Validate the user's statement against a stand-in table in DuckDB. Raises errors.Error."""
    parts = target.parts
    text = target.text
    alias = f" AS {quote_identifier(target.alias)}" if parts.alias is None else ""
    rest = target.own(Piece(text[parts.target_end :], parts.target_end))
    pieces: list[tuple[str, int | None]] = [
        (text[: parts.target_start], 0),
        (f"temp.{_STAND_IN}{alias}", None),
        *((piece.text, piece.offset) for piece in rest),
    ]
    connection = connections.gateway
    made = stand_in(connection, target.table, target.described, _STAND_IN)
    with made, shown_as(_STAND_IN, target.table.name):
        check(connection, ComposedSql(tuple(pieces)), parameters)


def change_rows(
    connections: SessionConnections,
    target: Target,
    parameters: Parameters,
    observers: Sequence[RowObserver] = (),
) -> Result:
    """Run an UPDATE or DELETE by computing the affected rows in one cross-shard query, then writing each shard.

    Raises errors.Error, in which case no shard has changed.
    """
    (clause,) = target.parts.clauses
    values: tuple[Assignment, ...] = ()
    if clause.action is Action.UPDATE:
        columns = clause.columns or ()
        values = tuple(target.assigned(*pair) for pair in zip(columns, clause.values, strict=True))
    computed = step_of(target, 0, clause.action, values)
    parts = target.parts
    joined = "".join(observer.selected for observer in observers)
    distinct = "DISTINCT " if clause.action is Action.DELETE and parts.source and not joined else ""
    numbered = target.rows_sql()
    rows: list[Piece] = [
        parts.prefix,
        Piece(f"SELECT {distinct}{row_columns(target, '0')}", None),
        *(piece for value in values for piece in value_column(target, 0, value)),
        *old_values(target, [computed], is_whole=bool(observers)),
        Piece(joined, None),
        Piece(f" FROM ({numbered}) AS {quote_identifier(target.alias)}", None),
    ]
    if parts.source is not None:
        rows += [Piece(", ", None), *target.own(parts.source)]
    if parts.condition is not None:
        rows += [Piece(" WHERE (", None), *target.own(parts.condition), Piece("\n)", None)]
    with staging_table(connections.gateway) as stage:
        stage_rows(connections, target, [computed], rows, stage, parameters)
        return apply_staged(connections, target, [computed], stage, parameters, observers)


def _observed_rows(target: Target, step: Step, stage: str, observer: RowObserver) -> str:
    """Return the query of the staged rows of an UPDATE or DELETE that an observer wants."""
    assigned = () if observer.wants_old else step.columns
    generated = target.described.generated if assigned else {}
    stored = [
        f"{value_name(step.number, column.name) if column.name in assigned else old_name(column.name)}"
        f" AS {quote_identifier(column.name)}"
        for column in target.table.columns
        if column.name not in generated
    ]
    rows = with_generated(
        target.table, generated, f"SELECT {', '.join([*stored, *observer.names])} FROM {stage}"
    )
    names = [quote_identifier(column.name) for column in target.table.columns]
    return f"SELECT {', '.join([*names, *observer.names])} FROM ({rows})"


def apply_staged(
    connections: SessionConnections,
    target: Target,
    computed: Sequence[ComputedStep],
    stage: str,
    parameters: Parameters,
    observers: Sequence[RowObserver] = (),
) -> Result:
    """Apply the row changes in a staging table to their shards, and return the statement's result.

    It first checks for rows that matched twice, violate row-level security or belong to no shard.
    """
    duplicates = _deduplicate_matches(connections.gateway, target, computed, stage)
    if target.parts.verb == "DELETE":
        duplicates = 0  # A row is deleted once, whichever of its matches supplies the joined columns.
    if duplicates:
        connections.notices.append(
            Notice(
                f'some rows of "{target.table.name}" matched more than once and were updated from one match: '
                f"{duplicates:,} {('match' if duplicates == 1 else 'matches')} had no effect",
                sqlstate="01000",
                hint="Ensure that FROM returns at most one row for each target row.",
                severity="WARNING",
            )
        )
    if target.policies is not None:
        target.policies.check_staged([item.step for item in computed], stage, target.parts.verb)
    routes = row_routes(connections.gateway, stage)
    if any(place is None for _, _, place in routes):
        raise _no_shard_error(connections.gateway, target, computed, stage)
    if (on_staged := connections.transactions.keys.on_staged) is not None:
        on_staged([item.step for item in computed], stage)
    for observer in observers:
        observer.observe(_observed_rows(target, computed[0].step, stage, observer))
    returning = target.parts.returning
    change = StagedChange(
        target.parts.verb,
        target.table,
        target.alias,
        stage,
        tuple(item.step for item in computed),
        target.identity,
        target.participant,
        target.shards[0],
        tuple(entry.column.name for entry in target.columns),
        tuple(target.own(returning)) if returning is not None else (),
        parameters,
    )
    return apply(connections, change, routes, duplicates if returning is None else 0)


def stage_rows(
    connections: SessionConnections,
    target: Target,
    computed: Sequence[ComputedStep],
    rows: Iterable[Piece],
    stage: str,
    parameters: Parameters,
) -> None:
    """Create the staging table `stage` with the rows that a write affects, each with its destination shard.

    The query `rows` returns SHARD, ROW, STEP and the columns of `value_column` and `old_values`. Rows to which no
    action applies are dropped.
    """
    place = f"CAST({_destination_shard_sql(target, computed)} AS INTEGER) AS {DESTINATION}"
    pieces = [Piece("SELECT * FROM (", None), *rows, Piece(f"\n) WHERE {STEP} IS NOT NULL", None)]
    query = ComposedSql(tuple((piece.text, piece.offset) for piece in pieces))
    with target.participant.reading(query, parameters, target.text_without_target) as source:
        create = f"CREATE OR REPLACE TABLE {stage} AS SELECT *, {place} FROM ("
        execute(connections.gateway, ComposedSql(((create, None), *source.pieces, (")", None))), parameters)


def step_of(target: Target, number: int, action: Action, values: Sequence[Assignment] = ()) -> ComputedStep:
    """Describe one INSERT, UPDATE or DELETE action of a write: its values, and whether it sets the shard key.

    An INSERT gets the defaults of omitted columns, evaluated once for all shards.
    """
    given = {value.column for value in values}
    if action is Action.INSERT:
        values = [
            *values,
            *(
                target.assigned(entry.column.name, None)
                for entry in target.columns
                if entry.column.name not in given
                and (entry.default or entry.column.name in target.table.shard_key)
            ),
        ]
    key = {fold(name) for name in target.table.shard_key}
    moves = action is Action.UPDATE and any(fold(value.column) in key for value in values)
    columns = tuple(value.column for value in values)
    return ComputedStep(Step(number, action, columns, moves), tuple(values))


def row_columns(target: Target, step: str) -> str:
    """Return the select items for a target row's shard and rowid, and the number of the DML action it gets."""
    alias = quote_identifier(target.alias)
    return f"{alias}.{SHARD}, {alias}.{ROW}, {step} AS {STEP}"


def value_column(target: Target, number: int, value: Assignment, step: Sequence[Piece] = ()) -> list[Piece]:
    """Return the select item that computes a column's new value, cast to its type, for the staging table.

    With `step`, the SQL that picks a row's MERGE clause, it is computed only for the rows of clause `number`.
    """
    kind = column_of(target.table, value.column).type
    before = [Piece("CASE ", None), *step, Piece(f" WHEN {number} THEN ", None)] if step else []
    after = " END" if step else ""
    return [
        Piece(", ", None),
        *before,
        Piece("CAST((", None),
        *value.value,
        Piece(f"\n) AS {kind}){after} AS {value_name(number, value.column)}", None),
    ]


def old_values(target: Target, computed: Sequence[ComputedStep], *, is_whole: bool = False) -> list[Piece]:
    """Return select items for a row's old values: the identifying columns, or all if it may change shards.

    `is_whole` always selects all columns, including generated ones.
    """
    moves = any(item.step.moves for item in computed)
    names = tuple(entry.column.name for entry in target.columns) if moves else target.identity.names
    if is_whole or target.keeps_old:
        names = tuple(column.name for column in target.table.columns)
    alias = quote_identifier(target.alias)
    seen = [Piece(f", {alias}.{ROW} AS {SEEN_ROWID}", None)] if target.identity.by_number else []
    return [
        *seen,
        *(Piece(f", {alias}.{quote_identifier(name)} AS {old_name(name)}", None) for name in names),
    ]


def _key_columns(table: Table, step: Step) -> list[str]:
    """Return the staging table's columns that hold a row's shard key after an INSERT or UPDATE action."""
    return [
        value_name(step.number, name) if name in step.columns else old_name(name) for name in table.shard_key
    ]


def _destination_shard_sql(target: Target, computed: Sequence[ComputedStep]) -> str:
    """Return the SQL expression for a staged row's destination shard, which is its old one unless it moves."""
    table, cases = target.table, []
    for computed_step in computed:
        step = computed_step.step
        if step.action is Action.INSERT and isinstance(table.strategy, SpreadStrategy):
            first_shard = target.participant.turn(table)
            place = f"(system.main.row_number() OVER () - 1 + {first_shard}) % {table.strategy.shard_count}"
        elif step.action is Action.INSERT and not table.shard_key:
            place = "0"
        elif step.action is Action.INSERT or step.moves:
            place = table.strategy.shard_sql(_key_columns(table, step))
        else:
            continue
        cases.append(f"WHEN {step.number} THEN {place}")
    return f"CASE {STEP} {' '.join(cases)} ELSE {SHARD} END" if cases else SHARD


def _no_shard_error(
    connection: duck.Connection, target: Target, computed: Sequence[ComputedStep], stage: str
) -> NoShardError:
    """Return the error that names the shard key of an inserted or updated row which no shard accepts."""
    steps = {item.step.number: item.step for item in computed}
    lost = f"FROM {stage} WHERE {DESTINATION} IS NULL"
    step = steps[duck.rows(connection, f"SELECT {STEP} {lost} LIMIT 1")[0][0]]
    keys = ", ".join(_key_columns(target.table, step))
    key = duck.rows(connection, f"SELECT {keys} {lost} AND {STEP} = {step.number} LIMIT 1")[0]
    return no_shard_error(target.table, key)


def _deduplicate_matches(
    connection: duck.Connection, target: Target, computed: Sequence[ComputedStep], stage: str
) -> int:
    """Keep only the last match of a row that an UPDATE matches several times, and reject such a MERGE.

    Return the number of dropped matches, which DuckDB includes in its row count. Rejecting the MERGE follows PostgreSQL
    and the SQL standard; DuckDB 2.0.1 picks any match.
    """
    if target.parts.source is None or not any(item.step.action is not Action.INSERT for item in computed):
        return 0
    again = f"SELECT 1 FROM {stage} WHERE {SHARD} IS NOT NULL AND {_not_insert_condition(computed)}"
    if not duck.rows(connection, f"{again} GROUP BY {SHARD}, {ROW} HAVING count(*) > 1 LIMIT 1"):
        return 0
    if target.parts.verb == "MERGE":
        raise ProgrammingError(_DUPLICATE_MATCH_MESSAGE, sqlstate="21000")
    last = f"SELECT system.main.max(rowid) FROM {stage} GROUP BY {SHARD}, {ROW}"
    return int(duck.rows(connection, f"DELETE FROM {stage} WHERE rowid NOT IN ({last})")[0][0])


def _not_insert_condition(computed: Sequence[ComputedStep]) -> str:
    """Return the SQL condition that selects the staged rows whose action is not an INSERT."""
    numbers = [str(item.step.number) for item in computed if item.step.action is not Action.INSERT]
    return f"{STEP} IN ({', '.join(numbers)})"


def _check_no_row_numbers(target: Target) -> None:
    """Raise NotSupportedError for a cross-shard write that would expose per-shard rowids or internal columns.

    That is one with RETURNING rowid, a reference to the whole target row, or a table column named rowid.
    """
    names = [column.name for column in target.table.columns]
    if any(fold(name) == "rowid" for name in names):
        raise NotSupportedError(
            f'cannot identify rows of table "{target.table.name}" across shards because it has a column '
            "named rowid",
            hint="Rename the column, or use conditions on this table only that include its shard key.",
        )
    returned = significant(target.parts.returning.text) if target.parts.returning is not None else []
    if (target.table.is_distributed or target.table.placements[1:]) and any(
        fold(lexeme.identifier) == "rowid" for lexeme in returned
    ):
        raise NotSupportedError(
            "RETURNING rowid is not supported for a table with multiple shards",
            hint="Return a key column instead.",
        )
    for piece in expressions_of(target.parts):
        if piece.offset is not None and may_use_all_columns(piece.text, target.alias, names):
            raise NotSupportedError(
                f'cannot reference all columns of "{target.alias}" at once in a cross-shard write',
                hint="List the columns explicitly.",
                position=piece.offset + 1,
            )


def expressions_of(parts: DmlParts) -> Iterable[Piece]:
    """Return the SQL of all conditions, values and error messages in an UPDATE, DELETE or MERGE."""
    found = [parts.condition]
    for clause in parts.clauses:
        found += [clause.condition, clause.message, *clause.values]
    return (piece for piece in found if piece is not None)
