"""A DML statement's targets are what it can write, and so must lock: tables, shards and, if few, shard keys.

The targets are a superset of what is written. Two statements that could write the same row share a shard, and also a
key if both have keys. Rows that DuckDB reads to check foreign keys count as written. `transactions` takes the locks,
and `dml.py` runs the statement.
"""

from __future__ import annotations

from dataclasses import replace

from ..adapter import duck
from ..catalog.objects import Table
from ..errors import NotSupportedError
from ..gateway.catalog_cache import per_catalog_version
from ..gateway.constraints.enforced_keys import RowChange, TableKeys, enforced_keys
from ..gateway.gateway import Gateway
from ..parser.classify import StatementKind
from ..parser.statement import Statement
from ..storage.key_map import may_compute_keys
from ..types import Parameters, fold, fold_sql
from .dml import planned_change, truncated_tables
from .insert import pinned_values
from .keys.differences import shard_key_condition
from .keys.row_changes import change_of
from .pinned_keys import RoundRobinRows
from .write_target import WriteTarget


def write_targets(gateway: Gateway, statement: Statement, parameters: Parameters) -> tuple[WriteTarget, ...]:
    """Return the tables, shards and keys that a write must lock, its own table first; () for a non-catalog table.

    The caller must block concurrent DDL. Raises errors.Error if the statement is invalid.
    """
    if statement.kind is StatementKind.TRUNCATE:
        found = [_whole(table) for table in truncated_tables(gateway, statement)]
    else:
        target = _target(gateway, statement, parameters)
        found = [] if target is None else [target]
    targets = [_with_related(gateway, _with_keys(gateway, target, statement)) for target in found]
    return tuple(target for several in targets for target in several)


def _with_keys(gateway: Gateway, target: WriteTarget, statement: Statement) -> WriteTarget:
    """Return a write target with the unique and foreign keys that duckraft must check for the statement.

    Its key locks widen to whole shards if the rows to compare cannot be selected by those keys.
    """
    enforced = enforced_keys(gateway, target.table)
    if not enforced and target.rows is None:
        return target
    change = change_of(statement)
    breaks = enforced.violable_by(change)
    if not locks_single_rows(target.table, change, breaks):
        target = replace(target, rows=None)
    if not enforced:
        return target
    if (
        breaks
        and not change.only_inserts
        and target.keys
        and shard_key_condition(target.table, target.keys) is None
    ):
        target = replace(target, keys=None)  # The rows that are compared must be locked.
    return replace(target, breaks=breaks, change=change)


def _with_related(gateway: Gateway, target: WriteTarget) -> tuple[WriteTarget, ...]:
    """Return the lock targets for a write's table and those linked to it by DuckDB's own foreign keys.

    If there are any, whole shards are locked instead of keys.
    """
    related = related_tables(gateway, target.table)
    if not related:
        return (target,)
    whole = replace(target, keys=None)
    return (whole, *(_colocated_target(table, target.shards) for table in related))


def related_tables(gateway: Gateway, table: Table) -> list[Table]:
    """Return the other tables that a native DuckDB foreign key links to `table`, in either direction."""
    if table.is_distributed:
        return []
    catalog, found = gateway.catalog, _relations(gateway)
    return [catalog.tables[key] for key in sorted(found.get(table.key, ())) if key in catalog.tables]


def _target(gateway: Gateway, statement: Statement, parameters: Parameters) -> WriteTarget | None:
    """Return the shards and keys that a statement can write in its table, or None for a non-catalog table."""
    match statement.kind:
        case StatementKind.INSERT:
            return _insert_target(gateway, statement.numbered, parameters)
        case StatementKind.UPDATE | StatementKind.DELETE | StatementKind.MERGE:
            return _modify_target(gateway, statement, parameters)
        case StatementKind.COPY_FROM:
            copied = statement.numbered.copy_from
            table = None if copied is None else gateway.find_placed(copied.name)
        case _:
            raise NotSupportedError(f"{statement.kind.value.upper()} does not modify rows")
    return None if table is None else _whole(table)


