"""A subscription's source provides its replication slots, table copies and change stream.

Nothing on the source is modified except slots. All functions raise errors.Error.
"""

from __future__ import annotations

import time
import uuid
from collections.abc import Iterator, Sequence

from ...catalog.subscriptions import SourceTable
from ...errors import NotSupportedError, OperationalError
from ...lazy import dataclass
from ...types import quote_identifier, quote_string
from .connection import Connection, SourceError
from .pgoutput import lsn_text, parse_lsn

_OLDEST_VERSION, _WITH_BLOCK_RANGES, _WITH_FAILOVER = 130000, 140000, 170000
_COALESCE_S = 0.01
"""Waking for each transaction of a busy source would cost more than decoding it."""
_RELEASE_S = 5.0
"""The source may take this long to notice that the connection which used a slot is closed."""

_SLOT = """
    SELECT (extract(epoch FROM now()) * 1e6)::int8, lsn, confirmed_flush_lsn, (lsn - restart_lsn)::int8,
        wal_status = 'lost', plugin = 'pgoutput' AND database = current_database(), to_jsonb(s) ->> 'two_phase',
        active, pg_is_in_recovery(), (pg_control_system()).system_identifier, pg_postmaster_start_time()
    FROM (SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END)
        AS wal(lsn)
        LEFT JOIN pg_replication_slots s ON slot_name = {slot}
"""


@dataclass(frozen=True, slots=True)
class SlotState:
    """This is a sample of the source's clock, its WAL position and one slot.

    `confirmed_lsn` is None if this database has no such `pgoutput` slot. `is_lost` means that the slot's WAL was
    removed.
    """

    time_us: int
    wal_lsn: int
    confirmed_lsn: int | None
    retained_bytes: int | None
    is_lost: bool
    is_two_phase: bool
    is_active: bool
    is_in_recovery: bool
    system_id: str
    started_at: str


def check_can_publish(connection: Connection, *, has_failover: bool) -> None:
    """Raise errors.Error unless the server has logical WAL and is PostgreSQL 13 or later (17 for failover)."""
    if connection.server_version < _OLDEST_VERSION:
        raise NotSupportedError("the publisher must run PostgreSQL 13 or later")
    if has_failover and connection.server_version < _WITH_FAILOVER:
        raise NotSupportedError("failover = true requires PostgreSQL 17 or later on the publisher")
    if connection.query("SHOW wal_level") != [["logical"]]:
        raise OperationalError(
            "the publisher does not have wal_level = logical",
            sqlstate="55000",
            hint="Run ALTER SYSTEM SET wal_level = logical there, and restart it.",
        )


# Slots


def slot_state(connection: Connection, slot: str) -> SlotState:
    """Query PostgreSQL for its clock and WAL position, and a replication slot's confirmed LSN and status."""
    (
        (
            time_us,
            lsn,
            confirmed,
            retained,
            is_lost,
            is_ours,
            is_two_phase,
            is_active,
            is_in_recovery,
            *system,
        ),
    ) = connection.query(_SLOT.format(slot=quote_string(slot)))
    return SlotState(
        int(time_us),
        parse_lsn(lsn),
        parse_lsn(confirmed or "0/0") if is_ours == "t" else None,
        None if retained is None else max(0, int(retained)),
        is_lost == "t",
        is_two_phase == "true",
        is_active == "t",
        is_in_recovery == "t",
        *system,
    )


def create_slot(connection: Connection, slot: str, *, has_failover: bool) -> None:
    """Create a logical replication slot on PostgreSQL, which waits for the transactions that are open there."""
    options = ", failover => true" if has_failover else ""
    connection.query(f"SELECT pg_create_logical_replication_slot({quote_string(slot)}, 'pgoutput'{options})")


def copy_slot(connection: Connection, slot: str) -> str:
    """Create a temporary copy of a replication slot, and return its name."""
    name = f"duckraft_copy_{uuid.uuid4().hex}"
    connection.query(f"SELECT pg_copy_logical_replication_slot({quote_string(slot)}, '{name}', true)")
    return name


def wait_for_slot_release(connection: Connection, slot: str) -> SlotState:
    """Wait up to 5 s for a slot to become inactive, as after closing its connection, and return its state."""
    deadline_s = time.monotonic() + _RELEASE_S
    while (state := slot_state(connection, slot)).is_active and time.monotonic() < deadline_s:
        connection.query("SELECT pg_sleep(0.02)")
    return state


