"""The interface of the coordination store has etcd's semantics.

A store holds a few thousand small values under byte keys. Each transaction that writes anything creates a new, higher
*revision*. A key's `mod_revision` is the revision of its last write, which compare-and-swap tests. A *lease* is a TTL
that keys may share: they are deleted unless it is renewed. A *watch* delivers every change under a prefix, in order.

Every store guarantees the following:
- `get`, `list` and `commit` are linearizable: they see everything committed before the call began. With
  `serializable=True` a read needs no quorum, and may be stale.
- A write is durable once its call returns, except in `local_store.py`.
- A call ends within about `timeout_s`. It raises StoreUnavailableError if the store is unreachable or has no quorum.
  `outcome_known` is False if a write was sent, and True only if it was not applied and never will be.
- A watch delivers each change once and without gaps, with all events of a transaction together.
- A lease lives at least for its TTL after the *start* of the last successful `keep_alive`. Time without a leader does
  not count.
- All methods are thread-safe.

Revisions need not be consecutive, because other applications may share the store. `locks.py`, `configuration.py` and
`membership.py` define what the keys mean.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from enum import Enum

from ...errors import LeaseExpiredError, ProgrammingError
from ...lazy import dataclass

TIMEOUT_S = 5.0
"""This is the default timeout of a call."""

KEY_BYTES_MAX = 1024
OPERATIONS_MAX = 128
"""A transaction may have this many comparisons, and this many operations per branch, as in etcd by default."""
TRANSACTION_BYTES_MAX = 1024 * 1024
"""This limits the keys and values of a transaction. etcd accepts 1.5 MiB by default, including overhead."""
TTL_MAX_S = 24 * 3600.0


@dataclass(frozen=True, slots=True)
class KeyValue:
    """A `KeyValue` is a stored key with its value and metadata.

    The revisions are those of its creation and last write. `version` counts its writes since creation, from 1. `lease`
    is the ID of its lease, or 0.
    """

    key: bytes
    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    lease: int = 0


@dataclass(frozen=True, slots=True)
class Listing:
    """A `Listing` has the sorted keys under a prefix at one revision. Watch from `revision + 1` to follow them."""

    revision: int
    entries: tuple[KeyValue, ...]


class Aspect(Enum):
    """An `Aspect` is the field of a key to compare. For a missing key, VALUE fails and the other fields are 0."""

    CREATE_REVISION = "create"
    MOD_REVISION = "mod"
    VERSION = "version"
    VALUE = "value"


class Relation(Enum):
    """A `Relation` is a comparison operator."""

    EQUAL = "="
    NOT_EQUAL = "!="
    LESS = "<"
    GREATER = ">"


@dataclass(frozen=True, slots=True)
class Compare:
    """A `Compare` is a condition on one key. `operand` is bytes for VALUE, and otherwise a number."""

    key: bytes
    aspect: Aspect
    relation: Relation
    operand: int | bytes


@dataclass(frozen=True, slots=True)
class Put:
    """A `Put` sets a key's value and attaches the key to `lease`, where 0 means no lease."""

    key: bytes
    value: bytes
    lease: int = 0


@dataclass(frozen=True, slots=True)
class Delete:
    """A `Delete` removes a key, or with `prefix` all keys that begin with it. A missing key is not an error."""

    key: bytes
    prefix: bool = False


@dataclass(frozen=True, slots=True)
class Get:
    """A `Get` reads a key, or with `prefix` all keys that begin with it, in order."""

    key: bytes
    prefix: bool = False


Operation = Put | Delete | Get


@dataclass(frozen=True, slots=True)
class Transaction:
    """A `Transaction` atomically runs `then` if all comparisons hold, and `otherwise` if not.

    A branch may write each key at most once. Its operations run in order and see the effects of earlier ones.
    """

    compare: tuple[Compare, ...] = ()
    then: tuple[Operation, ...] = ()
    otherwise: tuple[Operation, ...] = ()


@dataclass(frozen=True, slots=True)
class Response:
    """A `Response` is the result of one operation: the `entries` of a Get, or the `deleted` count of a Delete."""

    entries: tuple[KeyValue, ...] = ()
    deleted: int = 0


@dataclass(frozen=True, slots=True)
class Outcome:
    """An `Outcome` is the result of a transaction.

    `succeeded` says whether all comparisons held. `revision` is the store's revision afterwards, which is the
    transaction's own if it wrote anything. `responses` has one item per operation of the branch taken.
    """

    succeeded: bool
    revision: int
    responses: tuple[Response, ...]


@dataclass(frozen=True, slots=True)
class Lease:
    """A `Lease` is a granted TTL. `ttl_s` may be longer than requested."""

    id: int
    ttl_s: float


@dataclass(frozen=True, slots=True)
class Event:
    """An `Event` has the new state of one key. After a deletion, `entry` has only its key and `mod_revision`."""

    entry: KeyValue
    deleted: bool = False


