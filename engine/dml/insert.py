"""Runs an INSERT by sending its rows to their shards.

It has three equivalent paths, from the most specific to the most general:
- One shard runs the user's SQL if all keys of a VALUES list belong to it, or if the list is short and the table
  round-robin.
- Any other VALUES list fills a temporary table with the same columns and defaults, whose rows are then distributed.
- A query's rows are distributed as they stream, in one pass.

An ON CONFLICT DO UPDATE that sets the shard key may move rows, and therefore runs as a MERGE.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import replace
from typing import TYPE_CHECKING

from sqlglot import exp

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, at_position, check, execute, numbered_from
from ..catalog.objects import Table
from ..errors import invariant
from ..executor.queries.memory import single_stream_scans_for
from ..gateway.connections import SessionConnections
from ..gateway.connections.locked_rows import naming_columns
from ..gateway.gateway import Gateway
from ..gateway.participants.interface import combined
from ..gateway.participants.lookup import participant_of
from ..gateway.participants.statements import run_on_connection
from ..gateway.participants.upserts import listed_values, proposed_rows
from ..gateway.results.result import Result
from ..gateway.round_robin import MAX_ROWS
from ..gateway.schema.columns import described_columns, insertable_columns, sequence_defaults
from ..parser.fingerprint import number_parameters
from ..parser.insert import InsertParts, parse_conflict, parse_insert
from ..parser.parameters import check_parameters
from ..parser.sequences import may_advance_sequence
from ..parser.statement import Statement
from ..planner.analysis import Analysis, analyse
from ..planner.comparison import Constant, constant_of
from ..sharding import SpreadStrategy
from ..types import Column, Parameters, fold, quote_identifier
from .conflict import (
    as_update,
    check_duplicate_input,
    computed_conflict,
    conflict_columns,
    returning_match_columns,
    rewrite_partial_replace,
    run_upsert_as_merge,
    shard_key_conflict_update,
    unique_columns,
)
from .duplicate_keys import report_duplicates
from .input_rows import STAGING, cast_query, given_columns, staging, with_names
from .job import Load
from .keys.conflicts import arbiter_keys, delete_duplicates, without_conflicts
from .load import load
from .pinned_keys import PinnedRows, RoundRobinRows
from .policy_checks import policy_checks
from .proposed_rows import check_proposed_rows, checks_proposed_rows
from .replayability import may_run_on_one_shard, volatile_defaults
from .row_observers import RowObserver
from .write_target import WriteTarget

if TYPE_CHECKING:
    from ..gateway.participants.batches import LocalBatch


def run_insert(
    gateway: Gateway,
    connections: SessionConnections,
    statement: Statement,
    parameters: Parameters,
    locked: WriteTarget | None,
    observers: Sequence[RowObserver] = (),
) -> Result:
    """Run an INSERT. Raises errors.Error, in which case no shard has changed.

    `locked` describes the rows locked for it. It is None for a table outside the catalog, such as a temporary one.
    """
    with numbered_from(statement.text):
        return _insert(gateway, connections, statement.numbered, parameters, locked, observers)


def _insert(
    gateway: Gateway,
    connections: SessionConnections,
    statement: Statement,
    parameters: Parameters,
    locked: WriteTarget | None,
    observers: Sequence[RowObserver],
) -> Result:
    """Run an INSERT as written if one shard or DuckDB can do so alone, and otherwise distribute its rows."""
    sql = statement.text
    parts = statement.insert
    table = gateway.find_placed(parts.name) if parts is not None else None
    if parts is None or table is None:
        # The target is not a catalog table: it is temporary, or DuckDB raises the error.
        connections.transactions.overlay_own_writes(sql)
        with connections.snapshots.consistent_snapshot():
            whole, returning = ComposedSql(((sql, 0),)), parts is not None and parts.returning
            return run_on_connection(
                connections, connections.gateway, whole, parameters, "INSERT 0", returning=returning
            )
    shard = None if locked is None else locked.turn
    if shard is None and not (locked is not None and (locked.is_batch or locked.is_staged)):
        shard = values_shard(gateway, table, parts, sql, parameters)
    participant = participant_of(gateway, connections, table)
    if shard is not None and not observers and runs_as_written(gateway, connections, table, parts, sql):
        shards = [table.placements.index(shard)]
        result = combined(
            "INSERT 0", participant.execute(table, shards, sql, parameters, returning=parts.returning)
        )
        if parts.is_multirow_upsert and result.rowcount < parts.listed_rows:
            check_values_duplicates(gateway, connections, sql, parameters)
        return result
    check_parameters(sql, parameters)
    return _load(gateway, connections, table, parts, parameters, locked, observers)


def runs_as_written(
    gateway: Gateway, connections: SessionConnections, table: Table, parts: InsertParts, sql: str
) -> bool:
    """Return whether the session lets a shard that owns all rows of an INSERT run it unchanged."""
    return (
        not (connections.has_strict_upserts and parts.is_multirow_upsert)
        and not checks_proposed_rows(gateway, connections, table, parts)
        and connections.transactions.keys.on_staged is None
        and table.key not in connections.row_guards
        and participant_of(gateway, connections, table).can_evaluate(sql)
    )


def _load(
    gateway: Gateway,
    connections: SessionConnections,
    table: Table,
    parts: InsertParts,
    parameters: Parameters,
    locked: WriteTarget | None,
    observers: Sequence[RowObserver],
) -> Result:
    """Evaluate an INSERT's rows centrally, handle row-level security and conflicts, and load them into shards."""
    participant = participant_of(gateway, connections, table)
    rejects_duplicates = connections.has_strict_upserts and parts.is_multirow_upsert
    is_staged = connections.transactions.keys.on_staged is not None
    is_batch = locked is not None and locked.is_batch
    connections.transactions.overlay_own_writes(f"{parts.prefix} {parts.body}")
    columns = insertable_columns(gateway, table)
    connection = connections.gateway
    has_rows = locked is not None and locked.is_staged
    with nullcontext() if has_rows else staging(connection, table, columns, parts) as target:
        if not parts.is_values:
            if target is not None:  # DuckDB checks names, types and the number of columns before a row moves.
                check(connection, target, parameters)
            parts = with_names(connection, parts, parameters)
        enforced, policies = arbiter_keys(gateway, table, parts), policy_checks(gateway, connections, table)
        if (enforced or policies) and parts.verb == "INSERT OR REPLACE INTO":
            parts = as_update(
                parts, columns, enforced[0].columns if enforced else unique_columns(gateway, table)
            )
        is_needed = bool(enforced or policies) and parts.handles_conflicts and not parts.ignores
        is_needed = is_needed or is_staged or not participant.can_evaluate(parts.on_conflict)
        conflict = computed_conflict(gateway, table, parts, is_needed=is_needed)
        invariant(not (is_batch and (enforced or conflict)), "the shards resolve the conflicts of a batch")
        rows = f"temp.{STAGING}"
        is_checked = checks_proposed_rows(gateway, connections, table, parts)
        needs_whole_rows = bool(enforced or rejects_duplicates or conflict or observers)
        is_staged = has_rows or parts.is_values or needs_whole_rows or is_checked or bool(policies)
        if is_staged and target is not None:
            execute(connection, target, parameters)
        if policies is not None:
            policies.check_inserted(rows)
        if is_checked:
            check_proposed_rows(gateway, connection, table, rows)
        if needs_whole_rows:
            _add_generated(gateway, connection, table)
        for observer in observers:
            observer.observe(f"SELECT {_quoted(table.columns)} FROM {rows}")
        if enforced and parts.ignores:
            parts = without_conflicts(connections, participant, enforced, parts, rows)
        elif enforced:
            key = enforced[0].columns if all(enforced[0].columns) else enforced[0].parts
            report_duplicates(connections, table, key, delete_duplicates(connection, enforced, rows))
        elif rejects_duplicates or (conflict is not None and parts.is_multirow_upsert):
            check_duplicate_input(connections, gateway, table, parts, rows)
        if conflict is not None:
            return run_upsert_as_merge(
                gateway, connections, table, columns, parts, conflict, rows, parameters, *enforced
            )
        volatile = volatile_defaults(gateway, columns)
        parts = rewrite_partial_replace(gateway, table, parts, volatile)
        given = given_columns(table, columns, parts, volatile)
        if is_staged:
            query = f"SELECT {_quoted(given)} FROM {rows}"
            return load_all(
                gateway, connections, _job(gateway, table, parts, given, query, parameters), locked
            )
    with at_position(None):
        job = _job(gateway, table, parts, given, cast_query(given, columns, parts), None)
        return load_all(gateway, connections, replace(job, parameters=parameters), locked)