def is_running(connection: Connection, transaction_id: int) -> bool:
    """Return whether other sessions cannot see a transaction yet. It is streamed as soon as its commit is on disk."""
    return bool(connection.query(f"SELECT 1 FROM pg_locks WHERE transactionid = '{transaction_id}' LIMIT 1"))


def drop_slot(connection: Connection, slot: str) -> bool:
    """Drop a slot, and return whether it existed."""
    if exists := wait_for_slot_release(connection, slot).confirmed_lsn is not None:
        connection.query(f"SELECT pg_drop_replication_slot({quote_string(slot)})")
    return exists


# On a replication connection


def begin_snapshot(connection: Connection) -> int:
    """Begin a transaction that sees exactly the commits before an LSN, and return that LSN."""
    slot = f"duckraft_copy_{uuid.uuid4().hex}"
    connection.query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")
    ((_, lsn, *_),) = connection.query(
        f"CREATE_REPLICATION_SLOT {slot} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT"
    )
    connection.query(f"DROP_REPLICATION_SLOT {slot}")
    return parse_lsn(lsn)


def estimated_rows(connection: Connection, tables: Sequence[SourceTable]) -> int:
    """Estimate the tables' total row count from the source's statistics, ignoring row filters."""
    ((count,),) = connection.query(
        "SELECT coalesce(sum(greatest(reltuples, pg_stat_get_live_tuples(oid))), 0)::int8 FROM pg_class"
        f" WHERE oid = ANY(ARRAY{[oid for table in tables for oid in table.leaves]}::oid[])"
    )
    return int(count)


def lock(connection: Connection, table: SourceTable) -> list[int]:
    """Share-lock a PostgreSQL table, and return the size of each of its partitions in heap blocks.

    The lock prevents a rewrite, which would hide its rows from the snapshot.
    """
    rows = connection.query(
        f"SET LOCAL lock_timeout = '2s'; SELECT FROM {_relation(table)} LIMIT 0;"
        f"SELECT pg_relation_size(oid) / current_setting('block_size')::int FROM unnest(ARRAY{table.leaves}::oid[]) oid"
    )
    return [int(blocks or 0) for (blocks,) in rows]


def block_ranges(
    connection: Connection, sizes: Sequence[int], start: int, step_blocks: int
) -> Iterator[range]:
    """Yield ranges of heap block numbers for a stepwise copy, each about `step_blocks` over all partitions."""
    while remaining := sum(size > start for size in sizes):
        # Before version 14, each range would scan the whole table.
        width = (
            max(step_blocks // remaining, 1)
            if connection.server_version >= _WITH_BLOCK_RANGES
            else max(sizes)
        )
        yield range(start, start := min(start + width, max(sizes)))


def copy_rows(connection: Connection, table: SourceTable, blocks: range | None) -> Iterator[list[bytes]]:
    """Return a table's published rows, from some blocks or all, as lines of COPY's text format."""
    columns = ", ".join(quote_identifier(column.name) for column in table.columns)
    condition = f"({table.row_filter or 'true'})"
    if blocks is not None:
        condition += f" AND ctid >= '({blocks.start},0)' AND ctid < '({blocks.stop},0)'"
    return connection.copy_out(f"COPY (SELECT {columns} FROM {_relation(table)} WHERE {condition}) TO STDOUT")


def stream(connection: Connection, slot: str, publications: Sequence[str], lsn: int) -> Iterator[list[bytes]]:
    """Start logical replication from a slot at an LSN, and yield lists of raw messages, empty when idle.

    Raises SourceError if the publisher ends the stream.
    """
    names = quote_string(",".join(map(quote_identifier, publications)))
    wait_for_slot_release(connection, slot)
    for messages in connection.copy_out(
        f"START_REPLICATION SLOT {quote_identifier(slot)} LOGICAL {lsn_text(lsn)}"
        f" (proto_version '1', publication_names {names})"
    ):
        yield messages
        if not messages:
            time.sleep(_COALESCE_S)
    raise SourceError("the publisher has ended the replication stream", sqlstate="08006")


def _relation(table: SourceTable) -> str:
    """Return a published table's quoted name for a FROM clause, with ONLY unless it is partitioned."""
    only = "" if table.is_partitioned else "ONLY "
    return f"{only}{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
