"""The coordination store: what every implementation of it promises. The semantics are etcd's.

A store holds a few thousand small values under keys of bytes. Each transaction that changes anything makes a new
*revision*, a number that only grows. What a key was last changed at is its `mod_revision`, so that "change this unless
somebody else has" is a comparison with it. A *lease* is a time to live that keys may share: when nobody keeps it alive,
they are deleted. A *watch* tells every change under a prefix, in order.

Promises, of every store:
- What `get`, `list` and `commit` tell is linearizable: it includes whatever was committed before the call began. With
  `serializable=True` a read may be stale, and is answered without a quorum.
- A change whose call returned is durable, unless the store says that it keeps nothing (`local_store.py`).
- A call ends within about `timeout_s`. It raises StoreUnavailableError if the store cannot be reached or has no quorum;
  with `outcome_known=False` if a change was sent all the same, and `outcome_known=True` only if it was not made and
  never will be.
- A watch tells each change once, all events of one transaction together, without a gap.
- A lease lives for at least its time to live after the last call of `keep_alive` that succeeded *began*. Time in which
  the store has no leader does not count.
- All methods may be called by several threads at once.

Not promised: that revisions are consecutive. Others may share the store.
Leaves to others: what the keys mean (`locks.py`, `configuration.py`, `membership.py`).
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from enum import Enum

from ...errors import LeaseExpiredError, ProgrammingError
from ...lazy import dataclass

TIMEOUT_S = 5.0
"""How long a call may take if it is not said."""

KEY_BYTES_MAX = 1024
OPERATIONS_MAX = 128
"""How many comparisons, and how many operations of one branch, a transaction may have. etcd's default, too."""
TRANSACTION_BYTES_MAX = 1024 * 1024
"""Of all keys and values of a transaction. etcd takes 1.5 MiB by default, with what goes around them."""
TTL_MAX_S = 24 * 3600.0


@dataclass(frozen=True, slots=True)
class KeyValue:
    """A key as the store has it.

    create_revision, mod_revision: when it was created, and last changed. version: how often it was put since it was
    created, 1 the first time. lease: the number of the lease that it ends with; 0: it has none.
    """

    key: bytes
    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    lease: int = 0


@dataclass(frozen=True, slots=True)
class Listing:
    """All keys under a prefix, in their order, as they were at a revision. Watch from `revision + 1` to follow them."""

    revision: int
    entries: tuple[KeyValue, ...]


class Aspect(Enum):
    """What of a key is compared. A key that does not exist has 0 in all of them but VALUE, which fails for it."""

    CREATE_REVISION = "create"
    MOD_REVISION = "mod"
    VERSION = "version"
    VALUE = "value"


class Relation(Enum):
    """How it is compared."""

    EQUAL = "="
    NOT_EQUAL = "!="
    LESS = "<"
    GREATER = ">"


@dataclass(frozen=True, slots=True)
class Compare:
    """A condition on one key. operand: bytes for VALUE, else a number."""

    key: bytes
    aspect: Aspect
    relation: Relation
    operand: int | bytes


@dataclass(frozen=True, slots=True)
class Put:
    """Give a key a value. lease: what it ends with from now on; 0: it ends with none."""

    key: bytes
    value: bytes
    lease: int = 0


@dataclass(frozen=True, slots=True)
class Delete:
    """Delete a key; with `prefix` every key that begins so. It is no error if there is none."""

    key: bytes
    prefix: bool = False


@dataclass(frozen=True, slots=True)
class Get:
    """Read a key; with `prefix` every key that begins so, in order."""

    key: bytes
    prefix: bool = False


Operation = Put | Delete | Get


@dataclass(frozen=True, slots=True)
class Transaction:
    """If all comparisons hold, `then` is done, else `otherwise`; as one step, in order.

    A branch changes a key at most once. Its operations see what those before them did.
    """

    compare: tuple[Compare, ...] = ()
    then: tuple[Operation, ...] = ()
    otherwise: tuple[Operation, ...] = ()


@dataclass(frozen=True, slots=True)
class Response:
    """What one operation found. entries: of a Get. deleted: how many keys a Delete deleted."""

    entries: tuple[KeyValue, ...] = ()
    deleted: int = 0


@dataclass(frozen=True, slots=True)
class Outcome:
    """What a transaction did.

    succeeded: whether all comparisons held. revision: of the store after it; where it changed anything, the revision of
    that change. responses: one for each operation of the branch taken.
    """

    succeeded: bool
    revision: int
    responses: tuple[Response, ...]


@dataclass(frozen=True, slots=True)
class Lease:
    """A time to live that was granted. ttl_s: what the store gave, which may be more than was asked for."""

    id: int
    ttl_s: float


@dataclass(frozen=True, slots=True)
class Event:
    """What happened to one key. entry: as it is now; if it was deleted, with its key and `mod_revision` only."""

    entry: KeyValue
    deleted: bool = False


@dataclass(frozen=True, slots=True)
class Change:
    """All that one transaction, or the end of a lease, did to the keys of a watch."""

    revision: int
    events: tuple[Event, ...]


