"""Decides whether a load may lock its keys instead of its table (`gateway/participants/batches.py`)."""

from __future__ import annotations

from dataclasses import replace

from ..catalog.objects import Table
from ..executor.context import Context
from ..gateway.connections.referenced_names import name_matcher
from ..gateway.participants.lookup import participant_of
from ..gateway.participants.unique_checks import takes_batches
from ..lazy import regex
from ..parser.classify import StatementKind
from ..parser.insert import InsertParts
from ..parser.isolation import Isolation
from ..parser.mentions import references_in
from ..parser.references import ReferenceKind
from ..parser.statement import Statement
from ..wal.rows import INPUT_ROWS
from .conflict import computed_conflict
from .keys.conflicts import arbiter_keys
from .write_target import WriteTarget

_NAMES_TABLE = regex(r"(?i)\b(?:from|table|pivot\w*|unpivot|summarize|describe|show)\b")
_SUBQUERY = regex(r"(?i)\(\s*(?:select|from|with|table)\b")


def as_batch(context: Context, statement: Statement, target: WriteTarget) -> WriteTarget:
    """Return a write's target, with `is_batch` set if a bulk insert can lock just its keys, not its table.

    Raises errors.Error.
    """
    if target.keys is not None or not _needs_only_parent_checks(context, target):
        return target
    table, transaction = target.table, context.connections.transactions.open()
    isolation = context.settings.default_isolation if transaction.implicit else transaction.isolation
    if (
        isolation is not Isolation.READ_COMMITTED
        or transaction.defines
        or not takes_batches(context.gateway, table)
    ):
        return target
    read = source_tables(context, statement)
    # Rows that depend on the target's, such as max(id) + 1, must not be computed by two statements at once.
    if read is None or table.key in read:
        return target
    parts = statement.insert
    if parts is not None and parts.handles_conflicts and not _resolves_on_shards(context, table, parts):
        return target
    if table.is_reference and (table.is_distributed or (parts is not None and parts.is_values)):
        return target
    return replace(target, shards=table.shard_numbers, is_batch=True, reads_tables=bool(read))


def source_tables(context: Context, statement: Statement) -> set[tuple[str, str]] | None:
    """Return the tables that an INSERT or COPY … FROM may read, or None if unknown or for other statements."""
    if statement.kind is StatementKind.COPY_FROM:
        return set()
    parts = statement.insert
    if parts is None or context.temporaries.has_macros:
        return None
    catalog = context.gateway.placed
    query = "" if _reads_only_uploaded_rows(context, parts.query) else parts.query
    text = f"{query}\n{parts.tail if _SUBQUERY.search(parts.tail) else ''}"
    # Columns and strings before the first FROM or similar keyword may look like table names.
    if not context.gateway.calls_macro(text):
        text = "" if (first := _NAMES_TABLE.search(text)) is None else text[first.start() :]
    mentions = name_matcher(text, catalog)
    if any(map(mentions, context.temporaries.names)):  # A temporary object may be a view.
        return None
    return {key for key in catalog.tables if mentions(key[1])}


def _reads_only_uploaded_rows(context: Context, query: str) -> bool:
    """Return whether a query reads uploaded rows and nothing else, whatever its columns are called."""
    if context.connections.uploaded_rows is None or context.gateway.calls_macro(query):
        return False
    found = references_in(query)
    sources = (
        reference
        for reference in found.names
        if reference.sort is ReferenceKind.RELATION or reference.is_source
    )
    return not (found.computes_names or found.queries) and all(
        source.name == (INPUT_ROWS,) for source in sources
    )


def _needs_only_parent_checks(context: Context, target: WriteTarget) -> bool:
    """Return whether a bulk insert needs no constraint checks afterwards, or only of foreign keys to other tables.

    The latter need no newer snapshot of its table than its writers have. They qualify only in autocommit on a table
    that is not distributed: in a transaction block, and so in a group, each check would repeat the load on a new
    snapshot.
    """
    breaks, table = target.breaks, target.table
    return not breaks or (
        target.change.only_inserts
        and not (breaks.uniques or table.is_distributed)
        and context.connections.transactions.explicit is None
        and all(link.parent.table.key != table.key for link in breaks.parents)
    )


def _resolves_on_shards(context: Context, table: Table, parts: InsertParts) -> bool:
    """Return whether each shard can resolve an upsert's conflicts from its own rows alone."""
    gateway = context.gateway
    return (
        bool(table.shard_key)
        and not arbiter_keys(gateway, table, parts)
        and participant_of(gateway, context.connections, table).can_evaluate(parts.on_conflict)
        and computed_conflict(gateway, table, parts) is None
    )
