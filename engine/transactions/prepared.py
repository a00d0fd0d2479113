"""Stores prepared transactions, from PREPARE TRANSACTION until their commit or rollback.

They are stored as rows. The *head* is on the lowest shard that the transaction has written, its *home*, or on the
reference shard if it has written none.

    duckraft.prepared    transaction VARCHAR    its id
                         part INTEGER           0 for the head (`_encode`); from 1 its operations, in order;
                                                NULL for padding
                         shard INTEGER          where the operations run
                         body BLOB              operations, as in `storage/operations.py`

One commit inserts these rows, and another deletes them and applies the operations. A prepared transaction therefore is
part of every checkpoint and copy, and cannot end twice or partly. Its locks ensure that its operations find the same
rows as when they first ran. The two commits log the operations in one of two ways:

- By reference (head version 2), for large transactions. Their operations are already in the WAL, and both commits log
  only a directive (`storage/operations.py`). Each shard stores its own, when it has to (`storage/pinned_parts.py`).
- By value (head version 1). The home stores all operations, and both commits log them. This saves a small transaction a
  multi-shard commit, and is all that nodes of earlier releases can replay.

The head and small operations are written as a write set. If the transaction itself has only write sets, it ends without
DuckDB too, and its rows usually cancel out in the memtable.

A prepared transaction holds its locks for as long as it exists, whichever process manages them.
`gateway/connections/prepared_transactions.py` runs the two commits, and `commands/transactions.py` decides who may end
it.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from ..adapter import duck
from ..catalog.capture import PREPARED_TABLE
from ..catalog.model import Catalog
from ..catalog.objects import REFERENCE_SHARD
from ..catalog.stored_keys import table_key
from ..errors import LogDamagedError, OperationalError, ProgrammingError
from ..lazy import dataclass
from ..parser.isolation import Isolation
from ..storage import shard
from ..storage.operations import STORE_PREPARED, MissingPartError, StoredParts, padding
from ..storage.write_set import RowLayout, WriteSet
from ..types import quote_string
from ..wal.value_codec import read_value, write_value
from .batch_locks import rows_of_batch
from .distributed.names import PREFIX, prepared_in, public_name
from .key_locks import foreign_key_lock_entry
from .locks import Mode, Resource, relation
from .transaction import State, Transaction
from .writer import LARGE_BYTES, ShardWriter

if TYPE_CHECKING:
    from ..storage.pinned_parts import Bodies
    from ..storage.staged_writes import StagedWrites
    from .lock_manager import Locks

NAME_BYTES_MAX = 199
MAJORITY_MODE = "semi sync (1)"
"""Both commits use this replication mode, because the coordinator of a distributed transaction relies on them."""
_BY_VALUE, _BY_REFERENCE = 1, 2
"""These are the format versions of a head."""
_KEY = (('"transaction"', "VARCHAR"), ('"part"', "INTEGER"))
_FIELDS = (*_KEY, ('"shard"', "INTEGER"), ('"body"', "BLOB"))
_LAYOUT = RowLayout(PREPARED_TABLE, '"duckraft"."prepared"', _FIELDS, _KEY, "false")


@dataclass(frozen=True, slots=True)
class Owner:
    """An `Owner` is the role that prepared a transaction. `identity` distinguishes it from later roles of that name."""

    user: str
    identity: str


@dataclass(frozen=True, slots=True)
class Head:
    """A `Head` is the metadata of a transaction that was prepared at Unix time `at`.

    `modes` is as in `Transaction.modes`, `shards` are the shards that it writes, and `locks` the locks that it holds.
    `parts` counts the rows that store its operations. `known` caches their shards and bodies if they are small and were
    written by this process. If it was logged by reference, `references` replaces both, and describes its rows on each
    shard.
    """

    name: str
    transaction: str
    owner: Owner
    at: float
    isolation: Isolation
    read_only: bool
    modes: tuple[str, ...]
    shards: tuple[int, ...]
    locks: tuple[tuple[Resource, Mode], ...]
    parts: int = 0
    known: tuple[tuple[int, bytes], ...] = ()
    references: tuple[StoredParts, ...] = ()

    @property
    def home(self) -> int:
        """Return the shard with the prepared transaction's metadata: the lowest written, or the reference shard."""
        return min(self.shards, default=REFERENCE_SHARD)

    @property
    def stored_on(self) -> tuple[int, ...]:
        """Return the shards whose table `duckraft.prepared` has this transaction's metadata or operations."""
        return self.shards if self.references else (self.home,)

    @property
    def changes(self) -> list[tuple[Hashable, Hashable | None]]:
        """Return (resource, key or None) for each non-advisory exclusive lock and each foreign key reference."""
        return [
            found for resource, mode in self.locks if (found := foreign_key_lock_entry(resource, mode))
        ] + [
            (resource[0], resource[1])
            if isinstance(resource[0], tuple)
            else (rows_of_batch(resource) or resource, None)
            for resource, mode in self.locks
            if _is_write_lock(resource, mode)
        ]


