"""Chooses the execution path of each INSERT, COPY, UPDATE, DELETE, MERGE and TRUNCATE.

An UPDATE or DELETE that each shard can evaluate alone runs there as the user's SQL. Any other, and every MERGE, is
computed at the gateway and applied to the shards row by row (`computed_rows.py`, `merge.py`). `insert.py` and
`copy_from.py` handle loads.

A statement either writes all affected shards, or raises and writes none.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from sqlglot import exp

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, check, numbered_from
from ..catalog.distributed import is_stored_with
from ..catalog.objects import Table
from ..errors import NotSupportedError, ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.connections.locked_rows import naming_columns
from ..gateway.gateway import Gateway
from ..gateway.participants.interface import combined
from ..gateway.participants.lookup import participant_of
from ..gateway.participants.statements import run_on_connection
from ..gateway.results.result import Result
from ..gateway.schema.collations import Collations
from ..gateway.schema.columns import sequence_defaults
from ..gateway.shards.names import user_table
from ..lazy import dataclass
from ..parser.classify import StatementKind
from ..parser.dml import DmlParts
from ..parser.parameters import check_parameters, parameters_in
from ..parser.sequences import may_advance_sequence
from ..parser.statement import Statement
from ..parser.table_lists import single_table_statement
from ..planner.analysis import Analysis, TableRef, analyse
from ..planner.colocation import aligned
from ..planner.comparison import Constant, constant_of
from ..planner.conditions import Conditions, collect
from ..planner.plan import TableRoute
from ..planner.route import routers
from ..planner.target_keys import target_ref
from ..types import Parameters, fold
from .computed_rows import Target, change_rows, target_of
from .copy_from import run_copy
from .insert import run_insert, values_shard
from .merge import merge
from .pinned_keys import PinnedRows
from .replayability import is_replayable_write, may_run_on_one_shard
from .row_observers import RowObserver

if TYPE_CHECKING:
    from .write_target import WriteTarget


def run(
    gateway: Gateway,
    connections: SessionConnections,
    statement: Statement,
    parameters: Parameters,
    targets: Sequence[WriteTarget],
    observers: Sequence[RowObserver] = (),
) -> Result:
    """Run a DML statement whose `targets` are already locked. Raises errors.Error.

    `observers` see the rows of an UPDATE, a DELETE or a plain INSERT before it writes them.
    """
    match statement.kind:
        case StatementKind.INSERT:
            locked = targets[0] if targets else None
            return run_insert(gateway, connections, statement, parameters, locked, observers)
        case StatementKind.COPY_FROM:
            return run_copy(gateway, connections, statement, parameters, targets[0] if targets else None)
        case StatementKind.TRUNCATE:
            # TRUNCATE also loads the indexes from disk.
            with gateway.transactions.memory.reserve(is_long=True):
                return _truncate(gateway, connections, statement)
        case StatementKind.DELETE:
            with gateway.transactions.memory.reserve_for_delete():
                return _run_modify(gateway, connections, statement, parameters, "DELETE", observers)
        case _:
            return _run_modify(
                gateway, connections, statement, parameters, statement.kind.value.upper(), observers
            )


def routes_of_change(
    gateway: Gateway,
    connections: SessionConnections,
    statement: Statement,
    parameters: Parameters,
) -> list[TableRoute]:
    """Return the shards that a write can touch, without running it. The list is empty for non-catalog tables.

    Raises errors.Error if the statement is invalid.
    """
    if statement.has_queried_returning:
        head = statement.numbered.head_and_returning[0]
        routes = routes_of_change(gateway, connections, Statement(head), parameters_in(head, parameters))
        reason = "computed at the gateway: RETURNING reads other rows"
        return [*(replace(route, reason=f"{route.reason}; {reason}") for route in routes[:1]), *routes[1:]]
    match statement.kind:
        case StatementKind.INSERT | StatementKind.COPY_FROM:
            routes = _routes_of_insert(gateway, statement.numbered, parameters)
        case StatementKind.UPDATE | StatementKind.DELETE | StatementKind.MERGE:
            routes = _routes_of_modify(gateway, connections, statement, parameters)
        case StatementKind.TRUNCATE:
            return [
                TableRoute(table, table.name, _all_shards(table), "all rows are deleted")
                for table in truncated_tables(gateway, statement)
            ]
        case _:
            raise NotSupportedError(
                f"EXPLAIN is not supported for {statement.kind.value.upper()}",
                hint="EXPLAIN supports queries, INSERT, UPDATE, DELETE, MERGE, TRUNCATE and COPY … FROM.",
            )
    if not routes:
        # No catalog table is involved, so DuckDB validates the statement.
        check(connections.gateway, ComposedSql(((statement.text, 0),)), parameters)
    return routes


def _routes_of_insert(gateway: Gateway, statement: Statement, parameters: Parameters) -> list[TableRoute]:
    """Return the shards that an INSERT or COPY may write, with the reason, or [] for a non-catalog table."""
    parts = statement.insert
    target = parts if statement.kind is StatementKind.INSERT else statement.copy_from
    table = gateway.find_placed(target.name) if target is not None else None
    if table is None:
        return []
    if table.is_reference:
        return [TableRoute(table, table.name, (0,), "reference table: every row is written to every copy")]
    if parts is not None:
        number = values_shard(gateway, table, parts, statement.text, parameters)
        if number is not None:
            shard = table.placements.index(number)
            return [TableRoute(table, table.name, (shard,), "all listed keys belong to this shard")]
    return [TableRoute(table, table.name, _all_shards(table), "each row is routed by its shard key")]


def _all_shards(table: Table) -> tuple[int, ...]:
    """Return the indexes of all of a table's shards, from 0."""
    return tuple(range(table.strategy.shard_count))


