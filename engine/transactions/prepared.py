"""Transactions that were prepared by name, between PREPARE TRANSACTION and the statement that ends them.

They are stored as rows. The *head* is on the lowest shard that the transaction has written, its *home*, or on the
reference shard if it has written none.

    duckraft.prepared    transaction VARCHAR    its id
                         part INTEGER           0 for the head (`_encode`); from 1 its operations, in order;
                                                NULL for padding
                         shard INTEGER          where the operations run
                         body BLOB              operations, as in `storage/operations.py`

One commit inserts these rows, and another deletes them and applies the operations. A prepared transaction therefore
is part of every checkpoint and copy, and cannot end twice or partly. Its locks ensure that its operations
find the same rows as when they first ran. The two commits log the operations in one of two ways:

- By reference (head version 2), for large transactions. Their operations are already in the WAL, and both commits log
  only a directive (`storage/operations.py`). Each shard stores its own, when it has to (`pinned_parts.py`).
- By value (head version 1). The home stores all operations, and both commits log them. This saves a small transaction
  a multi-shard commit, and is all that nodes of earlier releases can replay.

The head and small operations are written as a write set. If the transaction itself has only write sets, it ends without
DuckDB too, and its rows usually cancel out in the memtable.

Promises: a prepared transaction has its locks for as long as it is there, whoever keeps them. Safe for threads.
Leaves to others: the two commits (`gateway/connections/preparing.py`), who may end one (`commands/transactions.py`).
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ..catalog.capture import PREPARED_TABLE
from ..catalog.model import REFERENCE_SHARD
from ..errors import LogDamagedError, OperationalError, ProgrammingError
from ..lazy import dataclass
from ..parser.isolation import Isolation
from ..storage import duck, shard
from ..storage.operations import STORE_PREPARED, MissingPartError, StoredParts, padding
from ..storage.value_codec import read_value, write_value
from ..types import quote_string
from .batch_locks import rows_of_batch
from .distributed.names import PREFIX, prepared_in, public_name
from .key_locks import referred
from .locks import Mode, Resource, relation
from .transaction import State, Transaction
from .write_set import RowLayout, WriteSet
from .writer import LARGE_BYTES, ShardWriter

if TYPE_CHECKING:
    from .pinned_parts import Bodies
    from .staged_writes import StagedWrites
    from .waiting import Locks

NAME_BYTES_MAX = 199
ON_MOST_NODES = "semi sync (1)"
"""The mode of replication of both commits: whoever coordinates several databases relies on them."""
_BY_VALUE, _BY_REFERENCE = 1, 2
"""The versions of a head."""
_KEY = (('"transaction"', "VARCHAR"), ('"part"', "INTEGER"))
_FIELDS = (*_KEY, ('"shard"', "INTEGER"), ('"body"', "BLOB"))
_LAYOUT = RowLayout(PREPARED_TABLE, '"duckraft"."prepared"', _FIELDS, _KEY, "false")


@dataclass(frozen=True, slots=True)
class Owner:
    """Who has prepared a transaction: the role, and its identity, which no later one of the name has."""

    user: str
    identity: str


@dataclass(frozen=True, slots=True)
class Head:
    """What a prepared transaction is. at: when it was prepared, in seconds since 1970. modes: as `Transaction.modes`.

    shards: those that it changes. locks: what it holds. parts: how many rows say what it does. known: their shards and
    bodies, if they are little and were written here. references: instead of both, its rows on each shard, if it was
    logged by reference.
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
        """The shard that has its head."""
        return min(self.shards, default=REFERENCE_SHARD)

    @property
    def stored_on(self) -> tuple[int, ...]:
        """The shards that have its rows."""
        return self.shards if self.references else (self.home,)

    @property
    def changes(self) -> list[tuple[Hashable, Hashable | None]]:
        """What it holds exclusively, and what its rows refer to, as `Transaction.locked`."""
        return [found for resource, mode in self.locks if (found := referred(resource, mode))] + [
            (resource[0], resource[1])
            if isinstance(resource[0], tuple)
            else (rows_of_batch(resource) or resource, None)
            for resource, mode in self.locks
            if mode is Mode.EXCLUSIVE and resource[0] != "advisory"
        ]