@dataclass(slots=True, eq=False)
class Prepared:
    """A `Prepared` is the in-memory state of a prepared transaction. `head` is None while it is being prepared.

    `is_ending` is set while a session commits it or rolls it back. `is_lost` means that its state is unknown until the
    next `load`: another node may have changed the locked data, or an attempt to end it may have succeeded. `write_sets`
    has all its writes by shard, if it was prepared here and DuckDB has seen none of them. `session` prepared it, and is
    empty if that was before this process took over the locks.
    """

    name: str
    transaction: Transaction
    head: Head | None = None
    is_ending: bool = False
    is_lost: bool = False
    write_sets: Mapping[int, WriteSet] | None = None
    session: str = ""


class PreparedTransactions:
    """This thread-safe registry has the prepared transactions whose locks this process manages.

    In a cluster, the primary manages them. `active` has the database's transactions by ID, and `flush` flushes all
    memtables to DuckDB.
    """

    def __init__(
        self,
        locks: Locks,
        active: dict[str, Transaction],
        staged: StagedWrites,
        flush: Callable[[], None],
        catalog: Callable[[], Catalog | None],
    ) -> None:
        self._catalog = catalog
        self._flush = flush
        self._locks = locks
        self._staged = staged
        self._active = active
        self._by_name: dict[str, Prepared] = {}
        self._guard = threading.Lock()
        """This lock is held while the ownership of a prepared transaction's locks changes."""
        self._tables: set[int] = set()
        """These shards are known to have the table `duckraft.prepared`."""
        self._create_lock = threading.Lock()
        self.may_log_by_reference: Callable[[], bool] = lambda: True
        """This returns whether every node can replay transactions that are logged by reference."""

    # Preparing

    def reserve(self, name: str, transaction: Transaction) -> Prepared:
        """Reserve a name for a transaction being prepared. Raises ProgrammingError if it is in use or too long."""
        public = public_name(name)
        if len(public.encode()) > NAME_BYTES_MAX and not (public == name and prepared_in(name)):
            raise ProgrammingError(
                f'transaction identifier "{public}" is too long',
                sqlstate="22023",
                hint=f"The maximum length is {NAME_BYTES_MAX} bytes.",
            )
        with self._guard:
            if public in map(public_name, self._by_name):
                raise ProgrammingError(
                    f'transaction identifier "{public}" is already in use',
                    sqlstate="42710",
                    hint="Use SHOW TRANSACTIONS to list prepared transactions.",
                )
            found = self._by_name[name] = Prepared(name, transaction, session=transaction.session)
            return found

    def detach(self, prepared: Prepared, owner: Owner) -> Head:
        """Detach a transaction and its locks from its session for PREPARE, and return the metadata to store.

        Raises NotSupportedError if the session itself holds one of these locks.
        """
        transaction = prepared.transaction
        transaction.session = _session(prepared.name)
        self._locks.hand_over(transaction.id, transaction.session)
        return Head(
            prepared.name,
            transaction.id,
            owner,
            time.time(),
            transaction.isolation,
            transaction.read_only,
            tuple(sorted(transaction.modes)),
            tuple(transaction.changed_shards),
            tuple(self._locks.held(transaction.id).items()),
        )

    def has_tables(self, numbers: Collection[int]) -> bool:
        """Return whether all these shards are known to have the table `duckraft.prepared`."""
        return self._tables.issuperset(numbers)

    @contextmanager
    def ensuring_tables(self, numbers: Collection[int]) -> Iterator[Collection[int]]:
        """Wrap a write to `duckraft.prepared` on these shards. Yield the shards where it must be created first."""
        if self.has_tables(numbers):
            yield ()
            return
        with self._create_lock:  # DuckDB lets only one of several concurrent transactions create the table.
            yield set(numbers) - self._tables
            self._tables.update(numbers)

    def keep(self, prepared: Prepared, head: Head) -> None:
        """Mark a transaction as prepared in memory and attach its metadata, if it is still registered."""
        with self._guard:
            if self._by_name.get(prepared.name) is prepared:
                _mark_prepared(prepared, head)

    def give_up(self, prepared: Prepared) -> None:
        """Release a transaction whose PREPARE seems to have failed, unless `load` has since found it prepared."""
        with self._guard:
            if prepared.head is None:
                if self._by_name.get(prepared.name) is prepared:
                    del self._by_name[prepared.name]
                self._release(prepared.transaction)

    @property
    def names(self) -> Sequence[str]:
        """Return the names of all prepared transactions that are not yet known to have ended."""
        with self._guard:
            return [name for name, prepared in self._by_name.items() if prepared.head is not None]

    @property
    def unresolved(self) -> Sequence[str]:
        """Return the names of the prepared transactions, and of distributed parts still being prepared.

        Such a part may have committed its PREPARE already, and can then be decided without another commit here.
        """
        with self._guard:
            return [
                name for name, txn in self._by_name.items() if txn.head is not None or name.startswith(PREFIX)
            ]

    def orphans(self, sessions: Collection[str]) -> Sequence[str]:
        """Return the names of the prepared transactions whose session is not among the open `sessions`."""
        with self._guard:
            return [name for name, txn in self._by_name.items() if txn.head and txn.session not in sessions]

    # Ending

    @contextmanager
    def ending(self, name: str, may_end: Callable[[Owner], bool]) -> Iterator[tuple[Prepared, Head]]:
        """Claim a prepared transaction in order to end it. Raises errors.Error if it is missing, busy or forbidden."""
        with self._guard:
            found = self._by_name.get(name)
            if found is None or found.head is None:
                raise ProgrammingError(
                    f'prepared transaction with identifier "{name}" does not exist',
                    sqlstate="42704",
                    hint="It may already have been committed or rolled back.",
                )
            if found.is_lost:
                raise _unresolved_error(name)
            if found.is_ending:
                raise OperationalError(
                    f'prepared transaction with identifier "{name}" is busy',
                    sqlstate="55006",
                    hint="Another session is committing it or rolling it back.",
                    retryable=True,
                )
            self.check_owner(name, may_end)
            found.is_ending = True
            head = found.head
        try:
            yield found, head
        finally:
            found.is_ending = False

    def check_owner(self, name: str, may_end: Callable[[Owner], bool]) -> None:
        """Raise errors.Error unless the prepared transaction still exists and `may_end` accepts its owner."""
        found = self._by_name.get(name)
        if found is None or found.head is None:
            raise _unresolved_error(public_name(name))
        if not may_end(found.head.owner):
            raise ProgrammingError(
                "permission denied to finish prepared transaction",
                sqlstate="42501",
                hint="Must be superuser or the user that prepared the transaction.",
            )

    def check(self, prepared: Prepared) -> None:
        """Raise OperationalError if the transaction's locks have moved to another node, or were reloaded here."""
        with self._guard:
            if self._by_name.get(prepared.name) is not prepared:
                raise _unresolved_error(prepared.name)

    def end(self, prepared: Prepared) -> None:
        """Forget a prepared transaction that was committed or rolled back, and release its locks."""
        with self._guard:
            if self._by_name.get(prepared.name) is prepared:
                del self._by_name[prepared.name]
                self._release(prepared.transaction)

    # Taking over

    def stored(self, instance: duck.Connection) -> Sequence[Head]:
        """Flush the memtables, and read all prepared transactions' metadata, oldest first. Raises errors.Error."""
        self._flush()
        return _read_stored(instance)[1]

    def load(self, instance: duck.Connection) -> None:
        """Load the stored prepared transactions and reacquire their locks, before any write is accepted.

        Raises LockTimeoutError if another transaction holds one of the locks. Retry after that transaction has ended.
        """
        self._flush()
        self._tables, heads = _read_stored(instance)
        with self._guard:
            self._forget()
            try:
                for head in heads:
                    self._load(_with_folded_locks(head, self._catalog()))
                for head in heads:
                    self._locks.restore_batches(head.transaction)
            except BaseException:
                self._forget()
                raise

    def _load(self, head: Head) -> None:
        """Register a stored prepared transaction, and reacquire its locks without waiting."""
        known = self._by_name.get(head.name)
        if known is None or known.transaction.id != head.transaction:
            transaction = Transaction(head.transaction, _session(head.name), head.isolation, head.read_only)
            transaction.modes, transaction.started_at = set(head.modes), head.at
            known = self._by_name[head.name] = Prepared(head.name, transaction)
            self._active[transaction.id] = transaction
            self._locks.enlist(transaction.id, transaction.session)
        known.write_sets = None
        _mark_prepared(
            known, head
        )  # If it was already known, its session is about to learn that it is prepared.
        for resource, mode in (*head.locks, *_missing_table_locks(head)):
            self._locks.acquire(head.transaction, resource, mode, wait="nowait")

    def forget(self) -> None:
        """Drop all in-memory state, because another node now manages the locks and may change the locked data."""
        with self._guard:
            self._forget()

    def _forget(self) -> None:
        """Drop all prepared transactions from memory with their locks, and mark those being prepared as lost."""
        self._staged.discard()
        for prepared in list(self._by_name.values()):
            if prepared.head is None:
                prepared.is_lost = True
            else:
                del self._by_name[prepared.name]
                self._release(prepared.transaction)

    def _release(self, transaction: Transaction) -> None:
        """End a transaction in memory: discard its staged writes, unregister it and release its locks."""
        # Discard the staged writes first, or they would conflict with the next holder of the locks.
        self._staged.discard(transaction.id)
        transaction.state = State.ENDED
        self._active.pop(transaction.id, None)
        self._locks.release_all(transaction.id)