_NONDETERMINISTIC = "it is not deterministic"
_MOVES = "updating the shard key can move rows between shards"


@dataclass(frozen=True, slots=True)
class PlannedChange:
    """A `PlannedChange` is the plan for an UPDATE, DELETE or MERGE of a catalog table.

    - `text` has numbered parameters, and `routes` lists the target first.
    - `across` says why the shards cannot run it independently, and is None if they can.
    - `pinned` has the shard keys of its rows, if it names them, reads no other rows and moves none.
    - `moved` has the old and new shard keys, if it moves rows, names both keys and reads no other rows.
    """

    table: Table
    parts: DmlParts
    text: str
    routes: tuple[TableRoute, ...]
    across: str | None
    pinned: PinnedRows | None = None
    moved: PinnedRows | None = None

    @property
    def places_rows(self) -> bool:
        """Return whether the write is a MERGE or sets the shard key, so rows may land on shards where none matched."""
        key = {fold(name) for name in self.table.shard_key}
        return self.parts.verb == "MERGE" or any(
            fold(column) in key for clause in self.parts.clauses for column in clause.columns or ()
        )


def _run_modify(
    gateway: Gateway,
    connections: SessionConnections,
    statement: Statement,
    parameters: Parameters,
    verb: str,
    observers: Sequence[RowObserver],
) -> Result:
    """Run an UPDATE, DELETE or MERGE as written on each shard if possible, else through one cross-shard query."""
    sql = statement.text
    planned = planned_change(gateway, statement, parameters)
    if planned is None:
        return _run_in_duckdb(gateway, connections, statement, parameters, verb)
    is_staged = bool(observers) or connections.transactions.keys.on_staged is not None
    table, participant = planned.table, participant_of(gateway, connections, planned.table)
    if not is_staged and runs_on_shards(gateway, connections, planned):
        # If no shard can match, one still validates the statement and supplies the columns of RETURNING.
        shards, returning = planned.routes[0].shards or (0,), planned.parts.returning is not None
        return combined(verb, participant.execute(table, shards, sql, parameters, returning=returning))
    check_parameters(planned.text, parameters)
    with numbered_from(sql):
        target = _validated_target(gateway, connections, planned, parameters)
        if verb == "MERGE":
            return merge(connections, target, parameters)
        return change_rows(connections, target, parameters, observers)


def runs_on_shards(gateway: Gateway, connections: SessionConnections, planned: PlannedChange) -> bool:
    """Return whether each shard can run an UPDATE or DELETE as it is written."""
    return (
        planned.across is None
        and planned.table.key not in connections.row_guards
        and participant_of(gateway, connections, planned.table).can_evaluate(planned.text)
        and not _reads_changed_reference(connections, planned)
    )