def _quoted(columns: Sequence[Column]) -> str:
    """Return the names of columns as a select list."""
    return ", ".join(quote_identifier(column.name) for column in columns)


def check_values_duplicates(
    gateway: Gateway, connections: SessionConnections, sql: str, parameters: Parameters
) -> None:
    """Report duplicate keys in the VALUES list of an INSERT that a shard has run unchanged."""
    text = number_parameters(sql)
    parts = parse_insert(text)
    table = gateway.find_placed(parts.name) if parts is not None else None
    if parts is None or table is None:
        return
    with staging(connections.gateway, table, insertable_columns(gateway, table), parts) as target:
        execute(connections.gateway, target, parameters)
        _add_generated(gateway, connections.gateway, table)
        check_duplicate_input(connections, gateway, table, parts, f"temp.{STAGING}")


def _add_generated(gateway: Gateway, connection: duck.Connection, table: Table) -> None:
    """Add any generated columns to the staged rows, since keys and `excluded` may use them."""
    if (described := described_columns(gateway, table)).generated:
        rows = proposed_rows(table, described, f"FROM temp.{STAGING} ORDER BY rowid ASC")
        with at_position(None):
            duck.execute(connection, f"CREATE OR REPLACE TEMP TABLE {STAGING} AS FROM {rows}")