def _insert_target(gateway: Gateway, statement: Statement, parameters: Parameters) -> WriteTarget | None:
    """Return the shards and keys that an INSERT must lock, all if unknown, or None for a non-catalog table."""
    parts = statement.insert
    table = None if parts is None else gateway.find_placed(parts.name)
    if parts is None or table is None:
        return None
    if table.is_reference:
        return _whole(table)
    pinned = pinned_values(gateway, table, parts, statement.text)
    if isinstance(pinned, RoundRobinRows):
        keys = pinned.keys()
        return WriteTarget(table, (keys[0][0],), keys, turn=keys[0][0])
    shards = None if pinned is None else pinned.shards(parameters)
    if pinned is None or shards is None:
        return _whole(table)
    return WriteTarget(
        table, tuple(sorted(shards)), pinned.keys(parameters), rows=pinned.single_rows(parameters)
    )


def _modify_target(gateway: Gateway, statement: Statement, parameters: Parameters) -> WriteTarget | None:
    """Return the shards and keys that an UPDATE, DELETE or MERGE must lock, or None for a non-catalog table."""
    planned = planned_change(gateway, statement, parameters)
    if planned is None:
        return None
    table = planned.table
    pinned = planned.moved or planned.pinned
    keys = None if pinned is None else pinned.keys(parameters)
    if planned.places_rows and keys is None:
        return _whole(table)
    # If no shard can match, one still runs the statement.
    shards = {table.placements[shard] for shard in planned.routes[0].shards or (0,)}
    if planned.places_rows:
        shards.update(shard for shard, _ in keys or ())
    rows = pinned.single_rows(parameters) if pinned is not None and pinned.named else None
    return WriteTarget(table, tuple(sorted(shards)), keys, rows=rows)


def locks_single_rows(table: Table, change: RowChange, breaks: TableKeys) -> bool:
    """Return whether a write that DuckDB runs needs only the locks of its rows, and not of their shard key values.

    It must add no value to another local key, and no constraint may compare the rows of its shard key values.
    """
    if (
        (change.sets is None and change.renews)
        or (breaks and not change.only_inserts)
        or not table.has_bare_shards
    ):
        return False
    keys = table.local_keys
    if keys[1:] and (change.inserts or may_compute_keys(table)):
        return False
    return (change.sets or frozenset()).isdisjoint(fold(name) for key in keys for name in key.columns)


def _whole(table: Table) -> WriteTarget:
    """Return a write target that covers all rows of a table, on all its shards."""
    return WriteTarget(table, table.shard_numbers)


def _colocated_target(table: Table, shards: tuple[int, ...]) -> WriteTarget:
    """Return a target for all rows of `table` on those of `shards` that store it."""
    return WriteTarget(table, tuple(shard for shard in shards if shard in table.placements))


@per_catalog_version
def _relations(gateway: Gateway) -> dict[tuple[str, str], frozenset[tuple[str, str]]]:
    """Map each table's catalog key to those of the tables that native foreign keys link it to, in either direction."""
    if sum(not table.has_bare_shards for table in gateway.catalog.tables.values()) < 2:
        return {}  # DuckDB links only legacy tables, and listing its constraints visits every table of every shard.
    with gateway.internal_connection() as connection:
        found = duck.rows(
            connection,
            f"SELECT DISTINCT {fold_sql('schema_name')}, {fold_sql('table_name')},"
            f" {fold_sql('referenced_table')}"
            " FROM system.main.duckdb_constraints() WHERE constraint_type = 'FOREIGN KEY'",
        )
    linked: dict[tuple[str, str], set[tuple[str, str]]] = {}
    for schema, child, parent in found:
        if child != parent:
            linked.setdefault((schema, child), set()).add((schema, parent))
            linked.setdefault((schema, parent), set()).add((schema, child))
    return {key: frozenset(others) for key, others in linked.items()}
