"""Represents a distributed table locally by an empty stub table and a view of the same name.

DuckDB lists and describes the stub as the user's table, with its keys, defaults and indexes. The view reads the stub,
so a bound plan shows which distributed tables a query uses. Executing a read of the view raises an error instead of
returning no rows.

`cluster/distributed/ddl/catalog_sync.py` provides the stub's DDL.
"""

from __future__ import annotations

from contextlib import closing, suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from ...adapter import duck
from ...errors import Error
from ...lazy import logger
from ...parser.collations import collations_in
from ...parser.names import object_name
from ...parser.sequences import mask_nextval
from ...storage.shard import PREFIX
from ...types import Column, fold, quote_identifier, quote_string
from .aggregate_states import typed_nulls_of
from .binding import row_view_name, view_sql
from .names import shard_table

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from ...catalog.objects import DistributedTable, Table

log = logger("duckraft.recovery")

DATABASE = f"{PREFIX}elsewhere"
"""This in-memory database holds the stub tables."""

_CREATE_INDEX = ("CREATE INDEX", "CREATE UNIQUE INDEX")
ROWID = Column("rowid", "BIGINT")


def stub_name(table: Table) -> str:
    """Return the qualified name of the empty stub table that represents a distributed table in this DuckDB."""
    return f"{_schema(table)}.{quote_identifier(table.name)}"


def defining_table(table: Table) -> str:
    """Return the qualified name of the DuckDB table with a table's definition: its first shard, or an empty stub.

    The stub is used for a distributed table.
    """
    return stub_name(table) if table.is_distributed else shard_table(table, 0)


def rowid_view_name(table: Table) -> str:
    """Return the bare name of a distributed table's view with `rowid`.

    The view is in `main` so that a temporary view can shadow it.
    """
    return f"{row_view_name(table)} with rowid"


def rowid_view(table: Table) -> str:
    """Return the qualified name of the view that exposes a distributed table with `rowid` as its last column."""
    return f"main.{quote_identifier(rowid_view_name(table))}"


def with_rowid(table: Table) -> Table:
    """Return the table with a trailing `rowid` column, as the planner sees `rowid_view`."""
    return replace(table, columns=(*table.columns, ROWID))


def index_names(made_by: Sequence[str]) -> set[str]:
    """Return the lowercase names of the indexes that a distributed table's DDL statements create."""
    return {fold(object_name(sql, "INDEX")[-1]) for sql in made_by if sql.startswith(_CREATE_INDEX)}


def has_states(distributed: DistributedTable) -> bool:
    """Return whether a distributed table has aggregate state columns.

    This recognizes the DDL from `aggregate_states.create_statements`.
    """
    return any(sql.startswith("ALTER TABLE") and "to_aggregate_state" in sql for sql in distributed.made_by)


def create(connection: duck.Connection, distributed: DistributedTable) -> None:
    """Create or replace the empty stub table and the views that represent a distributed table. Raises errors.Error."""
    table = distributed.table
    duck.execute(connection, f"ATTACH IF NOT EXISTS ':memory:' AS {DATABASE}")
    duck.execute(connection, f"CREATE SCHEMA IF NOT EXISTS {_schema(table)}")
    with closing(connection.cursor()) as own:
        duck.execute(own, f"SET search_path = '{DATABASE}.main,memory.main'")
        if not (distributed.made_by and _replace(own, table, distributed.made_by)):
            _replace_in_part(own, distributed)
    nulls = typed_nulls_of(connection, stub_name(table)) if has_states(distributed) else {}
    for sql in view_sql(table, _failing_query(distributed, table, nulls)):
        duck.execute(connection, sql)
    numbered = _failing_query(distributed, with_rowid(table), nulls)
    duck.execute(connection, f"CREATE OR REPLACE VIEW memory.{rowid_view(table)} AS {numbered}")


def _replace_in_part(connection: duck.Connection, entry: DistributedTable) -> None:
    """Recreate a stub with as much of its DDL as DuckDB accepts, which may exclude an index of an earlier release."""
    if not (entry.made_by and _replace(connection, entry.table, entry.made_by[:1])):
        _replace(connection, entry.table, [_fallback_ddl(entry.table)])
        return
    for sql in entry.made_by[1:]:
        with suppress(Error):
            duck.execute(connection, mask_nextval(sql))


def _replace(connection: duck.Connection, table: Table, statements: Sequence[str]) -> bool:
    """Recreate a distributed table's empty stub with DDL `statements`.

    On an error, roll back, warn and return False.
    """
    duck.begin(connection)
    try:
        duck.execute(connection, f"DROP TABLE IF EXISTS {stub_name(table)}")
        for index in index_names(
            statements
        ):  # After a rename or a rollback, an outdated table may still have it.
            duck.execute(connection, f"DROP INDEX IF EXISTS {_schema(table)}.{quote_identifier(index)}")
        for sql in statements:
            duck.execute(connection, mask_nextval(sql))
    except Error as error:
        duck.execute(connection, "ROLLBACK")
        log.warning('table "%s" is shown without its keys: %s', table.name, error)
        return False
    duck.execute(connection, "COMMIT")
    return True


def drop(connection: duck.Connection, table: Table) -> None:
    """Drop a distributed table's empty stub table and its `rowid` view, if they exist. Raises errors.Error."""
    attached = duck.rows(
        connection, "SELECT 1 FROM system.main.duckdb_databases() WHERE database_name = ?", [DATABASE]
    )
    if attached:
        duck.execute(connection, f"DROP VIEW IF EXISTS memory.{rowid_view(table)}")
        duck.execute(connection, f"DROP TABLE IF EXISTS {stub_name(table)}")


def _schema(table: Table) -> str:
    """Return the qualified name of the in-memory schema that holds a distributed table's empty stub."""
    return f"{DATABASE}.{quote_identifier(table.schema)}"


def _fallback_ddl(table: Table) -> str:
    """Return a fallback CREATE TABLE with only the catalog's columns and primary key."""
    columns = [f"{quote_identifier(column.name)} {column.type}" for column in table.columns]
    if table.primary_key:
        columns.append(f"PRIMARY KEY ({', '.join(map(quote_identifier, table.primary_key))})")
    return f"CREATE TABLE {stub_name(table)} ({', '.join(columns)})"


def _failing_query(distributed: DistributedTable, table: Table, nulls: Mapping[str, str]) -> str:
    """Return a query with a distributed table's columns that binds normally but raises an error when executed."""
    select = "*, rowid" if table.columns[-1] is ROWID else "*"
    collated = {
        name: f" COLLATE {kind}" for sql in distributed.made_by[:1] for name, kind in collations_in(sql)
    }
    why = quote_string(f'this statement cannot read distributed table "{table.name}"')
    # Every column depends on the error, so that DuckDB cannot conclude from a filter that it need not be raised.
    columns = ", ".join(
        f"system.main.cast_to_type(CAST(refusal AS {column.type}), {nulls[column.name]})"
        if column.name in nulls
        else f"CAST(refusal AS {column.type}){collated.get(column.name, '')}"
        for column in table.columns
    )
    return (
        f"SELECT {select} FROM {stub_name(table)} UNION ALL SELECT {columns}"
        f" FROM (SELECT CAST(system.main.error({why}) AS VARCHAR) AS refusal) WHERE refusal IS NULL"
    )
