"""Passes the statements that are classified as scans through admission control.

A client's statement queues at most once on the node that coordinates it, before it takes locks or a snapshot. Nested
statements and internal sessions never queue. A query also queues in each group that it reads, by the `Ticket` that its
coordinator sends. It waits there only for running scans, which lose their slots when they wait for anything.
"""

from __future__ import annotations

import math
from functools import partial

from .. import interruption
from ..catalog.objects import Table
from ..gateway.admission.policy import Quota, Scan, Writes
from ..gateway.catalog_cache import ShapePart
from ..gateway.gateway import Gateway
from ..gateway.participants.markers import is_coordinator
from ..gateway.services.access_control import EMBEDDED
from ..lazy import regex
from ..node_requests import Execute, Ticket
from ..parser.classify import StatementKind
from ..parser.equalities import Equalities
from ..parser.fingerprint import fingerprint
from ..parser.isolation import Isolation
from ..parser.row_sources import outer_equalities, row_sources
from ..parser.statement import Statement
from ..transactions.transactions import Transactions
from ..types import fold
from ..wal.rows import INPUT_ROWS
from .catalog_names import catalog_names
from .context import Context
from .layout_changes import MovedError

_LOADS = frozenset({StatementKind.INSERT, StatementKind.CREATE_TABLE})
_MAY_SCAN = _LOADS | {
    *(StatementKind.QUERY, StatementKind.ROW_LOCKS, StatementKind.EXPLAIN, StatementKind.COPY_TO),
    *(StatementKind.UPDATE, StatementKind.DELETE, StatementKind.MERGE),
}
_HAS_SOURCE = regex(r"(?i)\b(?:from|update|using|table|copy|pivot|unpivot|summarize)\b")
_SYSTEM_PREFIXES = (
    INPUT_ROWS,
    "duckraft",
    "__duckraft",
    "information_schema",
    "pg_",
    "duckdb_",
    "pragma_",
    "sqlite_",
)
_VARYING = regex(r"""(?s)("[^"]*"|\$\d+)|('[^']*'|\b\d[\d.]*)|--[^\n]*|/\*.*?\*/""")
_MIN_SLOTS = 2
_MAX_KEYS = 256
_HEAD_CHARS = 2048
_INSERTS_VALUES = regex(r"(?i)\s*insert\s[^()]*?(?:\([^()]*\)\s*)?\bvalues\s*\(")


_MULTIPLIER = ShapePart[int]()


def _is_internal(context: Context) -> bool:
    """Return whether a session works for the database itself, or in a replication group for a coordinator."""
    client = context.client
    if client.protocol == EMBEDDED:
        return bool(client.node or client.application)
    return is_coordinator(context.gateway, client)


def enter_nested(context: Context, outer: Statement) -> None:
    """Exempt a nested statement from admission control, unless the outer one may be a scan or is an EXECUTE."""
    if outer.kind not in _MAY_SCAN and outer.kind is not StatementKind.PREPARED:
        context.session.activity.pass_admission()


def admit(context: Context, statement: Statement) -> None:
    """Wait in the admission control queue if the client's statement scans tables and is not admitted yet.

    Raises errors.Error. After MovedError the statement starts again, and keeps its slot.
    """
    if statement.verb != "EXECUTE" and context.session.activity.pass_admission():
        wait_for_slot(context, context.gateway.catalog.version, *classify_scan(context, statement))


def wait_for_slot(context: Context, catalog_version: int, shape: int, multiplier: int) -> None:
    """Wait until a statement that `classify_scan` has described may start. Raises as `admit`."""
    gateway, client = context.gateway, context.client
    if isinstance(request := context.call.request, Execute) and request.ticket is not None:
        ticket, quota, multiplier = request.ticket, Quota(request.ticket.weight), 1
    elif multiplier:
        ticket, quota = issue_ticket(context, shape), gateway.access.quota(client)
    if not multiplier or (running := interruption.current()) is None:
        return
    context.connections.transactions.check_usable()
    slots = max(gateway.threads, _MIN_SLOTS) * multiplier
    scan = Scan(ticket.role, ticket.shape, slots, quota, _writes_to(gateway.transactions))
    if context.connections.transactions.current is None:
        context.execution.arrival = gateway.transactions.gate.commits
    gateway.admission.admit(running, scan, partial(_may_block_others, context))
    if gateway.catalog.version != catalog_version:
        raise MovedError  # Its tables or privileges may have changed while it waited.