def _reads_changed_reference(connections: SessionConnections, planned: PlannedChange) -> bool:
    """Return whether a write to a sharded table reads a reference table that its transaction has modified.

    Those changes are on another connection than the shard's.
    """
    own = connections.transactions.own
    if own is None or planned.table.is_reference:
        return False
    return any(route.table.is_reference and own.is_changed(route.table, 0) for route in planned.routes[1:])


def _run_in_duckdb(
    gateway: Gateway, connections: SessionConnections, statement: Statement, parameters: Parameters, verb: str
) -> Result:
    """Run a write to a temporary, attached or unknown table directly in DuckDB, and return its result.

    Raises NotSupportedError for a write to a sharded table whose form duckraft cannot parse.
    """
    sql = statement.text
    connections.transactions.overlay_own_writes(sql)
    try:
        with connections.snapshots.consistent_snapshot():
            whole = ComposedSql(((sql, 0),))
            return run_on_connection(
                connections,
                connections.gateway,
                whole,
                parameters,
                verb,
                returning=statement.returning is not None,
            )
    except ProgrammingError as error:
        known = {fold(table.name) for table in gateway.catalog.listed_tables()}
        named = not known.isdisjoint(statement.identifiers)
        if error.sqlstate == "42601" or not named or statement.change is not None:
            raise
        raise NotSupportedError(
            f"this form of {verb} is not supported for a sharded table",
            hint="Assign each column separately: SET column = value.",
        ) from None


def _routes_of_modify(
    gateway: Gateway, connections: SessionConnections, statement: Statement, parameters: Parameters
) -> list[TableRoute]:
    """Validate an UPDATE, DELETE or MERGE, and return the shards of each table that it uses, target first."""
    planned = planned_change(gateway, statement, parameters)
    if planned is None:
        return []
    with numbered_from(statement.text):
        _validated_target(gateway, connections, planned, parameters)
    return list(planned.routes)


def _validated_target(
    gateway: Gateway, connections: SessionConnections, planned: PlannedChange, parameters: Parameters
) -> Target:
    """Have DuckDB validate a planned write, and return the description of its table for cross-shard execution."""
    shards = planned.routes[0].shards
    return target_of(gateway, connections, planned.table, planned.parts, planned.text, shards, parameters)


def planned_change(gateway: Gateway, statement: Statement, parameters: Parameters) -> PlannedChange | None:
    """Plan an UPDATE, DELETE or MERGE: its shards, its known keys, and whether each shard can run it alone.

    Return None if it cannot be parsed or its target is not a catalog table.
    """
    text = statement.numbered.text
    parts = statement.numbered.change
    table = gateway.find_placed(parts.target) if parts is not None else None
    if parts is None or table is None:
        return None
    analysis = analyse(text, gateway.placed)
    target = target_ref(analysis) if analysis is not None else None
    if analysis is not None and target is None and len(parts.target) == 1:
        return None  # A common table expression has the table's name, and cannot be changed.
    if analysis is None or target is None or target.table is not table:
        reason = "it is computed at the gateway"
        return PlannedChange(
            table, parts, text, (_route_to_all_shards(table, parts.alias or table.name, reason),), reason
        )
    conditions = collect(analysis, Collations(gateway.internal_connection).has)
    cross_shard_reason = _cross_shard_reason(gateway, analysis, target, conditions, parts)
    route = routers(analysis, conditions)[target].route(parameters)
    if (
        cross_shard_reason == _NONDETERMINISTIC
        and len(route.shards) < 2
        and may_run_on_one_shard(gateway, table, text)
    ):
        cross_shard_reason = None
    pinned = moved = None
    if cross_shard_reason in (None, _NONDETERMINISTIC) and len(analysis.refs) == 1:
        # Key locks suffice only if no other rows are read, since those could change before the locks are held.
        pinned = PinnedRows.of_conditions(table, conditions.comparisons[target])
        if pinned is not None and pinned.named and _has_collated_key(gateway, table):
            pinned = replace(pinned, named=())
    if cross_shard_reason == _MOVES and len(analysis.refs) == 1:
        found = PinnedRows.of_conditions(table, conditions.comparisons[target])
        moved = None if found is None else found.with_moved(_assigned(analysis, parts))
    if cross_shard_reason is None:
        others = [
            router.route(parameters)
            for ref, router in routers(analysis, conditions).items()
            if ref is not target
        ]
        return PlannedChange(table, parts, text, (route, *others), None, pinned)
    read = [
        _route_to_all_shards(ref.table, ref.name, "read at the gateway")
        for ref in analysis.refs
        if ref is not target
    ]
    route = replace(route, reason=f"{route.reason}; computed at the gateway: {cross_shard_reason}")
    return PlannedChange(table, parts, text, (route, *read), cross_shard_reason, pinned, moved)