class Watch(ABC):
    """The changes under a prefix, from a revision on. One thread polls; any may close it."""

    @abstractmethod
    def poll(self, timeout_s: float) -> Change | None:
        """The next change, or None if there was none in this time, or the watch is closed.

        None does not say that nothing changed: a store that cannot be reached tells nothing. Once it can be, the
        changes come. Raises CompactedError if the store has forgotten the changes to come next: list the keys, then
        watch from there.
        """

    @abstractmethod
    def close(self) -> None:
        """End it; a thread that polls comes back. May be called twice."""

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Store(ABC):
    """A coordination store. See the module's docstring for what all methods promise and raise.

    Besides, ProgrammingError (54000) for keys and transactions beyond the limits above.
    """

    @abstractmethod
    def list(self, prefix: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> Listing:
        """All keys that begin with `prefix`; an empty one means all keys."""

    @abstractmethod
    def get(self, key: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> KeyValue | None:
        """A key, or None if it does not exist."""

    @abstractmethod
    def commit(self, transaction: Transaction, *, timeout_s: float = TIMEOUT_S) -> Outcome:
        """Do a transaction. Raises LeaseExpiredError, having done nothing, if it puts a key under one that is over."""

    def put(self, key: bytes, value: bytes, lease: int = 0, *, timeout_s: float = TIMEOUT_S) -> int:
        """Give a key a value, whatever it had; the new revision. Raises LeaseExpiredError like `commit`."""
        return self.commit(Transaction(then=(Put(key, value, lease),)), timeout_s=timeout_s).revision

    @abstractmethod
    def grant(self, ttl_s: float, *, timeout_s: float = TIMEOUT_S) -> Lease:
        """A new lease. ttl_s: more than 0, at most TTL_MAX_S."""

    @abstractmethod
    def keep_alive(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        """Have a lease live for its whole time from now on. Raises LeaseExpiredError."""

    @abstractmethod
    def revoke(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        """End a lease at once and delete its keys, in one revision. It is no error if it is over."""

    @abstractmethod
    def watch(self, prefix: bytes, from_revision: int) -> Watch:
        """The changes of keys that begin with `prefix`, of `from_revision` (at least 1) and later."""

    @abstractmethod
    def close(self) -> None:
        """Let go of what the store holds in this process, close its watches. The data stay. May be called twice."""

    def __enter__(self) -> Store:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def absent(key: bytes) -> Compare:
    """The condition that a key does not exist."""
    return Compare(key, Aspect.CREATE_REVISION, Relation.EQUAL, 0)


def unchanged(entry: KeyValue) -> Compare:
    """The condition that a key is what it was when it was read."""
    return Compare(entry.key, Aspect.MOD_REVISION, Relation.EQUAL, entry.mod_revision)


def prefix_end(prefix: bytes) -> bytes | None:
    """The first key after all that begin with `prefix`; None if there is none such, so all later keys do."""
    stripped = prefix.rstrip(b"\xff")
    return stripped[:-1] + bytes([stripped[-1] + 1]) if stripped else None


def check_key(key: bytes) -> None:
    """Raise ProgrammingError (54000) unless `key` can be one."""
    if not 0 < len(key) <= KEY_BYTES_MAX:
        raise _beyond(f"a key of {len(key)} bytes (allowed: 1 to {KEY_BYTES_MAX})")


def check_ttl(ttl_s: float) -> None:
    """Raise ProgrammingError (54000) unless a lease can live for so long."""
    if not 0 < ttl_s <= TTL_MAX_S:
        raise _beyond(f"a TTL of {ttl_s} s (allowed: more than 0, up to {TTL_MAX_S:.0f} s)")


def check_transaction(transaction: Transaction) -> None:
    """Raise ProgrammingError (54000) for what is beyond the limits, and (42000) for a key that is changed twice."""
    size = 0
    for compare in transaction.compare:
        check_key(compare.key)
        if isinstance(compare.operand, bytes) != (compare.aspect is Aspect.VALUE):
            raise ProgrammingError(f"{compare.aspect.name} cannot be compared with {compare.operand!r}")
        size += len(compare.key) + (len(compare.operand) if isinstance(compare.operand, bytes) else 0)
    for operations in (transaction.then, transaction.otherwise):
        _check_branch(operations)
        size += sum(len(each.key) + (len(each.value) if isinstance(each, Put) else 0) for each in operations)
    if max(len(transaction.compare), len(transaction.then), len(transaction.otherwise)) > OPERATIONS_MAX:
        raise _beyond(f"a transaction with more than {OPERATIONS_MAX} comparisons or operations")
    if size > TRANSACTION_BYTES_MAX:
        raise _beyond(f"a transaction of {size} bytes (maximum: {TRANSACTION_BYTES_MAX})")


def lease_is_over(lease: int) -> LeaseExpiredError:
    """The error for what needs a lease that does not live."""
    return LeaseExpiredError(
        f"coordination store lease {lease} has expired",
        hint="Its owner did not renew it in time. What it protected may now have another owner.",
    )


def _check_branch(operations: Sequence[Operation]) -> None:
    put: set[bytes] = set()
    for operation in operations:
        if not (isinstance(operation, Get | Delete) and operation.prefix):
            check_key(operation.key)
        if isinstance(operation, Put):
            if operation.key in put:
                raise ProgrammingError(f"the key {operation.key!r} is put twice in one transaction")
            put.add(operation.key)
    for operation in operations:
        if isinstance(operation, Delete) and any(
            key.startswith(operation.key) if operation.prefix else key == operation.key for key in put
        ):
            raise ProgrammingError(f"the key {operation.key!r} is put and deleted in one transaction")


def _beyond(what: str) -> ProgrammingError:
    return ProgrammingError(f"the coordination store does not accept {what}", sqlstate="54000")