@dataclass(slots=True, eq=False)
class Prepared:
    """One of them, or one that is being prepared: that has no head yet.

    is_ending: whether somebody ends it now. is_lost: whether another node may have changed what it has locked, or an
    attempt to end it may have succeeded: until the next `load` nobody knows here. write_sets: by shard, all that its
    commit writes, if it was prepared here and DuckDB has seen none of it. session: that has prepared it; empty if that
    was before this process had the locks.
    """

    name: str
    transaction: Transaction
    head: Head | None = None
    is_ending: bool = False
    is_lost: bool = False
    write_sets: Mapping[int, WriteSet] | None = None
    session: str = ""


class PreparedTransactions:
    """Those of a database, as far as this process keeps their locks: in a cluster, the primary does.

    active: the transactions of the database, by id. flush: brings all memtables into DuckDB.
    """

    def __init__(
        self, locks: Locks, active: dict[str, Transaction], staged: StagedWrites, flush: Callable[[], None]
    ) -> None:
        self._flush = flush
        self._locks = locks
        self._staged = staged
        self._active = active
        self._known: dict[str, Prepared] = {}
        self._guard = threading.Lock()
        """Held while it is settled who has the locks of one."""
        self._tables: set[int] = set()
        """The shards that are known to have the table."""
        self._making = threading.Lock()
        self.may_log_once: Callable[[], bool] = lambda: True
        """Whether every node can replay transactions that are logged by reference."""

    # Preparing

    def reserve(self, name: str, transaction: Transaction) -> Prepared:
        """Keep a name for a transaction that is being prepared. Raises ProgrammingError for one that is in use."""
        public = public_name(name)
        if len(public.encode()) > NAME_BYTES_MAX and not (public == name and prepared_in(name)):
            raise ProgrammingError(
                f'transaction identifier "{public}" is too long',
                sqlstate="22023",
                hint=f"The maximum length is {NAME_BYTES_MAX} bytes.",
            )
        with self._guard:
            if public in map(public_name, self._known):
                raise ProgrammingError(
                    f'transaction identifier "{public}" is already in use',
                    sqlstate="42710",
                    hint="Use SHOW TRANSACTIONS to list prepared transactions.",
                )
            found = self._known[name] = Prepared(name, transaction, session=transaction.session)
            return found

    def detach(self, prepared: Prepared, owner: Owner) -> Head:
        """Let a transaction that has done all it will do keep its locks without its session; what it is.

        Raises NotSupportedError if the session has one of these locks itself.
        """
        one = prepared.transaction
        one.session = _session(prepared.name)
        self._locks.hand_over(one.id, one.session)
        return Head(
            prepared.name,
            one.id,
            owner,
            time.time(),
            one.isolation,
            one.read_only,
            tuple(sorted(one.modes)),
            tuple(one.changed_shards),
            tuple(self._locks.held(one.id).items()),
        )

    def has_tables(self, numbers: Collection[int]) -> bool:
        """Return whether these shards have the table of prepared transactions."""
        return self._tables.issuperset(numbers)

    @contextmanager
    def tables_on(self, numbers: Collection[int]) -> Iterator[Collection[int]]:
        """While a transaction writes to the tables of these shards; those on which it must first create one."""
        if self.has_tables(numbers):
            yield ()
            return
        with self._making:  # Of several transactions DuckDB lets one make it.
            yield set(numbers) - self._tables
            self._tables.update(numbers)

    def keep(self, prepared: Prepared, head: Head) -> None:
        """It is prepared."""
        with self._guard:
            if self._known.get(prepared.name) is prepared:
                _settle(prepared, head)

    def give_up(self, prepared: Prepared) -> None:
        """It was not prepared, as far as its session knows; whoever has loaded it since knows better."""
        with self._guard:
            if prepared.head is None:
                if self._known.get(prepared.name) is prepared:
                    del self._known[prepared.name]
                self._let_go(prepared.transaction)

    @property
    def names(self) -> Sequence[str]:
        """Of all that are prepared, and not yet known to be over."""
        with self._guard:
            return [name for name, one in self._known.items() if one.head is not None]

    @property
    def unresolved(self) -> Sequence[str]:
        """These are `names` and the parts of distributed transactions that are being prepared.

        Such a part may have committed its PREPARE already, and can then be decided without another commit here.
        """
        with self._guard:
            return [
                name for name, one in self._known.items() if one.head is not None or name.startswith(PREFIX)
            ]

    def orphans(self, sessions: Collection[str]) -> Sequence[str]:
        """The `names` of those whose session is not among these open ones."""
        with self._guard:
            return [name for name, one in self._known.items() if one.head and one.session not in sessions]

    # Ending

    @contextmanager
    def ending(self, name: str, may_end: Callable[[Owner], bool]) -> Iterator[tuple[Prepared, Head]]:
        """While somebody ends the transaction of a name. Raises errors.Error if there is none, or he may not."""
        with self._guard:
            found = self._known.get(name)
            if found is None or found.head is None:
                raise ProgrammingError(
                    f'prepared transaction with identifier "{name}" does not exist',
                    sqlstate="42704",
                    hint="It may already have been committed or rolled back.",
                )
            if found.is_lost:
                raise _is_changing(name)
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
        """Raise errors.Error unless a transaction that was just found may be ended."""
        found = self._known.get(name)
        if found is None or found.head is None:
            raise _is_changing(public_name(name))
        if not may_end(found.head.owner):
            raise ProgrammingError(
                "permission denied to finish prepared transaction",
                sqlstate="42501",
                hint="Must be superuser or the user that prepared the transaction.",
            )

    def check(self, prepared: Prepared) -> None:
        """Raise OperationalError if another node has its locks by now, or this one anew."""
        with self._guard:
            if self._known.get(prepared.name) is not prepared:
                raise _is_changing(prepared.name)

    def end(self, prepared: Prepared) -> None:
        """It is over: its rows are gone, and others may have its locks."""
        with self._guard:
            if self._known.get(prepared.name) is prepared:
                del self._known[prepared.name]
                self._let_go(prepared.transaction)

    # Taking over

    def stored(self, instance: duck.Connection) -> Sequence[Head]:
        """Those that the shards have, the oldest first. Raises errors.Error."""
        self._flush()
        return _stored(instance)[1]

    def load(self, instance: duck.Connection) -> None:
        """Take over those that the shards have, with their locks, before anybody changes anything.

        Raises LockTimeoutError if another transaction has one of the locks: that must end first. Call it again then.
        """
        self._flush()
        self._tables, heads = _stored(instance)
        with self._guard:
            self._forget()
            try:
                for head in heads:
                    self._load(head)
                for head in heads:
                    self._locks.restore_batches(head.transaction)
            except BaseException:
                self._forget()
                raise

    def _load(self, head: Head) -> None:
        known = self._known.get(head.name)
        if known is None or known.transaction.id != head.transaction:
            one = Transaction(head.transaction, _session(head.name), head.isolation, head.read_only)
            one.modes, one.started_at = set(head.modes), head.at
            known = self._known[head.name] = Prepared(head.name, one)
            self._active[one.id] = one
            self._locks.enlist(one.id, one.session)
        known.write_sets = None
        _settle(known, head)  # Else a session is about to learn that it is prepared.
        for resource, mode in (*head.locks, *_missing_table_locks(head)):
            self._locks.acquire(head.transaction, resource, mode, wait="nowait")

    def forget(self) -> None:
        """Another node has their locks from now on, and may change what was locked here."""
        with self._guard:
            self._forget()

    def _forget(self) -> None:
        self._staged.discard()
        for prepared in list(self._known.values()):
            if prepared.head is None:
                prepared.is_lost = True
            else:
                del self._known[prepared.name]
                self._let_go(prepared.transaction)

    def _let_go(self, transaction: Transaction) -> None:
        self._staged.discard(transaction.id)  # First: it would conflict with the next holder of the locks.
        transaction.state = State.ENDED
        self._active.pop(transaction.id, None)
        self._locks.release_all(transaction.id)