@dataclass(frozen=True, slots=True)
class Change:
    """A `Change` has all events that one transaction, or the end of a lease, caused on the watched keys."""

    revision: int
    events: tuple[Event, ...]


class Watch(ABC):
    """A `Watch` delivers the changes under a prefix from a given revision. One thread polls; any may close it."""

    @abstractmethod
    def poll(self, timeout_s: float) -> Change | None:
        """Return the next change, or None on timeout or if the watch is closed.

        None does not mean that nothing changed: an unreachable store delivers its changes later. Raises CompactedError
        if the next changes have been compacted; list the keys, then watch from there.
        """

    @abstractmethod
    def close(self) -> None:
        """Close the watch and wake a polling thread. This is idempotent."""

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Store(ABC):
    """`Store` is the base class of coordination stores. The module docstring lists its guarantees and errors.

    Methods also raise ProgrammingError (54000) for keys and transactions that exceed the limits above.
    """

    @abstractmethod
    def list(self, prefix: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> Listing:
        """Return the sorted entries whose keys begin with `prefix`, which may be empty, with the store's revision."""

    @abstractmethod
    def get(self, key: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> KeyValue | None:
        """Return the entry for `key`, or None if it does not exist."""

    @abstractmethod
    def commit(self, transaction: Transaction, *, timeout_s: float = TIMEOUT_S) -> Outcome:
        """Run a compare-and-set transaction atomically, and return its outcome.

        Raises LeaseExpiredError, with no effect, if it attaches a key to an expired lease.
        """

    def put(self, key: bytes, value: bytes, lease: int = 0, *, timeout_s: float = TIMEOUT_S) -> int:
        """Set a key unconditionally and return the new revision. Raises LeaseExpiredError like `commit`."""
        return self.commit(Transaction(then=(Put(key, value, lease),)), timeout_s=timeout_s).revision

    @abstractmethod
    def grant(self, ttl_s: float, *, timeout_s: float = TIMEOUT_S) -> Lease:
        """Create a lease. `ttl_s` must be positive and at most TTL_MAX_S."""

    @abstractmethod
    def keep_alive(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        """Restart the TTL of a lease. Raises LeaseExpiredError."""

    @abstractmethod
    def revoke(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        """End a lease immediately and delete its keys, in one revision. An expired lease is not an error."""

    @abstractmethod
    def watch(self, prefix: bytes, from_revision: int) -> Watch:
        """Watch the keys that begin with `prefix`, starting at `from_revision` (at least 1)."""

    @abstractmethod
    def close(self) -> None:
        """Release the store's local resources and close its watches. The data remains. This is idempotent."""

    def __enter__(self) -> Store:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def absent(key: bytes) -> Compare:
    """Return the condition that a key does not exist."""
    return Compare(key, Aspect.CREATE_REVISION, Relation.EQUAL, 0)


def unchanged(entry: KeyValue) -> Compare:
    """Return the condition that a key has not been written since `entry` was read."""
    return Compare(entry.key, Aspect.MOD_REVISION, Relation.EQUAL, entry.mod_revision)


def prefix_end(prefix: bytes) -> bytes | None:
    """Return the first key after all keys that begin with `prefix`, or None if that range has no end."""
    stripped = prefix.rstrip(b"\xff")
    return stripped[:-1] + bytes([stripped[-1] + 1]) if stripped else None


def check_key(key: bytes) -> None:
    """Raise ProgrammingError (54000) if `key` is empty or too long."""
    if not 0 < len(key) <= KEY_BYTES_MAX:
        raise _limit_error(f"a key of {len(key)} bytes (allowed: 1 to {KEY_BYTES_MAX})")


def check_ttl(ttl_s: float) -> None:
    """Raise ProgrammingError (54000) if `ttl_s` is out of range."""
    if not 0 < ttl_s <= TTL_MAX_S:
        raise _limit_error(f"a TTL of {ttl_s} s (allowed: more than 0, up to {TTL_MAX_S:.0f} s)")


def check_transaction(transaction: Transaction) -> None:
    """Raise ProgrammingError if a transaction exceeds a limit (54000) or writes a key twice (42000)."""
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
        raise _limit_error(f"a transaction with more than {OPERATIONS_MAX} comparisons or operations")
    if size > TRANSACTION_BYTES_MAX:
        raise _limit_error(f"a transaction of {size} bytes (maximum: {TRANSACTION_BYTES_MAX})")


def lease_expired_error(lease: int) -> LeaseExpiredError:
    """Return the error for an operation on an expired lease."""
    return LeaseExpiredError(
        f"coordination store lease {lease} has expired",
        hint="Its owner did not renew it in time. What it protected may now have another owner.",
    )


def _check_branch(operations: Sequence[Operation]) -> None:
    """Raise ProgrammingError if a branch has an invalid key, puts a key twice, or puts and deletes one."""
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


def _limit_error(what: str) -> ProgrammingError:
    """Return the error (54000) for a key, TTL or transaction that exceeds the store's limits."""
    return ProgrammingError(f"the coordination store does not accept {what}", sqlstate="54000")