def values_shard(
    gateway: Gateway,
    table: Table,
    parts: InsertParts,
    sql: str,
    parameters: Parameters,
) -> int | None:
    """Return the database shard that can run an INSERT … VALUES alone, or None if that is not certain."""
    if not (parts.is_values and may_run_on_one_shard(gateway, table, sql)):
        return None
    if table.is_reference:
        if (
            reorders_returning(parts, parts.listed_rows)
            or _single_shard_analysis(gateway, table, parts, sql) is None
        ):
            return None
        return table.placements[0]
    pinned = pinned_values(gateway, table, parts, sql)
    if not isinstance(pinned, PinnedRows) or reorders_returning(parts, pinned.count):
        return None
    shards = pinned.shards(parameters)
    # A row without a shard takes the bulk path, whose error identifies the row.
    return next(iter(shards)) if shards is not None and len(shards) == 1 else None


def reorders_returning(parts: InsertParts, count: int) -> bool:
    """Return whether DuckDB's RETURNING may reorder a VALUES list of `count` rows."""
    return parts.returning and parts.handles_conflicts and count > 1


def pinned_values(
    gateway: Gateway, table: Table, parts: InsertParts, sql: str
) -> PinnedRows | RoundRobinRows | None:
    """Return the constant shard keys of an INSERT … VALUES that shards can run as written, or else None.

    For a round-robin table, the result picks the next shard instead.
    """
    if table.is_reference:
        return None
    analysis = _single_shard_analysis(gateway, table, parts, sql)
    values = None if analysis is None else analysis.root.args.get("expression")
    if not isinstance(values, exp.Values):
        return None
    if isinstance(table.strategy, SpreadStrategy):
        count = len(values.expressions)
        fits_one_shard = count <= MAX_ROWS and may_run_on_one_shard(gateway, table, sql)
        return RoundRobinRows(table, gateway.round_robin, count) if fits_one_shard else None
    names = parts.columns or tuple(entry.column.name for entry in insertable_columns(gateway, table))
    return _keys_of_values(table, names, values)


def _keys_of_values(table: Table, names: Sequence[str], values: exp.Values) -> PinnedRows | None:
    """Return the shard keys of VALUES rows that have the columns `names`, or None unless all are constants."""
    rows = _constants(names, values, table.shard_key)
    primary = [column.name for column in naming_columns(table)]
    return (
        PinnedRows.of_values(table, rows, _constants(names, values, primary) if primary else ())
        if rows
        else None
    )


