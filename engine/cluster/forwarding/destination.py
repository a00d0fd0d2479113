"""When a session is on a replica, a destination is chosen for each of its statements.

Any statement that changes shared state runs on the primary. A read stays on this node, unless it uses rowid, or a
transaction that may write has to see its own rows.

`forwarding.py` runs the statement, and `executor/remote/read_consistency.py` decides what reads wait for.
"""

from __future__ import annotations

import re
from enum import Enum
from typing import TYPE_CHECKING

from ...admin.system_tables.population import system_tables_in
from ...ddl.objects import is_elsewhere
from ...dml.changes import has_dml_ctes
from ...dml.temporary import targets_temporary
from ...executor.catalog_names import catalog_names, words_of
from ...parser.classify import DDL, StatementKind
from ...parser.literals import selects_literals
from ...parser.statement import Statement

if TYPE_CHECKING:
    from ...executor.context import Context


class Destination(Enum):
    """A `Destination` says where a statement runs.

    - HERE runs on this node, without waiting for other nodes' commits.
    - LISTING runs on this node even during a transaction on the primary, since it reads no table rows.
    - READ runs on this node, or in the session's transaction on the primary.
    - PRIMARY runs on the primary.
    """

    HERE = "here"
    LISTING = "listing"
    READ = "read"
    PRIMARY = "primary"


_DEFAULT_DESTINATIONS: dict[StatementKind, Destination] = {
    StatementKind.EMPTY: Destination.HERE,
    StatementKind.SETTING: Destination.HERE,
    StatementKind.ATTACHMENT: Destination.HERE,
    StatementKind.CHECKPOINT: Destination.HERE,
    StatementKind.ADMIN: Destination.HERE,
    StatementKind.PARTITIONS: Destination.HERE,
    StatementKind.SUBSCRIBE: Destination.HERE,
    StatementKind.MATERIALIZED: Destination.HERE,
    StatementKind.TRANSACTION: Destination.HERE,
    StatementKind.PREPARED: Destination.LISTING,
    StatementKind.FILES: Destination.LISTING,
    StatementKind.SHOW_CATALOG: Destination.LISTING,
    StatementKind.EXPLAIN_ROUTE: Destination.LISTING,
    StatementKind.QUERY: Destination.READ,
    StatementKind.EXPLAIN: Destination.READ,
    StatementKind.COPY_TO: Destination.READ,
    StatementKind.ADVISORY: Destination.PRIMARY,
    StatementKind.ROW_LOCKS: Destination.PRIMARY,
    StatementKind.INSERT: Destination.PRIMARY,
    StatementKind.UPDATE: Destination.PRIMARY,
    StatementKind.DELETE: Destination.PRIMARY,
    StatementKind.MERGE: Destination.PRIMARY,
    StatementKind.TRUNCATE: Destination.PRIMARY,
    StatementKind.COPY_FROM: Destination.PRIMARY,
    StatementKind.CREATE_TABLE: Destination.PRIMARY,
    StatementKind.CREATE_DEFINITION: Destination.PRIMARY,
    StatementKind.CREATE_INDEX: Destination.PRIMARY,
    StatementKind.CREATE_SEQUENCE: Destination.PRIMARY,
    StatementKind.DROP: Destination.PRIMARY,
    StatementKind.ALTER: Destination.PRIMARY,
    StatementKind.COMMENT: Destination.PRIMARY,
    StatementKind.LOCK: Destination.PRIMARY,
    StatementKind.ACCESS: Destination.PRIMARY,
}
"""These are the default destinations by kind, which `destination_of` refines."""

CATALOG_CHANGES = DDL | {StatementKind.ACCESS}
"""These kinds of statements change the catalog."""

_ADMINISTERED_AT_PRIMARY = frozenset({"ALERT", "GROUP", "ARCHIVE", "SUBSCRIPTION", "SOURCE"})
_LISTS_OF_PRIMARY = frozenset({"archive", "standby", "subscriptions", "jobs"})
_LISTS_OF_CATALOG = frozenset(
    {"tables", "shards", "columns", "statistics", "users", "roles", "grants", "policies"}
)
"""These system tables describe shared state. The others describe nodes, and matter most during a network partition."""

_PG_CATALOG_SCHEMA = re.compile(r"\bduckraft_pg\b")
"""This matches the schema of PostgreSQL's catalog, whose column names could be mistaken for names of user tables."""