def _is_write_lock(resource: Resource, mode: Mode) -> bool:
    """Return whether a lock stands for writes. Those of single rows count for their whole shard key value."""
    if not isinstance(parent := resource[0], tuple):
        return mode is Mode.EXCLUSIVE and parent != "advisory"
    return isinstance(parent[0], str) and mode not in (Mode.INTENTION_SHARED, Mode.SHARED)


def _with_folded_locks(head: Head, catalog: Catalog | None) -> Head:
    """Respell the tables in the locks of an earlier release, which lowercased all letters of their names."""

    def folded(resource: Any) -> Resource:
        if isinstance(resource[0], tuple):
            return folded(resource[0]), *resource[1:]
        if catalog is None or resource[0] not in ("relation", "rows", "batch", "keys", "unique"):
            return tuple(resource)
        return resource[0], *table_key(catalog, resource[1], resource[2]), *resource[3:]

    return replace(head, locks=tuple((folded(resource), mode) for resource, mode in head.locks))


def _missing_table_locks(head: Head) -> set[tuple[Resource, Mode]]:
    """Return the table locks to add for a transaction that an earlier release prepared without them."""
    if any(resource[0] == "relation" for resource, _ in head.locks):
        return set()
    tables = (resource for resource, _ in head.locks if resource[0] in ("rows", "keys", "unique"))
    return {(relation((str(resource[1]), str(resource[2]))), Mode.INTENTION_EXCLUSIVE) for resource in tables}