def issue_ticket(context: Context, shape: int) -> Ticket:
    """Return the ticket of the client's scan, and keep it for the statement's requests to groups."""
    access, client = context.gateway.access, context.client
    context.session.activity.keep_ticket(
        ticket := Ticket(access.queue_of(client), access.quota(client).weight, shape)
    )
    return ticket


def is_scan(context: Context, statement: Statement) -> bool:
    """Return whether a statement counts as a scan, and so needs a slot from admission control."""
    return classify_scan(context, statement)[1] > 0


def classify_scan(context: Context, statement: Statement) -> tuple[int, int]:
    """Return the hash of a statement's SQL without literals, and a cached multiplier for its concurrency limit.

    The multiplier is 0 if the statement is not a scan, and so needs no admission control.
    """
    sql, gateway = statement.written, context.gateway
    if _is_internal(context) or _INSERTS_VALUES.match(sql, 0, _HEAD_CHARS) or not _HAS_SOURCE.search(sql):
        return 0, 0
    shape = _shape(sql)
    multiplier = _MULTIPLIER.cached(gateway, shape, lambda: _slot_multiplier(context, statement))
    return hash((gateway.name, shape)), multiplier


def _shape(sql: str) -> str:
    """Return SQL with placeholders for its literals and without comments, so that similar statements match."""
    found = fingerprint(sql)
    return _VARYING.sub(lambda part: part[1] or ("?" if part[2] else ""), sql) if found is None else found[0]


def _slot_multiplier(context: Context, statement: Statement) -> int:
    """Return the multiplier for a statement's concurrency limit in admission control, or 0 if it is no scan.

    That is 1, or the number of a distributed table's replication groups if each run needs only one of them.
    """
    kind = statement.kind
    if kind not in _MAY_SCAN or (kind is StatementKind.EXPLAIN and not statement.explain.analyze):
        return 0
    if statement.verb in ("DESCRIBE", "SHOW"):
        return 0
    sources = row_sources(statement.reader)
    names = [name for name in sources if not _is_system(context.gateway, name)]
    if kind in _LOADS or len(names) < len(
        sources
    ):  # Files, frames and the CTEs of catalog queries do not count.
        names = [name for name in names if fold(name[-1]) in catalog_names(context.gateway).relations]
    table = context.gateway.find_placed(names[0]) if len(names) == 1 else None
    if table is None:
        return int(bool(names))
    equal = outer_equalities(statement.reader)
    if any(0 < _count_values(key, equal) <= _MAX_KEYS for key in _keys(table)):
        return 0
    is_routed = table.is_reference or _count_values(table.shard_key, equal) == 1
    return len(set(table.groups)) if table.is_distributed and is_routed else 1


def _is_system(gateway: Gateway, name: tuple[str, ...]) -> bool:
    """Return whether a name has a system prefix, such as `pg_` or `duckdb_`, and is not a user's table."""
    return any(part.startswith(_SYSTEM_PREFIXES) for part in name[-2:]) and gateway.find_placed(name) is None


def _keys(table: Table) -> list[tuple[str, ...]]:
    """Return the column lists of a table's primary key and of its plain unique keys."""
    return [table.primary_key, *(key.columns for key in table.unique_keys if key.is_plain)]


def _count_values(key: tuple[str, ...], equal: Equalities) -> int:
    """Return how many values of a key the equality conditions allow, or 0 if a key column is unconstrained."""
    return math.prod(len(equal.get(fold(column), ())) for column in key) if key else 0


def _may_block_others(context: Context) -> bool:
    """Return whether another session may be waiting for this one, which must then not wait in the queue."""
    gateway, transaction = context.gateway, context.connections.transactions.current
    if context.transaction.commit_pause is not None or gateway.write_lock.is_held_by_me:
        return True
    if transaction is None:
        return False
    groups = context.nodes.groups
    # This node cannot see the lock waiters in a group.
    is_serializable = transaction.isolation is Isolation.SERIALIZABLE
    if transaction.defines or (groups is not None and (groups.changed or (groups.begun and is_serializable))):
        return True
    return gateway.transactions.locks.is_waited_for(transaction.session)


def _writes_to(shared: Transactions) -> Writes:
    """Return how a database has been written since about its last flush."""
    if not shared.flusher.is_active:
        return Writes.NONE
    has_single_rows = any(store.memtable.has_point_writes for store in list(shared.stores.values()))
    return Writes.SINGLE_ROWS if has_single_rows else Writes.BATCHES
