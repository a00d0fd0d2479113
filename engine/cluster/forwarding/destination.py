"""Where a statement runs whose session is on a node of a cluster that is not the primary.

Promises: whatever changes something that all nodes share runs at the primary. What only reads never leaves this node,
unless it names rowid, or a transaction that may write has to see its own rows.
Leaves to others: running it (`forwarding.py`), what reads wait for (`executor/remote/read_consistency.py`).
"""

from __future__ import annotations

import re
from enum import Enum
from typing import TYPE_CHECKING

from ...admin.system_tables.population import system_tables_in
from ...commands.ddl.objects import is_elsewhere
from ...executor.catalog_names import words_of
from ...executor.dml.changes import has_changes_within
from ...executor.dml.temporary import is_about_temporary
from ...parser.classify import DDL, StatementKind
from ...parser.literals import selects_literals
from ...parser.statement import Statement

if TYPE_CHECKING:
    from ...executor.context import Context


class Destination(Enum):
    """Where a statement runs.

    HERE: on this node, which need not know what others have committed. LISTING: on this node, also inside of a
    transaction at the primary, since it reads no rows of the database's tables. READ: on this node, or in the
    transaction that the session has at the primary. PRIMARY: there.
    """

    HERE = "here"
    LISTING = "listing"
    READ = "read"
    PRIMARY = "primary"


_PLACES: dict[StatementKind, Destination] = {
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
"""By kind, before one looks closer."""

DEFINITIONS = DDL | {StatementKind.ACCESS}
"""Kinds that change the catalog."""

_ADMINISTERED_AT_PRIMARY = frozenset({"ALERT", "GROUP", "ARCHIVE", "SUBSCRIPTION"})
_LISTS_OF_PRIMARY = frozenset({"archive", "standby", "subscriptions", "jobs"})
_LISTS_OF_CATALOG = frozenset(
    {"tables", "shards", "columns", "statistics", "users", "roles", "grants", "policies"}
)
"""System tables that tell what nodes share; the others tell of nodes, most of all when these have lost each other."""

_OF_CATALOGS = re.compile(r"\bduckraft_pg\b")
"""Where PostgreSQL's catalog is; texts about it name columns that tables may be called by, too."""


def destination_of(context: Context, statement: Statement) -> Destination:
    """Where one statement runs. Raises ProgrammingError for one that is misspelt."""
    sql = statement.text
    place = _PLACES[statement.kind]
    if statement.object_kind in _ADMINISTERED_AT_PRIMARY and statement.kind is StatementKind.ADMIN:
        return (
            Destination.PRIMARY
        )  # Whose rules are everybody's, and who looks at them; as it knows all tables.
    if statement.object_kind == "TASK" and statement.kind is StatementKind.ADMIN:
        # Who waits for a task does so here, where no failover ends that.
        return Destination.HERE if statement.resharding.waits else Destination.PRIMARY
    if statement.object_kind == "POSITION" and statement.kind is StatementKind.SUBSCRIBE:
        return Destination.PRIMARY  # Which alone sends to the archive.
    if statement.object_kind == "BUILD" and statement.kind is StatementKind.MATERIALIZED:
        return Destination.PRIMARY  # A compaction must not read stale rows.
    if place is Destination.HERE or statement.verb == "EXECUTE":
        return Destination.HERE
    match statement.kind:
        case StatementKind.SHOW_CATALOG if statement.object_kind in _LISTS_OF_PRIMARY:
            # Only the primary does that work. A transaction is not to begin there only for that.
            is_alone = context.connections.transactions.explicit is None
            return Destination.PRIMARY if is_alone else Destination.HERE
        case StatementKind.SHOW_CATALOG if statement.object_kind not in _LISTS_OF_CATALOG:
            return Destination.HERE
        case StatementKind.ADVISORY if statement.advisory is None:
            place = Destination.READ
        case StatementKind.ROW_LOCKS if statement.row_locks is None and not has_changes_within(
            context, statement
        ):
            place = Destination.READ
        case StatementKind.EXPLAIN:
            return _of_explain(context, statement)
        case _ if place is Destination.PRIMARY and _is_of_this_node(context, statement):
            return Destination.READ if _reads_tables(context, sql) else Destination.LISTING
    if place is not Destination.READ:
        return place
    if statement.kind is StatementKind.QUERY and (selects_literals(sql) or _is_about_nodes(context, sql)):
        return Destination.HERE
    # Each node numbers rows in its own way, and a change by rowid goes by the primary's.
    is_primarys = context.names.may_draw(sql) or ("rowid" in words_of(sql) and _reads_tables(context, sql))
    if is_primarys and statement.kind is not StatementKind.COPY_TO:
        return Destination.PRIMARY
    return Destination.READ if _reads_tables(context, sql) else Destination.LISTING


def _reads_tables(context: Context, sql: str) -> bool:
    """Whether a text may read rows of tables of the database, by whatever name."""
    if system_tables_in(sql) or _OF_CATALOGS.search(sql):
        return False
    return context.names.may_occur_in(sql)


def _is_about_nodes(context: Context, sql: str) -> bool:
    """Whether a query reads system tables that tell of nodes, and nothing else."""
    lists = system_tables_in(sql)
    return bool(lists) and not (lists & _LISTS_OF_CATALOG or words_of(sql) & context.names.relations)


def _of_explain(context: Context, statement: Statement) -> Destination:
    inner = destination_of(context, statement.explained) if statement.explain.analyze else Destination.READ
    return Destination.PRIMARY if inner is Destination.PRIMARY else Destination.READ


def _is_of_this_node(context: Context, statement: Statement) -> bool:
    """Whether what a statement makes or changes is temporary, or in a database that this node has attached."""
    if statement.is_temporary:
        return True
    if statement.kind is not StatementKind.CREATE_TABLE and is_about_temporary(context, statement):
        return True
    target = statement.target
    if target is None or statement.kind is StatementKind.ACCESS:
        return False
    return is_elsewhere(context.gateway, statement.object_kind, target)