def _session(name: str) -> str:
    """Return the pseudo-session that owns the locks of a prepared transaction."""
    return f"prepared {name}"


def _mark_prepared(prepared: Prepared, head: Head) -> None:
    """Set a transaction's in-memory state to PREPARED, and attach its stored metadata."""
    prepared.head = head
    transaction = prepared.transaction
    transaction.statement = f"PREPARE TRANSACTION {quote_string(public_name(head.name))}"
    transaction.prepared_shards = head.shards
    transaction.state = State.PREPARED


def create_table(target: ShardWriter) -> None:
    """Create the table of prepared transactions on a shard. Raises errors.Error."""
    target.execute(
        f"CREATE TABLE IF NOT EXISTS {_table(target.number)}"
        " (transaction VARCHAR, part INTEGER, shard INTEGER, body BLOB)"
    )


def write_by_reference(
    head: Head, writers: Sequence[ShardWriter], targets: Mapping[int, ShardWriter]
) -> Head:
    """Log a prepared transaction's operations as pointers to their WAL records, and return its new metadata.

    `writers` are the transaction's own. `targets` write the rows, by shard, and commit under the same name in the WAL.
    Raises errors.Error.
    """
    references = []
    for writer in writers:
        target = targets[writer.number]
        parts = StoredParts(_table(writer.number), head.transaction, writer.number, writer.log_all())
        target.record(parts.directive(STORE_PREPARED))
        target.on_applied = partial(target.store.pinned.add, parts, writer.bodies)
        references.append(parts._replace(summary=tuple(writer.summary.values())))
    return replace(head, references=tuple(references))