def _missing_table_locks(head: Head) -> set[tuple[Resource, Mode]]:
    """Return the table locks for a transaction of an earlier release, which has only the catalog lock."""
    if any(resource[0] == "relation" for resource, _ in head.locks):
        return set()
    tables = (one for one, _ in head.locks if one[0] in ("rows", "keys", "unique"))
    return {(relation((str(one[1]), str(one[2]))), Mode.INTENTION_EXCLUSIVE) for one in tables}


def _session(name: str) -> str:
    """What stands for the session of a prepared transaction, which has none."""
    return f"prepared {name}"


def _settle(prepared: Prepared, head: Head) -> None:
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
    """Log where the operations of a transaction are; its new head. Raises errors.Error.

    writers: its own. targets: write the rows, by shard, and commit under the same name in the WAL as `writers`.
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
    """Write and log the operations of a large transaction; its new head. Raises errors.Error.

    writers: its own. home: writes on its home.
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
    """The head of a small transaction, which includes its operations. writers: its own."""
    known = tuple((writer.number, body) for writer in writers for body in writer.bodies())
    return replace(head, parts=len(known), known=known)


def head_rows(head: Head) -> WriteSet:
    """What stores a head on its home, with the operations that it includes."""
    writes = WriteSet()
    for part, (number, body) in enumerate([(head.home, _encode(head)), *head.known]):
        writes.put(_LAYOUT, (head.transaction, part), None, (head.transaction, part, number, body), None)
    return writes


