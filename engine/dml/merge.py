"""MERGE INTO runs as one join at the gateway, which determines the action for each row.

Each clause is a step. A matched pair or an unmatched row takes the first step of its kind whose condition holds. The
same query computes its new values, and `staged_change.py` applies them to the shards.

The result is that of DuckDB's MERGE, whichever shards the rows are on. A row may be affected only once, and an ERROR
clause leaves everything unchanged.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, execute
from ..catalog.objects import Table
from ..errors import IntegrityError, invariant
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.participants.interface import ROW
from ..gateway.results.result import Result, columns_of
from ..parser.dml import Action, Clause, Match, Star, parse_dml, relation_name
from ..parser.reader import Piece
from ..types import Parameters, fold, quote_identifier
from .bare_names import SOURCE_ROW, qualifiers
from .computed_rows import (
    Assignment,
    ComputedStep,
    Target,
    apply_staged,
    old_values,
    row_columns,
    stage_rows,
    step_of,
    target_of,
    value_column,
)
from .name_capture import with_one_side
from .staged_change import STEP, staging_table
from .volatility import calls_volatile_function

_SOURCE = '"duckraft source"'
_MESSAGE = '"duckraft message"'


def run_merge(
    gateway: Gateway,
    connections: SessionConnections,
    table: Table,
    text: str,
    parameters: Parameters,
) -> Result:
    """Parse, validate and run a MERGE with numbered parameters on all of a table's shards. Raises errors.Error."""
    parts = parse_dml(text)
    if parts is None:
        invariant(False, "this MERGE is one of the known forms")
        raise AssertionError
    shards = range(table.strategy.shard_count)
    target = target_of(gateway, connections, table, parts, text, shards, parameters)
    return merge(connections, target, parameters)


def merge(connections: SessionConnections, target: Target, parameters: Parameters) -> Result:
    """Run a MERGE as one cross-shard join into a staging table, and apply the resulting rows to the shards.

    Raises errors.Error, in which case no shard has changed.
    """
    names = [column.name for column in target.table.columns]
    parts = with_one_side(
        target.parts, target.alias, names, partial(_source_columns, connections, target, parameters)
    )
    target = replace(
        target, parts=parts, qualifiers=qualifiers(connections.gateway, parts, target.alias, names)
    )
    computed = [
        _step_of_clause(connections, target, number, clause, parameters)
        for number, clause in enumerate(target.parts.clauses)
    ]
    changing = [item for item in computed if item is not None]
    step = _clause_number_sql(target)
    before, after = row_columns(target, "\0").split("\0")
    rows: list[Piece] = [
        target.parts.prefix,
        Piece("SELECT ", None),
        Piece(before, None),
        *step,
        Piece(after, None),
        *_message(target, step),
        *(
            piece
            for item in changing
            for value in item.values
            for piece in value_column(
                target, item.step.number, value, step if _is_deterministic(target) else ()
            )
        ),
        *old_values(target, changing),
        *_from_clause(connections, target, parameters),
    ]
    with staging_table(connections.gateway) as stage:
        stage_rows(connections, target, changing, rows, stage, parameters)
        _raise_errors(connections, target, stage)
        return apply_staged(connections, target, changing, stage, parameters)


def _is_deterministic(target: Target) -> bool:
    """Return whether a MERGE's WHEN conditions call no volatile function, so they can be evaluated repeatedly."""
    conditions = [clause.condition for clause in target.parts.clauses if clause.condition is not None]
    return not any(calls_volatile_function(condition.text) for condition in conditions)


def _from_clause(connections: SessionConnections, target: Target, parameters: Parameters) -> list[Piece]:
    """Return the FROM clause that joins target and source. It keeps unmatched rows if a clause handles them."""
    parts = target.parts
    matches = {clause.match for clause in parts.clauses}
    side = {
        (True, True): "FULL",
        (True, False): "RIGHT",
        (False, True): "LEFT",
        (False, False): "INNER",
    }[(Match.BY_TARGET in matches, Match.BY_SOURCE in matches)]
    rows = target.rows_sql()
    pieces = [
        Piece(f" FROM ({rows}) AS {quote_identifier(target.alias)} {side} JOIN (", None),
        _required(parts.source),
        Piece(
            f"\nCROSS JOIN (SELECT true AS {_SOURCE}{_source_row(connections, target, parameters)}))", None
        ),
    ]
    if parts.using is not None:
        return [*pieces, Piece(" USING ", None), parts.using]
    return [*pieces, Piece(" ON (", None), *target.own(_required(parts.condition)), Piece("\n)", None)]


def _clause_number_sql(target: Target) -> list[Piece]:
    """Return the SQL CASE for the number of the MERGE clause that applies to a row, or NULL to do nothing.

    Dependent expressions repeat it, because DuckDB cannot reuse the alias of an expression with a subquery.
    """
    row = f"{quote_identifier(target.alias)}.{ROW}"
    kinds = {
        Match.BY_TARGET: f"{row} IS NULL",
        Match.BY_SOURCE: f"{_SOURCE} IS NULL",
        Match.MATCHED: "true",
    }
    pieces = [Piece("CASE", None)]
    for match, condition in kinds.items():
        clauses = [
            (number, clause) for number, clause in enumerate(target.parts.clauses) if clause.match is match
        ]
        pieces.append(Piece(f" WHEN {condition} THEN CASE WHEN false THEN NULL", None))
        for number, clause in clauses:
            holds = (
                [Piece("true", None)]
                if clause.condition is None
                else [Piece("(", None), *target.own(clause.condition), Piece("\n)", None)]
            )
            step = "NULL" if clause.action is Action.NOTHING else str(number)
            pieces += [Piece(" WHEN ", None), *holds, Piece(f" THEN {step}", None)]
        pieces.append(Piece(" END", None))
    return [*pieces, Piece(" END", None)]