def write_by_value(head: Head, writers: Sequence[ShardWriter], home: ShardWriter) -> Head:
    """Insert a large transaction's operations into `duckraft.prepared`, and return its updated metadata.

    `writers` are the transaction's own, and `home` writes to the shard that stores them. Raises errors.Error.
    """
    parts, table = 0, _table(head.home)
    for writer in writers:
        for body in writer.bodies():
            parts += 1
            row = [head.transaction, parts, writer.number, body]
            home.execute(f"INSERT INTO {table} VALUES (?, ?, ?, ?)", row)
            if len(body) >= LARGE_BYTES:
                empty = padding(table, head.transaction)
                home.execute(empty.sql, empty.parameters)
                home.log_pending()
    return replace(head, parts=parts)


def with_operations(head: Head, writers: Sequence[ShardWriter]) -> Head:
    """Return a copy of a small prepared transaction's metadata that embeds its encoded operations."""
    known = tuple((writer.number, body) for writer in writers for body in writer.bodies())
    return replace(head, parts=len(known), known=known)


def head_rows(head: Head) -> WriteSet:
    """Return the inserts into `duckraft.prepared` for a transaction's metadata and embedded operations."""
    writes = WriteSet()
    for part, (number, body) in enumerate([(head.home, _encode(head)), *head.known]):
        writes.put(_LAYOUT, (head.transaction, part), (head.transaction, part, number, body), None)
    return writes


def ending_rows(head: Head, write_sets: Mapping[int, WriteSet]) -> dict[int, WriteSet]:
    """Return, by shard, the writes that delete a prepared transaction's record and apply `write_sets`.

    `write_sets` stay intact for a retry.
    """
    found = {number: WriteSet() for number in (head.home, *write_sets)}
    for number, writes in write_sets.items():
        found[number].extend(writes)
        found[number].captured += writes.captured
    for part in range(head.parts + 1):
        found[head.home].put(_LAYOUT, (head.transaction, part), None, None)
    return found


