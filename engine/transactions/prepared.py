"""Transactions that were prepared by name, between PREPARE TRANSACTION and the statement that ends them.

They are rows of a shard: of the lowest that the transaction has changed, or of the reference shard if it has changed
none.

    duckraft.prepared    transaction VARCHAR    its id
                         part INTEGER           0 for what it is and locks (`_encode`); from 1 what it does, in order;
                                                NULL in rows that only keep large parts apart (`_keep_apart`)
                         shard INTEGER          where that is done
                         body BLOB              operations, as in `storage/operations.py`

These rows come with one commit and go with another, which also does what they say. So logs, checkpoints, copies and
replicas need know nothing of them, and a transaction cannot be ended twice, or by half. Its locks keep what its
operations find as it was when they ran first.
Promises: a prepared transaction has its locks for as long as it is there, whoever keeps them. Safe for threads.
Leaves to others: the two commits (`gateway/connections/preparing.py`), who may end one (`running/transactions.py`).
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from ..catalog.model import REFERENCE_SHARD
from ..errors import LogDamagedError, OperationalError, ProgrammingError
from ..lazy import dataclass
from ..sql.isolation import Isolation
from ..storage import duck, shard
from ..storage.operations import Operation
from ..storage.value_codec import read_value, write_value
from ..types import quote_string
from .key_locks import referred
from .locks import Mode, Resource
from .transaction import State, Transaction
from .writer import LARGE_BYTES, ShardWriter

if TYPE_CHECKING:
    from .staged_writes import StagedWrites
    from .waiting import Locks

NAME_BYTES_MAX = 199
ON_MOST_NODES = "semi sync (1)"
"""The mode of replication of both commits: whoever coordinates several databases relies on them."""
_VERSION = 1
_VECTOR_ROWS = 2048


@dataclass(frozen=True, slots=True)
class Owner:
    """Who has prepared a transaction: the role, and its identity, which no later one of the name has."""

    user: str
    identity: str


@dataclass(frozen=True, slots=True)
class Head:
    """What a prepared transaction is. at: when it was prepared, in seconds since 1970. modes: as `Transaction.modes`.

    shards: those that it changes. locks: what it holds. parts: how many rows say what it does. known: their shards and
    bodies, if they are little and were written here.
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

    @property
    def home(self) -> int:
        """The shard that has its rows."""
        return min(self.shards, default=REFERENCE_SHARD)

    @property
    def changes(self) -> list[tuple[Hashable, Hashable | None]]:
        """What it holds exclusively, and what its rows refer to, as `Transaction.locked`."""
        return [found for resource, mode in self.locks if (found := referred(resource, mode))] + [
            (resource[0], resource[1]) if isinstance(resource[0], tuple) else (resource, None)
            for resource, mode in self.locks
            if mode is Mode.EXCLUSIVE and resource[0] != "advisory"
        ]


@dataclass(slots=True, eq=False)
class Prepared:
    """One of them, or one that is being prepared: that has no head yet.

    is_ending: whether somebody ends it now. is_lost: whether another node may have changed what it has locked, or an
    attempt to end it may have succeeded: until the next `load` nobody knows here.
    """

    name: str
    transaction: Transaction
    head: Head | None = None
    is_ending: bool = False
    is_lost: bool = False


class PreparedTransactions:
    """Those of a database, as far as this process keeps their locks: in a cluster, the primary does.

    active: the transactions of the database, by id.
    """

    def __init__(self, locks: Locks, active: dict[str, Transaction], staged: StagedWrites) -> None:
        self._locks = locks
        self._staged = staged
        self._active = active
        self._known: dict[str, Prepared] = {}
        self._guard = threading.Lock()
        """Held while it is settled who has the locks of one."""
        self._tables: set[int] = set()
        """The shards that are known to have the table."""
        self._making = threading.Lock()

    # Preparing

    def reserve(self, name: str, transaction: Transaction) -> Prepared:
        """Keep a name for a transaction that is being prepared. Raises ProgrammingError for one that is in use."""
        if len(name.encode()) > NAME_BYTES_MAX:
            raise ProgrammingError(
                f'transaction identifier "{name}" is too long',
                sqlstate="22023",
                hint=f"The maximum length is {NAME_BYTES_MAX} bytes.",
            )
        with self._guard:
            if name in self._known:
                raise ProgrammingError(
                    f'transaction identifier "{name}" is already in use',
                    sqlstate="42710",
                    hint="Use SHOW TRANSACTIONS to list prepared transactions.",
                )
            found = self._known[name] = Prepared(name, transaction)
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

    @contextmanager
    def table_on(self, number: int) -> Iterator[bool]:
        """While a transaction writes into the table of a shard; whether it has to make it first."""
        if number in self._tables:
            yield False
            return
        with self._making:  # Of several transactions DuckDB lets one make it.
            yield number not in self._tables
            self._tables.add(number)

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
            if not may_end(found.head.owner):
                raise ProgrammingError(
                    "permission denied to finish prepared transaction",
                    sqlstate="42501",
                    hint="Must be superuser or the user that prepared the transaction.",
                )
            found.is_ending = True
            head = found.head
        try:
            yield found, head
        finally:
            found.is_ending = False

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

    def load(self, instance: duck.Connection) -> None:
        """Take over those that the shards have, with their locks, before anybody changes anything.

        Raises LockTimeoutError if another transaction has one of the locks: that must end first. Call it again then.
        """
        self._tables, heads = _stored(instance)
        with self._guard:
            self._forget()
            try:
                for head in heads:
                    self._load(head)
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
        _settle(known, head)  # Else a session is about to learn that it is prepared.
        for resource, mode in head.locks:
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


