"""`duckraft.transactions`, `duckraft.locks`, `duckraft.deadlocks`: what goes on in the database."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from ..coordination.locks import LeasedLock, held_locks
from ..gateway.sessions import Member
from ..transactions.deadlock import Deadlock, Wait
from ..transactions.locks import LockInfo, Mode, Resource
from ..transactions.transaction import State, Transaction
from ..transactions.waiting import key_text, mode_text, resource_text
from ..types import Row
from .table import Shown, SystemTable, time_of

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway


def _lock_rows(gateway: Gateway) -> list[Row]:
    """The locks that are held or waited for, in the order of the queues."""
    leased = {lock.name: lock for lock in held_locks(gateway.coordination)}
    rows = [_lock_row(line, leased) for line in gateway.transactions.locks.snapshot()]
    return rows + [_leased_row(lock) for lock in leased.values()]


def _deadlock_rows(gateway: Gateway) -> list[Row]:
    """The transactions of the last deadlocks, the last deadlock first."""
    deadlocks = reversed(gateway.transactions.locks.deadlocks())
    return [_deadlock_row(deadlock, wait) for deadlock in deadlocks for wait in deadlock.waits]


def _transaction_rows(gateway: Gateway) -> list[Row]:
    """Open transactions, the oldest first, then sessions that only read and have begun none."""
    lines = gateway.transactions.locks.snapshot()
    waits = {line.session: line for line in lines if not line.granted}
    members = {member.name: member for member in gateway.sessions.members()}
    known = sorted(gateway.transactions.active.values(), key=lambda one: one.id)
    rows = [_transaction_row(one, members.get(one.session), waits.get(one.session)) for one in known]
    busy = {one.session for one in known}
    reading = [member for member in members.values() if member.is_running and member.name not in busy]
    return rows + [_session_row(member, waits.get(member.name)) for member in reading]


def _transaction_row(one: Transaction, member: Member | None, wait: LockInfo | None) -> Row:
    statement = member.statement if member is not None else one.statement
    return (
        one.id,
        one.session,
        _state(one, member, wait),
        one.isolation,
        one.read_only,
        time_of(one.started_at),
        one.changed_shards,
        *_wait(wait),
        statement,
    )


def _session_row(member: Member, wait: LockInfo | None) -> Row:
    state = _state(None, member, wait)
    return (None, member.name, state, None, None, time_of(member.since), [], *_wait(wait), member.statement)


def _state(one: Transaction | None, member: Member | None, wait: LockInfo | None) -> str:
    if one is not None and one.state is not State.ACTIVE:
        return one.state
    if wait is not None:
        return "waiting"
    return "active" if member is not None and member.is_running else "idle"


def _wait(line: LockInfo | None) -> tuple[str | None, list[str]]:
    return (None, []) if line is None else (resource_text(line.resource), list(line.blockers))


def _lock_row(line: LockInfo, leased: Mapping[str, LeasedLock]) -> Row:
    """leased: the locks with a time to live, which are in the way of others with their names."""
    kind, *name = line.resource
    held = leased.get(str(name[0])) if kind == "advisory" and isinstance(name[0], str) else None
    return (
        line.owner,
        line.session,
        *_parts(line.resource),
        mode_text(line.mode),
        line.granted and held is None,
        time_of(line.since),
        [*line.blockers, *([] if held is None or not line.granted else [held.owner])],
        None,
    )


def _leased_row(lock: LeasedLock) -> Row:
    resource = _parts(("advisory", lock.name))
    mode = mode_text(Mode.EXCLUSIVE)
    return (lock.owner, lock.owner, *resource, mode, True, time_of(lock.since), [], lock.token)


def _parts(resource: Resource) -> tuple[str, str | None, str | None, int | None, str | None]:
    """What is locked: its kind, the table's schema and name, the shard, the key."""
    match resource:
        case ("rows", str(schema), str(table), int(shard)):
            return "rows", schema, table, shard, None
        case (("rows", str(schema), str(table), int(shard)), key):
            return "key", schema, table, shard, key_text(key)
        case ("keys", str(schema), str(table)):
            return "keys", schema, table, None, None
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
    return (
        time_of(deadlock.at),
        wait.transaction,
        wait.transaction == deadlock.victim,
        resource_text(wait.resource),
        mode_text(wait.mode),
        wait.blocker,
        wait.statement,
    )


TABLES = (
    SystemTable(
        "transactions",
        "The open transactions and running queries: state, what they wait for.",
        (
            Shown(
                "transaction",
                "VARCHAR",
                "its id, greater than those of older ones; `NULL` for a query without one",
            ),
            Shown(
                "session",
                "VARCHAR",
                "its session, or `prepared` and its name; `east: s7` is one in a group of nodes",
            ),
            Shown(
                "state",
                "VARCHAR",
                "`active`, `waiting` for a lock, `idle`, `failed`, `committing`, `prepared`, `in doubt`",
            ),
            Shown("isolation", "VARCHAR", "its isolation level"),
            Shown("read_only", "BOOLEAN", "whether it may only read"),
            Shown("begun_at", "TIMESTAMPTZ", "when it began"),
            Shown("shards", "INTEGER[]", "the database's shards that it has changed"),
            Shown("waits_for", "VARCHAR", "the lock that it waits for"),
            Shown("blocked_by", "VARCHAR[]", "who holds it"),
            Shown("statement", "VARCHAR", "that runs, or ran last"),
        ),
        _transaction_rows,
        in_groups=True,
    ),
    SystemTable(
        "locks",
        "The locks that are held or waited for, and who blocks whom.",
        (
            Shown("owner", "VARCHAR", "the transaction, or the session where a lock outlives transactions"),
            Shown("session", "VARCHAR", "its session; `east: s7` is one in a group of nodes"),
            Shown(
                "kind",
                "VARCHAR",
                "`catalog`, `definitions` (not committed), `rows` (of a shard), `key`, `keys` (values to which foreign"
                " keys refer), `unique` (values of a unique key), `advisory`",
            ),
            Shown("table_schema", "VARCHAR", "the table that is locked"),
            Shown("table_name", "VARCHAR", "the table that is locked"),
            Shown("shard", "INTEGER", "the database's shard"),
            Shown("key", "VARCHAR", "the shard key, or the name of a resource"),
            Shown("mode", "VARCHAR", "`EXCLUSIVE`, `SHARED`, or an intention to lock parts that way"),
            Shown("granted", "BOOLEAN", "whether it is held"),
            Shown("since", "TIMESTAMPTZ", "when it was granted, or asked for"),
            Shown("blocked_by", "VARCHAR[]", "who holds it up"),
            Shown("token", "BIGINT", "of a lock with a time to live, which belongs to no session"),
        ),
        _lock_rows,
        in_groups=True,
    ),
    SystemTable(
        "deadlocks",
        "The last 64 deadlocks: which transactions were in the cycle, which one was rolled back.",
        (
            Shown("happened_at", "TIMESTAMPTZ", "when it was resolved"),
            Shown("transaction", "VARCHAR", "one of the cycle"),
            Shown("victim", "BOOLEAN", "whether it was rolled back"),
            Shown("waited_for", "VARCHAR", "the lock that it waited for, and its mode"),
            Shown("mode", "VARCHAR", "the lock that it waited for, and its mode"),
            Shown("blocked_by", "VARCHAR", "who held that lock"),
            Shown("statement", "VARCHAR", "what it was running"),
        ),
        _deadlock_rows,
    ),
)