def _step_of_clause(
    connections: SessionConnections, target: Target, number: int, clause: Clause, parameters: Parameters
) -> ComputedStep | None:
    """Return the action and column assignments of a MERGE's WHEN clause, or None if it writes nothing."""
    if clause.action is Action.DELETE:
        return step_of(target, number, clause.action)
    if clause.action not in (Action.UPDATE, Action.INSERT):
        return None
    insertable = tuple(entry.column.name for entry in target.columns)
    values: tuple[Piece | None, ...] = clause.values
    columns = insertable if clause.columns is None else clause.columns
    if clause.star is not None:
        names, values = _source_references(connections, target, parameters)
        columns = names if clause.star is Star.NAME else insertable
    assigned: list[Assignment] = [target.assigned(*pair) for pair in zip(columns, values, strict=True)]
    return step_of(target, number, clause.action, assigned)


def _source_references(
    connections: SessionConnections, target: Target, parameters: Parameters
) -> tuple[tuple[str, ...], tuple[Piece, ...]]:
    """Return the column names of a MERGE's source, and a qualified SQL reference to each."""
    names = _source_columns(connections, target, parameters)
    name = relation_name(_required(target.parts.source).text) or SOURCE_ROW
    return names, tuple(
        Piece(f"{quote_identifier(name)}.{quote_identifier(column)}", None) for column in names
    )


def _source_columns(
    connections: SessionConnections, target: Target, parameters: Parameters
) -> tuple[str, ...]:
    """Return the column names of a MERGE's source, by querying it with LIMIT 0."""
    source = _required(target.parts.source)
    pieces = (target.parts.prefix, Piece("SELECT * FROM ", None), source, Piece("\nLIMIT 0", None))
    composed = ComposedSql(tuple((piece.text, piece.offset) for piece in pieces))
    return tuple(column.name for column in columns_of(execute(connections.gateway, composed, parameters)))


def _source_row(connections: SessionConnections, target: Target, parameters: Parameters) -> str:
    """Return a select item that packs a MERGE's source columns into a struct, or "" if none is needed.

    A source that is a join has no name of its own with which to qualify its columns.
    """
    row = quote_identifier(SOURCE_ROW)
    takes_all = any(clause.star is not None for clause in target.parts.clauses)
    is_join = relation_name(_required(target.parts.source).text) is None
    if not is_join or not (takes_all or f"{row}." in target.qualifiers.values()):
        return ""
    names = _source_columns(connections, target, parameters)
    folded = [fold(name) for name in names]
    once = [quote_identifier(name) for name in names if takes_all or folded.count(fold(name)) == 1]
    return f", system.main.struct_pack({', '.join(once)}) AS {row}"


def _message(target: Target, step: Sequence[Piece]) -> list[Piece]:
    """Return the select item that computes a row's message for a MERGE's THEN ERROR clauses, or [] without any."""
    pieces: list[Piece] = []
    for number, clause in enumerate(target.parts.clauses):
        if clause.action is Action.ERROR and clause.message is not None:
            before = Piece(f" WHEN {number} THEN CAST((", None)
            pieces += [before, *target.own(clause.message), Piece("\n) AS VARCHAR)", None)]
    if not any(clause.action is Action.ERROR for clause in target.parts.clauses):
        return []
    return [
        Piece(", CASE ", None),
        *step,
        Piece(" WHEN -1 THEN NULL", None),
        *pieces,
        Piece(f" END AS {_MESSAGE}", None),
    ]


def _raise_errors(connections: SessionConnections, target: Target, stage: str) -> None:
    """Raise IntegrityError if any staged row of a MERGE has matched a WHEN … THEN ERROR clause."""
    clauses = target.parts.clauses
    errors = [str(number) for number, clause in enumerate(clauses) if clause.action is Action.ERROR]
    if not errors:
        return
    found = duck.rows(
        connections.gateway,
        f"SELECT {STEP}, {_MESSAGE} FROM {stage} WHERE {STEP} IN ({', '.join(errors)}) ORDER BY rowid ASC LIMIT 1",
    )
    if found:
        number, message = found[0]
        clause = clauses[number]
        condition = f" AND ({clause.condition.text})" if clause.condition is not None else ""
        text = f"Merge error condition {clause.match}{condition}"
        raise IntegrityError(f"{text}: {message}" if message else text, sqlstate="23000")


def _required(piece: Piece | None) -> Piece:
    """Return a part that every MERGE has, asserting that it is present."""
    if piece is None:
        invariant(False, "a MERGE has a source, and a condition or columns")
        raise AssertionError
    return piece
