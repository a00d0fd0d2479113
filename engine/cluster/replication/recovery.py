"""A node's shards are recovered from its Raft log after a restart of DuckDB.

Each shard is restored to the last commit that was visible before. The replica then continues from there, so the node
keeps its role and its position in the log.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import partial

from ...consensus.raft.messages import Entry, EntryKind
from ...ddl.dropped_indexes import warn
from ...ddl.recovery import attach_shards
from ...disk.directory import DataDirectory
from ...errors import LogDamagedError, invariant
from ...gateway.gateway import Gateway
from ...transactions.recovery import Commit, replay
from .failures import SALVAGE_HINT, BaseBackupNeededError
from .journal import Journal
from .records import Kind, decode, head_of

_Encoded = tuple[bytes, tuple[bytes, ...]]
"""An encoded record is its last entry and the preceding parts."""


def recover_shards(gateway: Gateway, directory: DataDirectory, journal: Journal) -> None:
    """Attach the shards to the new instance, and replay what their files lack. Raises errors.Error."""
    transactions = gateway.transactions
    entries = journal.driver.entries_after(0)
    attach_shards(gateway, directory)
    for store in transactions.stores.values():
        store.read_applied()
    missing = {
        number: range(store.applied + 1, store.committed + 1) for number, store in transactions.stores.items()
    }
    try:
        dropped = replay(
            commits_in(entries, missing), transactions.stores, gateway.instance, transactions.memory
        )
    except LogDamagedError as error:
        raise BaseBackupNeededError(error.message, hint=SALVAGE_HINT) from error
    for index in dropped:
        warn(index)
    invariant(
        all(store.applied >= store.committed for store in transactions.stores.values()),
        "the Raft log has every commit that the shard files lack",
    )


def commits_in(entries: Iterable[Entry], wanted: Mapping[int, range]) -> Iterator[Commit]:
    """Yield the commits in these log entries whose indexes are `wanted` for their shard."""
    earlier: dict[str, list[_Encoded]] = {}
    parts: list[bytes] = []
    for entry in entries:
        if entry.kind is EntryKind.EMPTY:  # A new term ends what the previous primary had begun.
            earlier.clear()
            parts.clear()
        if entry.kind is not EntryKind.COMMAND:
            continue
        kind, transaction = head_of(entry.data)
        if kind is Kind.PART:
            parts.append(entry.data)
            continue
        encoded, parts = (entry.data, tuple(parts)), []
        if kind is Kind.OPERATIONS:
            earlier.setdefault(transaction, []).append(encoded)
        elif kind in (Kind.COMMIT, Kind.ABORT):
            records = earlier.pop(transaction, [])
            if kind is Kind.COMMIT and any(entry.index in indexes for indexes in wanted.values()):
                for number, last in (decode(*encoded).operations or {}).items():
                    if entry.index in wanted.get(number, ()):
                        yield Commit(number, entry.index, partial(_bodies, records, number), last)


def _bodies(records: Iterable[_Encoded], number: int) -> Iterator[bytes]:
    """Yield one shard's encoded operations from each of a transaction's earlier records that has any."""
    return (body for record in records if (body := (decode(*record).operations or {}).get(number)))