def _constants(names: Sequence[str], values: exp.Values, wanted: Sequence[str]) -> list[list[Constant]]:
    """Return the wanted columns of VALUES rows that have the columns `names`, or [] unless all are constants."""
    folded = [fold(name) for name in names]
    if not all(fold(name) in folded for name in wanted):
        return []
    places = [folded.index(fold(name)) for name in wanted]
    rows: list[list[Constant]] = []
    for row in values.expressions:
        if not isinstance(row, exp.Tuple) or len(row.expressions) != len(names):
            return []
        constants = [constant_of(row.expressions[place]) for place in places]
        if None in constants:
            return []
        rows.append([constant for constant in constants if constant is not None])
    return rows


def _single_shard_analysis(gateway: Gateway, table: Table, parts: InsertParts, sql: str) -> Analysis | None:
    """Return the analysis of an INSERT … VALUES if a shard that owns all its rows can run it alone, else None."""
    if not parts.is_values or gateway.calls_macro(sql) or shard_key_conflict_update(table, parts) is not None:
        return None
    if arbiter_keys(gateway, table, parts) or (parts.handles_conflicts and listed_values(parts) is None):
        return None
    analysis = analyse(sql, gateway.placed)
    if analysis is None or len(analysis.refs) != 1 or analysis.others:
        return None
    if gateway.catalog.sequences:
        names = parts.columns or tuple(entry.column.name for entry in insertable_columns(gateway, table))
        if may_advance_sequence(sql) or sequence_defaults(
            gateway, table, () if "DEFAULT" in sql.upper() else names
        ):
            return None
    return analysis


def _job(
    gateway: Gateway,
    table: Table,
    parts: InsertParts,
    columns: Sequence[Column],
    query: str,
    parameters: Parameters,
) -> Load:
    """Build the `Load` that inserts a query's rows with an INSERT's ON CONFLICT and RETURNING clauses."""
    alias = f" AS {quote_identifier(parts.alias)}" if parts.alias else ""
    names = tuple(column.name for column in columns)
    conflict = parse_conflict(parts.tail)
    unique = conflict_columns(gateway, table, parts) if parts.is_multirow_upsert else ()
    return Load(
        table,
        names,
        query,
        parameters,
        verb=parts.verb,
        target_alias=alias,
        tail=parts.tail,
        returning=parts.returning,
        identified_by=returning_match_columns(gateway, table, parts, names),
        unique=unique,
        has_condition=bool(unique) and conflict is not None and conflict.condition is not None,
    )


def load_all(
    gateway: Gateway, connections: SessionConnections, job: Load, locked: WriteTarget | None
) -> Result:
    """Bulk insert a query's rows into their shards atomically, and return the INSERT's result.

    Duplicate keys of an upsert are reported. Raises errors.Error.
    """
    participant = participant_of(gateway, connections, job.table)
    if locked is not None and locked.is_batch:
        job = replace(job, is_batch=True, reads_tables=locked.reads_tables)
    if isinstance(job.table.strategy, SpreadStrategy):
        job = replace(job, row_offset=participant.turn(job.table))
    if gateway.catalog.sequences:
        job = _with_sequence_defaults(gateway, job)
    with single_stream_scans_for(gateway, connections, job.query, job.parameters):
        loaded = load(connections, participant, job, _local_batch(connections, job))
    if loaded.lost:
        report_duplicates(connections, job.table, job.unique, loaded.lost)
    return Result(loaded.columns, f"INSERT 0 {loaded.count}", rows=loaded.returned, rowcount=loaded.count)


def _local_batch(connections: SessionConnections, job: Load) -> LocalBatch | None:
    """Return the `LocalBatch` that takes key locks for a bulk insert.

    None means that the table is distributed, or that the insert does not lock its keys as it reads its rows.
    """
    if not job.is_batch or job.table.is_distributed:
        return None
    from ..gateway.participants.batches import LocalBatch  # Imported lazily: it needs numpy.

    return LocalBatch(connections, job.write, is_upsert=job.keeps_first)


def _with_sequence_defaults(gateway: Gateway, job: Load) -> Load:
    """Return a bulk insert whose query also computes the omitted serial columns, which the shards cannot."""
    serial_columns = sequence_defaults(gateway, job.table, job.columns)
    if not serial_columns:
        return job
    values = ", ".join(
        f"CAST({entry.default} AS {entry.column.type}) AS {quote_identifier(entry.column.name)}"
        for entry in serial_columns
    )
    return replace(
        job,
        columns=(*job.columns, *(entry.column.name for entry in serial_columns)),
        query=f"SELECT *, {values} FROM ({job.query}\n)",
    )
