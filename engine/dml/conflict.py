"""Runs an INSERT … ON CONFLICT DO UPDATE that the shards cannot evaluate alone.

If it sets the shard key, a conflicting row may have to move to another shard. If it is not deterministic, as with
`random()`, the gateway computes the values.

As in DuckDB, the first of several new rows with the same key wins, and bare names refer to the target's columns. Each
shard resolves all other ON CONFLICT clauses for its own rows (`insert.py`).
"""

from __future__ import annotations

from collections.abc import Sequence, Set
from dataclasses import replace

from ..adapter import duck
from ..adapter.composed_sql import at_position
from ..catalog.objects import KeyKind, Table
from ..errors import NotSupportedError, ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.constraints.enforced_keys import Key, key_of
from ..gateway.gateway import Gateway
from ..gateway.participants.unique_checks import keys_on_shards
from ..gateway.participants.upserts import Resolution, merge_sql, replace_assignments, same_key
from ..gateway.results.result import Result
from ..gateway.schema.columns import Insertable, insertable_columns, user_defined_names
from ..parser.determinism import is_replayable_expression
from ..parser.insert import ConflictUpdate, InsertParts, parse_conflict
from ..parser.mentions import keywords
from ..parser.parameters import parameters_in
from ..types import Parameters, fold, quote_identifier
from .duplicate_keys import count_duplicates, report_duplicates
from .keys.conflicts import delete_duplicates
from .merge import run_merge
from .policy_checks import policy_checks
from .replayability import volatile_defaults
from .returning_order import in_order, without_mark


def shard_key_conflict_update(table: Table, parts: InsertParts) -> ConflictUpdate | None:
    """Return an INSERT's ON CONFLICT DO UPDATE if it sets the shard key, and otherwise None."""
    conflict = parse_conflict(parts.tail)
    key = {fold(name) for name in table.shard_key}
    if conflict is None or not any(fold(column) in key for column in conflict.columns):
        return None
    return conflict


def computed_conflict(
    gateway: Gateway, table: Table, parts: InsertParts, *, is_needed: bool = False
) -> ConflictUpdate | None:
    """Return an INSERT's parsed ON CONFLICT DO UPDATE if the shards cannot each evaluate it, else None.

    They cannot if it is volatile or sets the shard key, or if `is_needed` says so. Raises NotSupportedError.
    """
    if parts.ignores:
        return None
    clause = parts.on_conflict
    if "DEFAULT" in keywords(clause):
        is_needed = is_needed or bool(volatile_defaults(gateway, insertable_columns(gateway, table)))
    if not is_needed and is_replayable_expression(clause, user_defined_names(gateway)):
        return shard_key_conflict_update(table, parts)
    conflict = parse_conflict(parts.tail)
    if conflict is None:
        raise NotSupportedError(
            "this form of ON CONFLICT is not supported when the conflict cannot be resolved on a single shard",
            hint="Assign each column separately: SET column = value.",
        )
    return conflict


def rewrite_partial_replace(
    gateway: Gateway, table: Table, parts: InsertParts, volatile: Set[str]
) -> InsertParts:
    """Rewrite INSERT OR REPLACE as ON CONFLICT if it omits a column in `volatile`, whose default is volatile.

    Such defaults are sent with the rows, and must not overwrite existing values.
    """
    if parts.verb != "INSERT OR REPLACE INTO" or parts.columns is None:
        return parts
    named = {fold(name) for name in parts.columns}
    if all(fold(name) in named for name in volatile):
        return parts
    return as_update(parts, (), unique_columns(gateway, table))


def as_update(parts: InsertParts, columns: Sequence[Insertable], key: Sequence[str]) -> InsertParts:
    """Rewrite INSERT OR REPLACE as ON CONFLICT, given the table's `columns` and its only unique `key`."""
    sets = replace_assignments(parts.columns or [entry.column.name for entry in columns], key)
    action = f"UPDATE SET {sets}" if sets else "NOTHING"
    return replace(parts, verb="INSERT INTO", tail=f"ON CONFLICT DO {action} {parts.tail}")


