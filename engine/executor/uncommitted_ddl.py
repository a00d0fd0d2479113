"""Statements wait for another transaction's uncommitted DDL on the objects that they use.

A statement checks the catalog before it begins, and again once it has its table locks or, if it takes none, its
snapshot.

No other session reads uncommitted rows, columns, views or macros, or writes rows that a rollback would lose. A table
whose creation is uncommitted is reported as missing immediately, as in PostgreSQL. Catalog listings do show uncommitted
objects. `ddl/transactional/` applies and rolls back the DDL.
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterable, Iterator, Set
from contextlib import contextmanager, suppress
from functools import partial
from itertools import product

from .. import interruption
from ..adapter.query_references import Mention, mentions
from ..catalog.model import Catalog, Key
from ..catalog.uncommitted import closed_names, locked_names
from ..errors import (
    Error,
    LockTimeoutError,
    OperationalError,
    ProgrammingError,
    Reason,
    SerializationError,
)
from ..gateway.connections.referenced_names import name_matcher, reachable_tables
from ..gateway.connections.table_locks import check_not_redefined
from ..gateway.participants.markers import is_coordinator
from ..gateway.results.result import Result
from ..lazy import regex
from ..parser.classify import ROW_WRITES, StatementKind
from ..parser.statement import Statement
from ..retry import until
from ..transactions.transaction import State, Transaction
from ..types import Parameters, fold
from .context import Context, Handler
from .layout_changes import MovedError
from .used_tables import uses_of, with_external_definitions

_STEP_S, _VIEW_WAIT_S = 0.005, 5.0
_READER_WAIT_S = 1.0
"""A read for another node then gives up its locks and is planned again, since no deadlock detector sees its wait."""
_READ_NOTHING = frozenset(
    {
        *(StatementKind.TRANSACTION, StatementKind.EMPTY, StatementKind.SHOW_CATALOG),
        *(StatementKind.ADMIN, StatementKind.ACCESS, StatementKind.FILES, StatementKind.PARTITIONS),
        *(StatementKind.SUBSCRIBE, StatementKind.MATERIALIZED),
    }
)
_READS = frozenset({StatementKind.QUERY, StatementKind.COPY_TO, StatementKind.SETTING})
_TAKES_NAMES = regex(r"(?:next|curr|set)val|query|histogram|pragma_|json_.*serialize", re.IGNORECASE)
"""This pattern matches the start of the names of functions that take an object's name as an argument."""