def _has_collated_key(gateway: Gateway, table: Table) -> bool:
    """Return whether one string may equal several values of the primary key."""
    others = (column for column in naming_columns(table) if column.name not in table.shard_key)
    return any(column.type == "VARCHAR" for column in others) and Collations(gateway.internal_connection).has(
        table
    )


def _assigned(analysis: Analysis, parts: DmlParts) -> dict[str, Constant | None]:
    """Map each lowercase column that an UPDATE sets to its constant, or to None if the value is not constant."""
    constants = {
        fold(assignment.this.name): constant_of(assignment.expression)
        for assignment in analysis.root.expressions
        if isinstance(assignment, exp.EQ)
        and isinstance(assignment.this, exp.Column)
        and not assignment.this.table
    }
    names = [fold(column) for clause in parts.clauses for column in clause.columns or ()]
    return {name: constants.get(name) for name in names}


def _route_to_all_shards(table: Table, name: str, reason: str) -> TableRoute:
    """Return a route to all shards of a table, with the reason to show in EXPLAIN."""
    return TableRoute(table, name, _all_shards(table), reason)


def _cross_shard_reason(
    gateway: Gateway,
    analysis: Analysis,
    target: TableRef,
    conditions: Conditions,
    parts: DmlParts,
) -> str | None:
    """Return why the shards cannot each run the user's SQL independently, or None if they can."""
    if parts.verb == "MERGE":
        return "MERGE runs as one join across all shards"
    if analysis.uses_rowid():
        return "it references rowid"
    if gateway.catalog.sequences and (
        may_advance_sequence(analysis.text)
        or ("DEFAULT" in analysis.text.upper() and sequence_defaults(gateway, target.table, ()))
    ):
        return "only the gateway can allocate sequence values"
    if gateway.calls_macro(analysis.text):
        return "it calls a macro, which may read rows of other shards"
    if analysis.others:
        return f"the shards cannot access {', '.join(dict.fromkeys(analysis.others))}"
    if not all(is_stored_with(ref.table, target.table) for ref in analysis.refs):
        return "it reads a table that is stored on other nodes"
    if target.table.is_reference:
        if not all(ref.table.is_reference for ref in analysis.refs):
            return "a write to a reference table cannot read sharded tables locally"
        return None if is_replayable_write(gateway, target.table, analysis.text) else _NONDETERMINISTIC
    key = {fold(name) for name in target.table.shard_key}
    if any(fold(column) in key for clause in parts.clauses for column in clause.columns or ()):
        return _MOVES
    if not aligned([ref for ref in analysis.refs if not ref.table.is_reference], conditions):
        return "its rows depend on rows of other shards"
    if not is_replayable_write(gateway, target.table, analysis.text):
        return _NONDETERMINISTIC
    return None


def truncated_tables(gateway: Gateway, statement: Statement) -> list[Table]:
    """Return the catalog tables that a TRUNCATE names."""
    found = [gateway.find_placed(name) for name in statement.listed_names or ()]
    return [table for table in found if table is not None]


def _truncate(gateway: Gateway, connections: SessionConnections, statement: Statement) -> Result:
    """Delete all rows of a TRUNCATE's tables, on every shard, and return a result with their count."""
    names = statement.listed_names
    count = 0
    for text in (
        [statement.text]
        if names is None
        else [single_table_statement("TRUNCATE", name) for name in names if gateway.find_placed(name) is None]
    ):
        # These tables are temporary or do not exist.
        connection = duck.execute(connections.gateway, text)
        count += duck.guarded(connection.fetchall)[0][0]
    for table in truncated_tables(gateway, statement):
        participant, text = participant_of(gateway, connections, table), f"DELETE FROM {user_table(table)}"
        results = participant.execute(table, _all_shards(table), text, None, returning=False)
        count += sum(result.rowcount for result in results)
    return Result((), "TRUNCATE", rowcount=count)