def destination_of(context: Context, statement: Statement) -> Destination:
    """Classify a replica's statement: run here, run on the primary, read table rows, or list the catalog.

    Raises ProgrammingError for a syntax error.
    """
    sql = statement.text
    destination = _DEFAULT_DESTINATIONS[statement.kind]
    if statement.object_kind in _ADMINISTERED_AT_PRIMARY and statement.kind is StatementKind.ADMIN:
        return (
            Destination.PRIMARY
        )  # The primary keeps and evaluates the cluster's rules, and knows all tables.
    if statement.object_kind == "TASK" and statement.kind is StatementKind.ADMIN:
        # Wait for a task locally, where a failover cannot interrupt the wait.
        return Destination.HERE if statement.resharding.waits else Destination.PRIMARY
    if statement.object_kind == "POSITION" and statement.kind is StatementKind.SUBSCRIBE:
        return Destination.PRIMARY  # Only the primary writes to the archive.
    if statement.object_kind == "BUILD" and statement.kind is StatementKind.MATERIALIZED:
        return Destination.PRIMARY  # A compaction must not read stale rows.
    if destination is Destination.HERE or statement.verb == "EXECUTE":
        return Destination.HERE
    match statement.kind:
        case StatementKind.SHOW_CATALOG if statement.object_kind in _LISTS_OF_PRIMARY:
            # Only the primary does this work, but that is no reason to begin a transaction there.
            is_autocommit = context.connections.transactions.explicit is None
            return Destination.PRIMARY if is_autocommit else Destination.HERE
        case StatementKind.SHOW_CATALOG if statement.object_kind not in _LISTS_OF_CATALOG:
            return Destination.HERE
        case StatementKind.ADVISORY if statement.advisory is None:
            destination = Destination.READ
        case StatementKind.ROW_LOCKS if statement.row_locks is None and not has_dml_ctes(context, statement):
            destination = Destination.READ
        case StatementKind.EXPLAIN:
            return _explain_destination(context, statement)
        case _ if destination is Destination.PRIMARY and _has_node_local_target(context, statement):
            return Destination.READ if _reads_tables(context, sql) else Destination.LISTING
    if destination is not Destination.READ:
        return destination
    if statement.kind is StatementKind.QUERY and (selects_literals(sql) or _is_about_nodes(context, sql)):
        return Destination.HERE
    # Each node numbers rows in its own way, and a write by rowid uses the primary's numbers.
    needs_primary = (
        catalog_names(context.gateway).may_advance(sql)
        or "currval" in words_of(sql)
        or ("rowid" in words_of(sql) and _reads_tables(context, sql))
    )
    if needs_primary and statement.kind is not StatementKind.COPY_TO:
        return Destination.PRIMARY
    return Destination.READ if _reads_tables(context, sql) else Destination.LISTING


def _reads_tables(context: Context, sql: str) -> bool:
    """Return whether `sql` may read rows of the database's tables, directly or indirectly."""
    if system_tables_in(sql) or _PG_CATALOG_SCHEMA.search(sql):
        return False
    return catalog_names(context.gateway).may_occur_in(sql)


def _is_about_nodes(context: Context, sql: str) -> bool:
    """Return whether a query reads only system tables that describe nodes."""
    lists = system_tables_in(sql)
    return bool(lists) and not (
        lists & _LISTS_OF_CATALOG or words_of(sql) & catalog_names(context.gateway).relations
    )


def _explain_destination(context: Context, statement: Statement) -> Destination:
    """Return where EXPLAIN runs: PRIMARY if it analyzes a statement that runs there, or else READ."""
    inner = destination_of(context, statement.explained) if statement.explain.analyze else Destination.READ
    return Destination.PRIMARY if inner is Destination.PRIMARY else Destination.READ


def _has_node_local_target(context: Context, statement: Statement) -> bool:
    """Return whether a statement's target is temporary, or in a database that this node has attached."""
    if statement.is_temporary:
        return True
    if statement.kind is not StatementKind.CREATE_TABLE and targets_temporary(context, statement):
        return True
    target = statement.target
    if target is None or statement.kind is StatementKind.ACCESS:
        return False
    return is_elsewhere(context.gateway, statement.object_kind, target)