def wait_for_ddl(proceed: Handler, context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Wait for other transactions' uncommitted DDL on the objects that a statement uses, and then run it.

    Raises errors.Error. MovedError restarts a statement that has raced with DDL.
    """
    catalogs, own = context.gateway.catalogs, context.connections.transactions
    catalog = catalogs.current
    if catalog.uncommitted is not None:
        catalog = _wait(context, statement)
    own.definitions.admitted_version = catalog.version
    if own.current is not None and own.current.unseen:
        check_visible(context, own.current, statement)
    _check_not_redefined(context, statement)
    column_changes = context.gateway.views.column_changes
    try:
        result = proceed(context, statement, parameters)
    except ProgrammingError as error:
        # An object may be missing because it was being rolled back, or is newer than the snapshot.
        _check_not_redefined(context, statement)
        if statement.kind is StatementKind.QUERY and (
            _raced_with_ddl(context, statement, catalog) or _met_outdated_view(context, error, column_changes)
        ):
            raise MovedError from None
        raise
    if catalogs.current is not catalog and statement.kind is StatementKind.QUERY:
        try:  # A replica replays DDL without waiting for table locks.
            _check_not_redefined(context, statement)
        except SerializationError:
            result.close()
            raise
    if catalogs.uncommitted_version > catalog.version and _raced_with_ddl(context, statement, catalog):
        result.close()
        if statement.kind is StatementKind.QUERY:
            raise MovedError
        raise SerializationError(
            "a concurrent transaction altered a table while the statement was reading it",
            hint="Retry the statement.",
        )
    return result


@contextmanager
def all_committed(context: Context) -> Iterator[None]:
    """Wait until no other transaction has uncommitted DDL, and run the block under the database's write lock.

    Raises errors.Error.
    """
    gateway, began_at = context.gateway, time.monotonic()
    while True:
        with gateway.write_lock:
            catalog = gateway.catalog
            if catalog.uncommitted is None or owns_uncommitted_ddl(context, catalog):
                yield
                return
        _wait_for_ddl_end(context, catalog, began_at)


def check_visible(context: Context, transaction: Transaction, statement: Statement) -> None:
    """Raise SerializationError if a statement uses a table that its transaction cannot see as of its snapshot."""
    if statement.kind in _READ_NOTHING:
        return
    unseen = (
        transaction.unseen
        if _only_reads(statement)
        else _with_cascade_sources(context.gateway.catalog, transaction.unseen)
    )
    if is_coordinator(context.gateway, context.client):
        unseen = unseen - {("main", "group_decisions")}  # A distributed commit only adds its own row.
    if names := used_names(context, statement, (name for _, name in unseen)):
        raise SerializationError(
            f'could not serialize access due to a concurrent change to "{names[0]}" or a related object',
            hint="Retry the transaction.",
        )


def _check_not_redefined(context: Context, statement: Statement) -> None:
    """Raise SerializationError if a statement uses an object that DDL changed after the snapshot was taken."""
    transaction = context.connections.transactions.current
    if transaction is None or not transaction.redefined or statement.kind in _READ_NOTHING:
        return
    # At READ COMMITTED, a write ends the snapshot that HOLD SNAPSHOT has taken.
    if transaction.state is State.ACTIVE and (transaction.snapshot is not None or _only_reads(statement)):
        check_not_redefined(transaction, partial(uses_of, context, statement))


def _with_cascade_sources(catalog: Catalog, tables: Set[Key]) -> set[Key]:
    """Return `tables` and all tables whose writes may reach them through foreign key actions or triggers."""
    reaching = [
        (key.parent_key, table.key)
        for table in catalog.listed_tables()
        for key in table.foreign_keys
        if {key.on_delete, key.on_update} - {"NO ACTION", "RESTRICT"}
    ]
    for trigger in (definition for definition in catalog.definitions if definition.kind == "TRIGGER"):
        named = [table.key for table in reachable_tables(trigger.sql, catalog, catalog.listed_tables())]
        reaching += product(named, named)
    found = set(tables)
    while more := {cause for cause, effect in reaching if effect in found} - found:
        found |= more
    return found


def _wait(context: Context, statement: Statement) -> Catalog:
    """Wait until no object that a statement uses has another session's uncommitted DDL. Return the catalog.

    Raises errors.Error.
    """
    gateway, began_at = context.gateway, time.monotonic()
    while (catalog := gateway.catalog).uncommitted is not None and _may_see_uncommitted(
        context, statement, catalog
    ):
        names = closed_names(catalog) if _only_reads(statement) else locked_names(catalog)
        names = names | uncommitted_access(context, catalog)
        if statement.object_kind != "TASK" and not used_names(context, statement, names):
            break
        _check_exists(context, statement, catalog)
        _wait_for_ddl_end(context, catalog, began_at)
    return catalog


def uncommitted_access(context: Context, catalog: Catalog) -> set[str]:
    """Return the names of the objects with uncommitted changes to grants, owners or row-level security.

    The set is empty for a client that privileges do not restrict.
    """
    if (
        catalog.uncommitted is None
        or not context.client.current_user
        or context.gateway.access.is_unrestricted(context.client)
    ):
        return set()
    before, now = catalog.uncommitted.levels[0].before.access, catalog.access
    pairs = (before.grants, now.grants), (before.owners, now.owners), (before.row_security, now.row_security)
    changed = {key for old, new in pairs for key in {*old, *new} if old.get(key) != new.get(key)}
    # A policy may read another table.
    return {
        name
        for _, _, name in (
            changed if changed.isdisjoint(before.row_security) else {*changed, *now.row_security}
        )
    }


def _wait_for_ddl_end(context: Context, catalog: Catalog, began_at: float) -> None:
    """Wait until the uncommitted DDL in `catalog` may have ended. Raises errors.Error."""
    gateway, own = context.gateway, context.connections.transactions
    running = interruption.current()
    while not gateway.accepts_writes:
        if gateway.catalog is not catalog:
            if running is not None:
                running.awaited_ddl = ""
            return
        if own.lock_timeout_s is not None and time.monotonic() - began_at > own.lock_timeout_s:
            raise LockTimeoutError(
                "canceling statement due to lock timeout",
                detail="The statement was waiting for a transaction with uncommitted DDL on the primary.",
                hint="Retry the statement, or increase lock_timeout.",
            )
        if context.client.is_reader and time.monotonic() - began_at > _READER_WAIT_S:
            raise SerializationError(
                "could not serialize access due to concurrent DDL", hint="Retry the statement."
            ).because(Reason.CONCURRENT_DDL)
        interruption.check()
        if catalog.uncommitted is not None and running is not None:
            running.awaited_ddl = catalog.uncommitted.transaction
        time.sleep(_STEP_S)
    own.definitions.wait()
    if gateway.catalog is catalog:
        raise OperationalError(
            "the outcome of a transaction that ran DDL is unknown",
            sqlstate="55006",
            hint="SHOW TRANSACTIONS lists the transaction. Reopen the database to resolve it.",
        )


def owns_uncommitted_ddl(context: Context, catalog: Catalog) -> bool:
    """Return whether a catalog's uncommitted DDL belongs to this session."""
    own = context.connections.transactions.definitions.transaction
    return own is not None and catalog.uncommitted is not None and own.id == catalog.uncommitted.transaction


def _may_see_uncommitted(context: Context, statement: Statement, catalog: Catalog) -> bool:
    """Return whether a statement could see another transaction's uncommitted DDL."""
    if owns_uncommitted_ddl(context, catalog):
        return False
    if context.nodes.at_primary.transaction is not None:
        return False  # The statement reads everything on the primary.
    return statement.kind not in _READ_NOTHING or statement.object_kind == "TASK"


def _only_reads(statement: Statement) -> bool:
    """Return whether a statement certainly writes no permanent table."""
    return statement.kind in _READS or statement.is_temporary


def _raced_with_ddl(context: Context, statement: Statement, start_catalog: Catalog) -> bool:
    """Return whether a statement without table locks may have read the effects of uncommitted DDL."""
    catalogs, current = context.gateway.catalogs, context.connections.transactions.current
    now = catalogs.current
    if catalogs.uncommitted_version <= start_catalog.version:
        return False
    if not _only_reads(statement) or (current is not None and not current.isolation.has_statement_snapshots):
        return False
    renewed = {table.name for table in now.ready_tables() if table.version > start_catalog.version}
    gone = {table.name for table in start_catalog.ready_tables() if now.table(*table.key) is None}
    names = closed_names(now) | renewed | gone
    return _may_see_uncommitted(context, statement, now) and bool(used_names(context, statement, names))


def _met_outdated_view(context: Context, error: Error, column_changes: int) -> bool:
    """Return whether a query may have failed because a table's view had other columns than its shards.

    An autocommit query takes no lock, and DDL replaces the view just after the shards have committed. This waits until
    it has.
    """
    views = context.gateway.views
    if error.sqlstate != "42703" or context.connections.transactions.current is not None:
        return False
    until(lambda: not views.has_outdated_columns, _VIEW_WAIT_S, _STEP_S)
    return views.column_changes != column_changes


def used_names(context: Context, statement: Statement, names: Iterable[str]) -> list[str]:
    """Return those of the given object names that a statement may use, also through views and macros.

    In a query, column names and strings do not count.
    """
    text, found = statement.text, _mentioned(context, statement)
    if found and not any(
        mention.kind == "function" and _TAKES_NAMES.match(mention.name[-1]) for mention in found
    ):
        text = " ".join(part for mention in found for part in mention.name)
    elif context.connections.is_subscriber and statement.kind in ROW_WRITES:
        # A column name must not block the whole subscription.
        text = " ".join(part for reference in statement.references.names for part in reference.name)
    text = with_external_definitions(context, text)
    if "histogram" in text.lower() and "getvariable" in text.lower():
        return sorted(names)
    is_mentioned = name_matcher(text, context.gateway.catalog)
    return sorted(filter(is_mentioned, names))


def _mentioned(context: Context, statement: Statement) -> list[Mention]:
    """Return the objects that a query mentions, or nothing for other statements or if DuckDB cannot parse it."""
    if statement.kind is StatementKind.QUERY:
        with suppress(Error), context.gateway.internal_connection() as connection:
            return mentions(connection, [statement.text])[0]
    return []


def _check_exists(context: Context, statement: Statement, catalog: Catalog) -> None:
    """Raise ProgrammingError if a statement uses a table or view whose creation is not yet committed."""
    gateway, before = context.gateway, catalog.uncommitted and catalog.uncommitted.levels[0].before
    new = _relations(catalog) - _relations(before or catalog)
    names = [mention.name for mention in _mentioned(context, statement) if mention.kind == "relation"]
    if statement.kind in ROW_WRITES and (target := statement.target):
        names.append(target)
    for name in names:
        is_ours = not gateway.is_elsewhere(name) and fold(name[-1]) not in context.temporaries.names
        if is_ours and tuple(fold(part) for part in gateway.schema_and_name(name)) in new:
            raise ProgrammingError(
                f"Table with name {name[-1]} does not exist!",
                sqlstate="42P01",
                hint="The transaction that creates it has not committed yet.",
            )


def _relations(catalog: Catalog) -> set[tuple[str, ...]]:
    """Return the lowercase (schema, name) of all tables and views in a catalog."""
    views = {definition.key[1:] for definition in catalog.definitions if definition.kind == "VIEW"}
    return {*views, *(table.key for table in catalog.listed_tables())}