def returning_match_columns(
    gateway: Gateway, table: Table, parts: InsertParts, given: Sequence[str]
) -> tuple[str, ...]:
    """Return the columns that match an upsert's RETURNING rows to its input rows.

    An inserted row keeps all `given` input columns. Of an updated row, only the conflict columns are known.
    """
    if not (parts.returning and parts.handles_conflicts):
        return ()
    if parts.ignores:
        return tuple(given)
    return conflict_columns(gateway, table, parts) or tuple(given)


def run_upsert_as_merge(
    gateway: Gateway,
    connections: SessionConnections,
    table: Table,
    columns: Sequence[Insertable],
    parts: InsertParts,
    conflict: ConflictUpdate,
    rows: str,
    parameters: Parameters,
    enforced_key: Key | None = None,
) -> Result:
    """Run an INSERT … ON CONFLICT DO UPDATE as a cross-shard MERGE, and return its result. Raises errors.Error.

    `rows` names a temporary table with the complete rows to insert. `enforced_key` is the conflict key, if duckraft
    enforces it.
    """
    target = enforced_key or key_of(gateway, table, conflict.target or unique_columns(gateway, table))
    mark = f"system.main.hash({', '.join(target.parts)})"
    if conflict.returning:
        conflict = replace(conflict, returning=f"{conflict.returning}, {mark}")
    with at_position(None):
        delete_duplicates(connections.gateway, [target], rows)
        if (policies := policy_checks(gateway, connections, table)) is not None:
            policies.check_conflicts(rows, target.texts, has_condition=conflict.condition is not None)
        equals = "IS NOT DISTINCT FROM" if target.nulls_equal else "="
        on = same_key(
            table, parts.alias or table.name, target.parts, target.condition, target.without_collation, equals
        )
        names = [quote_identifier(entry.column.name) for entry in columns]
        resolution = Resolution(conflict.sets, conflict.condition, conflict.returning)
        sql = merge_sql(table, parts, names, rows, on, resolution)
        result = run_merge(gateway, connections, table, sql, parameters_in(sql, parameters))
        tag = f"INSERT 0 {result.rowcount}"
        if not conflict.returning:
            return Result((), tag, rowcount=result.rowcount)
        marks = (found for (found,) in duck.rows(connections.gateway, f"SELECT {mark} FROM {rows}"))
        returned = in_order(marks, without_mark(result.fetchall()))
    return Result(result.columns[:-1], tag, rows=returned, rowcount=result.rowcount)


def check_duplicate_input(
    connections: SessionConnections, gateway: Gateway, table: Table, parts: InsertParts, rows: str
) -> None:
    """Report an upsert's input rows that would update the same row. `rows` is a relation with all input rows.

    The first one wins, with a notice. In PostgreSQL's dialect this is a DataError (21000).
    """
    columns = conflict_columns(gateway, table, parts)
    if columns:
        report_duplicates(connections, table, columns, count_duplicates(connections.gateway, rows, columns))


def conflict_columns(gateway: Gateway, table: Table, parts: InsertParts) -> tuple[str, ...]:
    """Return the conflict target's columns, or none if it is implicit and ambiguous, which DuckDB rejects."""
    conflict = parse_conflict(parts.tail)
    if conflict is not None and conflict.target is not None:
        return conflict.target
    constraints = _unique_constraints(gateway, table)
    return constraints[0] if len(constraints) == 1 else ()


def unique_columns(gateway: Gateway, table: Table) -> tuple[str, ...]:
    """Return the columns of a table's only unique constraint. Raises ProgrammingError if it has none or several."""
    found = _unique_constraints(gateway, table)
    if len(found) != 1:
        raise ProgrammingError(
            f'ON CONFLICT is ambiguous: table "{table.name}" has {len(found)} unique constraints',
            sqlstate="42000",
            hint="Specify the columns of one constraint after ON CONFLICT.",
        )
    return found[0]


def _unique_constraints(gateway: Gateway, table: Table) -> list[tuple[str, ...]]:
    """Return the columns of each unique constraint."""
    return [key.columns for key in keys_on_shards(gateway, table) if key.kind is not KeyKind.INDEX]
