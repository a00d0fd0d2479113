"""`duckraft.transactions`, `duckraft.locks` and `duckraft.deadlocks` report transaction activity."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from ...consensus.coordination.locks import LeasedLock, held_locks
from ...gateway.lock_waits import origin_of
from ...gateway.services.sessions import SessionHandle
from ...transactions.deadlock import Deadlock, Wait
from ...transactions.lock_manager import key_text, mode_text, resource_text
from ...transactions.locks import LockInfo, Mode, Resource
from ...transactions.transaction import State, Transaction
from ...types import Row
from .cluster_wide import rows_on_primary
from .table import SystemColumn, SystemTable, time_of

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


def _lock_rows(gateway: Gateway) -> list[Row]:
    """Return the rows of `duckraft.locks`: held and awaited locks in queue order, then those with a TTL."""
    leased = {lock.name: lock for lock in held_locks(gateway.coordination)}
    rows = [_lock_row(lock_info, leased) for lock_info in gateway.transactions.locks.snapshot()]
    return rows + [_leased_row(lock) for lock in leased.values()]


def _primary_lock_rows(gateway: Gateway) -> list[Row]:
    """Return a replica's rows for the primary's locks, except those with a TTL, which every node lists itself."""
    found: list[Row] = []
    for node, locks in rows_on_primary(gateway, "locks").items():
        sessions = rows_on_primary(gateway, "sessions").get(node, ()) if locks else ()
        applications = {session: application for session, _, _, _, application, *_ in sessions}
        found += [
            (owner, origin_of(node, session, applications.get(session) or ""), *details, token)
            for owner, session, *details, token in (row[: len(_LOCK_COLUMNS)] for row in locks)
            if token is None
        ]
    return found


def _deadlock_rows(gateway: Gateway) -> list[Row]:
    """Return the transactions of recent deadlocks, newest first."""
    deadlocks = reversed(gateway.transactions.locks.deadlocks())
    return [_deadlock_row(deadlock, wait) for deadlock in deadlocks for wait in deadlock.waits]


def _transaction_rows(gateway: Gateway) -> list[Row]:
    """Return the open transactions, oldest first, followed by sessions that are reading without one."""
    locks = gateway.transactions.locks.snapshot()
    waits = {lock_info.session: lock_info for lock_info in locks if not lock_info.granted}
    members = {member.name: member for member in gateway.sessions.members()}
    known = sorted(gateway.transactions.active.values(), key=lambda transaction: transaction.id)
    rows = [
        _transaction_row(transaction, members.get(transaction.session), waits.get(transaction.session))
        for transaction in known
    ]
    busy = {transaction.session for transaction in known}
    reading = [member for member in members.values() if member.is_running and member.name not in busy]
    return rows + [_session_row(member, waits.get(member.name)) for member in reading]


def _transaction_row(transaction: Transaction, member: SessionHandle | None, wait: LockInfo | None) -> Row:
    """Return the `duckraft.transactions` row of an open transaction, with any lock that it awaits."""
    statement = member.statement if member is not None else transaction.statement
    return (
        transaction.id,
        transaction.session,
        _state(transaction, member, wait),
        transaction.isolation,
        transaction.read_only,
        time_of(transaction.started_at),
        transaction.changed_shards,
        *_wait_columns(wait),
        statement,
    )


def _session_row(member: SessionHandle, wait: LockInfo | None) -> Row:
    """Return the `duckraft.transactions` row of a session that runs a query outside a transaction."""
    state = _state(None, member, wait)
    return (
        None,
        member.name,
        state,
        None,
        None,
        time_of(member.since),
        [],
        *_wait_columns(wait),
        member.statement,
    )


def _state(transaction: Transaction | None, member: SessionHandle | None, wait: LockInfo | None) -> str:
    """Return the state to show for a transaction: its own unless ACTIVE, else waiting, active or idle."""
    if transaction is not None and transaction.state is not State.ACTIVE:
        return transaction.state
    if wait is not None:
        return "waiting"
    return "active" if member is not None and member.is_running else "idle"


def _wait_columns(lock_info: LockInfo | None) -> tuple[str | None, list[str]]:
    """Return the text of an awaited lock and its blockers, or (None, []) if there is no wait."""
    return (None, []) if lock_info is None else (resource_text(lock_info.resource), list(lock_info.blockers))


def _lock_row(lock_info: LockInfo, leased: Mapping[str, LeasedLock]) -> Row:
    """Return the `duckraft.locks` row of a held or awaited lock.

    `leased` has the locks with a TTL, which block advisory locks of the same name.
    """
    kind, *name = lock_info.resource
    held = leased.get(str(name[0])) if kind == "advisory" and isinstance(name[0], str) else None
    return (
        lock_info.owner,
        lock_info.session,
        *_resource_columns(lock_info.resource),
        mode_text(lock_info.mode),
        lock_info.granted and held is None,
        time_of(lock_info.since),
        [*lock_info.blockers, *([] if held is None or not lock_info.granted else [held.owner])],
        None,
    )


def _leased_row(lock: LeasedLock) -> Row:
    """Return the `duckraft.locks` row of an advisory lock with a TTL, including its fencing token."""
    resource = _resource_columns(("advisory", lock.name))
    mode = mode_text(Mode.EXCLUSIVE)
    return (lock.owner, lock.owner, *resource, mode, True, time_of(lock.since), [], lock.token)


def _resource_columns(resource: Resource) -> tuple[str, str | None, str | None, int | None, str | None]:
    """Split a locked resource into its kind, table schema, table name, shard and key."""
    match resource:
        case ("rows", str(schema), str(table), int(shard)):
            return "rows", schema, table, shard, None
        case (("rows", str(schema), str(table), int(shard)), key):
            return "key", schema, table, shard, key_text(key)
        case ((("rows", str(schema), str(table), int(shard)), _), (_, value)):
            return "row", schema, table, shard, key_text(value)
        case ("batch", str(schema), str(table), int(shard), _):
            return "batch", schema, table, shard, None
        case ("keys" | "relation" as kind, str(schema), str(table)):
            return str(kind), schema, table, None, None
        case (("keys", str(schema), str(table)), (columns, *value)):
            return "keys", schema, table, None, f"({columns})=({key_text(tuple(value))})"
        case ("unique", str(schema), str(table), name):
            return "unique", schema, table, None, str(name)
        case (("unique", str(schema), str(table), name), value):
            return "unique", schema, table, None, f"{name}=({key_text(value)})"
        case ("advisory", *key):
            return "advisory", None, None, None, ", ".join(map(str, key))
        case (kind, *rest):
            return str(kind), None, None, None, ", ".join(map(str, rest)) or None
        case _:
            return "", None, None, None, None


def _deadlock_row(deadlock: Deadlock, wait: Wait) -> Row:
    """Return the `duckraft.deadlocks` row for one transaction of a deadlock cycle."""
    return (
        time_of(deadlock.at),
        wait.transaction,
        wait.transaction == deadlock.victim,
        resource_text(wait.resource),
        mode_text(wait.mode),
        wait.blocker,
        wait.statement,
    )


_LOCK_COLUMNS = (
    SystemColumn("owner", "VARCHAR", "transaction, or session for session-level locks"),
    SystemColumn(
        "session",
        "VARCHAR",
        "session ID (`east: s7` in a replication group; `n1/s7`, with its node, in a row from the primary)",
    ),
    SystemColumn(
        "kind",
        "VARCHAR",
        "`catalog`, `definitions` (running or uncommitted DDL), `relation` (a table, against DDL), "
        "`rows` (a table's rows on one shard), `key` (a shard key value), `row` (one row), "
        "`batch` (the rows of a batch or load), `keys` (foreign key targets), `unique` (unique key values), `advisory`",
    ),
    SystemColumn("table_schema", "VARCHAR", "locked table"),
    SystemColumn("table_name", "VARCHAR", "locked table"),
    SystemColumn("shard", "INTEGER", "database shard"),
    SystemColumn("key", "VARCHAR", "shard key or resource name"),
    SystemColumn("mode", "VARCHAR", "`EXCLUSIVE`, `SHARED` or an intention mode"),
    SystemColumn("granted", "BOOLEAN", "whether it is held"),
    SystemColumn("since", "TIMESTAMPTZ", "time granted or requested"),
    SystemColumn("blocked_by", "VARCHAR[]", "blocking owners"),
    SystemColumn("token", "BIGINT", "token of a lock with a TTL, which has no session"),
)

TABLES = (
    SystemTable(
        "transactions",
        "Open transactions and running queries.",
        (
            SystemColumn(
                "transaction",
                "VARCHAR",
                "transaction ID, ascending; `NULL` for a query without one",
            ),
            SystemColumn(
                "session",
                "VARCHAR",
                "session ID (`east: s7` in a replication group), or `prepared` and a name",
            ),
            SystemColumn(
                "state",
                "VARCHAR",
                "`active`, `waiting` for a lock, `idle`, `failed`, `committing`, `prepared`, `in doubt`",
            ),
            SystemColumn("isolation", "VARCHAR", "isolation level"),
            SystemColumn("read_only", "BOOLEAN", "whether it is read-only"),
            SystemColumn("begun_at", "TIMESTAMPTZ", "start time"),
            SystemColumn("shards", "INTEGER[]", "database shards written"),
            SystemColumn("waits_for", "VARCHAR", "lock being awaited"),
            SystemColumn("blocked_by", "VARCHAR[]", "lock holders"),
            SystemColumn("statement", "VARCHAR", "current or last statement"),
        ),
        _transaction_rows,
        in_groups=True,
    ),
    SystemTable(
        "locks",
        "Held and awaited locks. A replica also lists those on the primary.",
        _LOCK_COLUMNS,
        _lock_rows,
        remote_rows=_primary_lock_rows,
        is_remote=True,
        in_groups=True,
    ),
    SystemTable(
        "deadlocks",
        "The last 64 deadlocks, one row per transaction in the cycle.",
        (
            SystemColumn("happened_at", "TIMESTAMPTZ", "time resolved"),
            SystemColumn("transaction", "VARCHAR", "transaction ID"),
            SystemColumn("victim", "BOOLEAN", "whether it was rolled back"),
            SystemColumn("waited_for", "VARCHAR", "awaited lock and mode"),
            SystemColumn("mode", "VARCHAR", "awaited lock and mode"),
            SystemColumn("blocked_by", "VARCHAR", "lock holder"),
            SystemColumn("statement", "VARCHAR", "statement it was running"),
        ),
        _deadlock_rows,
    ),
)