def _session(name: str) -> str:
    """What stands for the session of a prepared transaction, which has none."""
    return f"prepared {name}"


def _settle(prepared: Prepared, head: Head) -> None:
    prepared.head = head
    transaction = prepared.transaction
    transaction.statement = f"PREPARE TRANSACTION {quote_string(head.name)}"
    transaction.prepared_shards = head.shards
    transaction.state = State.PREPARED


def stored(instance: duck.Connection) -> Sequence[Head]:
    """The prepared transactions that the shards have, the oldest first. Raises errors.Error."""
    return _stored(instance)[1]


def write(head: Head, writers: Sequence[ShardWriter], home: ShardWriter, *, makes_table: bool) -> Head:
    """Write the rows of a transaction; its head, which knows now how many they are. Raises errors.Error.

    writers: its own, whose operations are kept. home: writes on its home. makes_table: whether that has no table yet.
    """
    if makes_table:
        home.execute(
            f"CREATE TABLE IF NOT EXISTS {_table(head.home)}"
            " (transaction VARCHAR, part INTEGER, shard INTEGER, body BLOB)"
        )
    parts = 0
    rows: list[tuple[str, int, int, bytes]] = []
    for writer in writers:
        for body in writer.bodies():
            parts += 1
            rows.append((head.transaction, parts, writer.number, body))
            if sum(len(row[-1]) for row in rows) >= LARGE_BYTES:
                _insert(rows, home)
                _keep_apart(head, home)
                home.log_pending()
                rows = []
    known = tuple((number, body) for _, _, number, body in rows) if len(rows) == parts else ()
    head = replace(head, parts=parts, known=known)
    _insert([*rows, (head.transaction, 0, head.home, _encode(head))], home)
    return head


def _insert(rows: Sequence[tuple[str, int, int, bytes]], home: ShardWriter) -> None:
    values = ", ".join(["(?, ?, ?, ?)"] * len(rows))
    _run(home, f"INSERT INTO {_table(home.number)} VALUES {values}", [value for row in rows for value in row])


def _keep_apart(head: Head, home: ShardWriter) -> None:
    """Let the next rows be in another vector than those before.

    From a file DuckDB reads all values of a vector for the sake of one. Side by side, the parts of a large load would
    all be in memory at once, and be read anew for each of them.
    """
    empty = f"SELECT ? FROM system.main.range({_VECTOR_ROWS})"
    _run(home, f"INSERT INTO {_table(home.number)} (transaction) {empty}", [head.transaction])


def operations(head: Head, home: ShardWriter) -> Iterator[tuple[int, bytes]]:
    """What a transaction does, as (shard, encoded operations), in order. home: writes on its home."""
    if head.known:
        yield from head.known
        return
    query = f"SELECT shard, body FROM {_table(head.home)} WHERE transaction = ? AND part = ?"
    for part in range(1, head.parts + 1):
        found = duck.rows(home.connection, query, [head.transaction, part])
        if not found:
            raise _is_changing(head.name)
        yield found[0]


def erase(head: Head, home: ShardWriter) -> None:
    """Take the rows of a transaction away. home: writes on its home. Raises errors.Error."""
    _run(home, f"DELETE FROM {_table(head.home)} WHERE transaction = ?", [head.transaction])
    if duck.guarded(home.connection.fetchone) == (0,):
        raise _is_changing(head.name)


def _is_changing(name: str) -> OperationalError:
    """That another node, or an earlier attempt, may have ended a transaction; the next primary will know."""
    return OperationalError(
        f'the outcome of prepared transaction "{name}" is still being resolved',
        sqlstate="57P03",
        hint="Nothing was changed. Retry the statement.",
        retryable=True,
    )


def _run(home: ShardWriter, sql: str, parameters: list[object]) -> None:
    """As `ShardWriter.execute`, for texts that come again and again: they are parsed once."""
    duck.execute(home.connection, sql, parameters, home.store.parsed(home.connection, sql))
    home.record(Operation(sql, parameters))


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
            _VERSION,
            (head.name, head.transaction, owner, head.at, head.isolation.value, head.read_only),
            (head.modes, head.shards, locks, head.parts),
        ),
    )
    return b"".join(parts)


def _decode(body: bytes) -> Head:
    """What `_encode` wrote. Raises LogDamagedError."""
    (version, *fields), _ = read_value(body, 0)
    if version != _VERSION:
        raise LogDamagedError(
            f"prepared transaction has format version {version}, but this version of duckraft supports "
            f"version {_VERSION}",
            hint="Open the database with the version of duckraft that prepared it, or a later one.",
        )
    (name, transaction, owner, at, isolation, read_only), (modes, shards, locks, parts) = fields
    held = tuple((resource, Mode(mode)) for resource, mode in locks)
    return Head(
        name, transaction, Owner(*owner), at, Isolation(isolation), read_only, modes, shards, held, parts
    )