def ending_rows(head: Head, write_sets: Mapping[int, WriteSet]) -> dict[int, WriteSet]:
    """By shard: what deletes `head_rows`, and makes these writes. They stay as they are, for another attempt."""
    found = {number: WriteSet() for number in (head.home, *write_sets)}
    for number, writes in write_sets.items():
        found[number].extend(writes)
        found[number].captured += writes.captured
    for part in range(head.parts + 1):
        found[head.home].put(_LAYOUT, (head.transaction, part), None, None, None)
    return found


def operations(
    head: Head,
    writers: Mapping[int, ShardWriter],
    shards: Collection[int],
    pinned: Mapping[int, Bodies | None],
) -> Iterator[tuple[int, bytes]]:
    """What a transaction does on some shards, as (shard, encoded operations), in order. Raises errors.Error.

    pinned: by shard, what `PinnedParts.ending` has given.
    """
    try:
        if head.references:
            for parts in (one for one in head.references if one.shard in shards):
                if (bodies := pinned[parts.shard]) is not None:
                    yield from ((parts.shard, body) for body in bodies())
                else:
                    yield from parts.read(writers[parts.shard].connection)
        else:
            parts = StoredParts(_table(head.home), head.transaction, head.home, head.parts)
            found = head.known or parts.read(writers[head.home].connection)
            yield from (one for one in found if one[0] in shards)
    except MissingPartError as error:
        raise _is_changing(head.name) from error


def erase(head: Head, writers: Mapping[int, ShardWriter]) -> None:
    """Delete the rows of a transaction. Raises errors.Error."""
    for number in head.stored_on:
        writer = writers[number]
        deleted = writer.execute(f"DELETE FROM {_table(number)} WHERE transaction = ?", [head.transaction])
        if duck.guarded(deleted.fetchone) == (0,) and number == head.home:
            raise _is_changing(head.name)
        writer.on_applied = partial(writer.store.pinned.remove, head.transaction)


def _is_changing(name: str) -> OperationalError:
    """That another node, or an earlier attempt, may have ended a transaction; the next primary will know."""
    return OperationalError(
        f'the outcome of prepared transaction "{name}" is still being resolved',
        sqlstate="57P03",
        hint="Nothing was changed. Retry the statement.",
        retryable=True,
    )


def _table(number: int) -> str:
    return f"{shard.alias(number)}.duckraft.prepared"


def _stored(instance: duck.Connection) -> tuple[set[int], list[Head]]:
    """The shards that have the table, and what is in it."""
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
    """The version of what follows, then the fields of a head, as one value."""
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
    """What `_encode` wrote. Raises LogDamagedError."""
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
    return replace(head, references=tuple(StoredParts(*one) for one in rest))