def operations(
    head: Head,
    writers: Mapping[int, ShardWriter],
    shards: Collection[int],
    pinned: Mapping[int, Bodies | None],
) -> Iterator[tuple[int, bytes]]:
    """Yield a transaction's (shard, encoded operations) pairs for `shards`, in order. Raises errors.Error.

    `pinned` has the result of `PinnedParts.ending` for each shard.
    """
    try:
        if head.references:
            for parts in (reference for reference in head.references if reference.shard in shards):
                if (bodies := pinned[parts.shard]) is not None:
                    yield from ((parts.shard, body) for body in bodies())
                else:
                    yield from parts.read(writers[parts.shard].connection)
        else:
            parts = StoredParts(_table(head.home), head.transaction, head.home, head.parts)
            found = head.known or parts.read(writers[head.home].connection)
            yield from (part for part in found if part[0] in shards)
    except MissingPartError as error:
        raise _unresolved_error(head.name) from error


def erase(head: Head, writers: Mapping[int, ShardWriter]) -> None:
    """Delete a prepared transaction's rows from `duckraft.prepared`. Raises errors.Error."""
    for number in head.stored_on:
        writer = writers[number]
        deleted = writer.execute(f"DELETE FROM {_table(number)} WHERE transaction = ?", [head.transaction])
        if duck.guarded(deleted.fetchone) == (0,) and number == head.home:
            raise _unresolved_error(head.name)
        writer.on_applied = partial(writer.store.pinned.remove, head.transaction)


def _unresolved_error(name: str) -> OperationalError:
    """Return the error for a transaction that another node or attempt may have ended. The next primary resolves it."""
    return OperationalError(
        f'the outcome of prepared transaction "{name}" is still being resolved',
        sqlstate="57P03",
        hint="Nothing was changed. Retry the statement.",
        retryable=True,
    )


def _table(number: int) -> str:
    """Return the qualified name of a shard's table of prepared transactions."""
    return f"{shard.alias(number)}.duckraft.prepared"


def _read_stored(instance: duck.Connection) -> tuple[set[int], list[Head]]:
    """Return the shards that have `duckraft.prepared`, and its transactions' metadata, oldest first."""
    with closing(instance.cursor()) as connection:
        databases = duck.rows(
            connection,
            "SELECT database_name FROM system.main.duckdb_tables()"
            " WHERE schema_name = 'duckraft' AND table_name = 'prepared'",
        )
        numbers = {number for (name,) in databases if (number := shard.number_of(name)) is not None}
        bodies = [
            body
            for number in numbers
            for (body,) in duck.rows(connection, f"SELECT body FROM {_table(number)} WHERE part = 0")
        ]
    return numbers, sorted(map(_decode, bodies), key=lambda head: head.at)


def _encode(head: Head) -> bytes:
    """Serialize a prepared transaction's metadata and locks to bytes, starting with the format version."""
    owner = head.owner.user, head.owner.identity
    locks = tuple((resource, int(mode)) for resource, mode in head.locks)
    parts: list[bytes] = []
    write_value(
        parts,
        (
            _BY_REFERENCE if head.references else _BY_VALUE,
            (head.name, head.transaction, owner, head.at, head.isolation.value, head.read_only),
            (head.modes, head.shards, locks, head.parts),
            *map(tuple, head.references),
        ),
    )
    return b"".join(parts)


def _decode(body: bytes) -> Head:
    """Deserialize a prepared transaction's metadata and locks. Raises LogDamagedError."""
    (version, *fields), _ = read_value(body, 0)
    if version not in (_BY_VALUE, _BY_REFERENCE):
        raise LogDamagedError(
            f"prepared transaction has format version {version}, but this version of duckraft supports "
            f"versions up to {_BY_REFERENCE}",
            hint="Open the database with the version of duckraft that prepared it, or a later one.",
        )
    (name, transaction, owner, at, isolation, read_only), (modes, shards, locks, parts), *rest = fields
    held = tuple((resource, Mode(mode)) for resource, mode in locks)
    head = Head(
        name, transaction, Owner(*owner), at, Isolation(isolation), read_only, modes, shards, held, parts
    )
    return replace(head, references=tuple(StoredParts(*fields) for fields in rest))
