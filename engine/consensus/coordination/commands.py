"""Key space commands are serialized for the log, and their results for answering retries.

The format is a JSON array that begins with the kind. Bytes are stored as strings of the code points 0 to 255. Values
round-trip exactly, and every process encodes them to the same bytes.

`keyspace.py` applies the commands, and `store.py` validates requests before they are logged.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

from ...errors import InternalError
from ...lazy import dataclass
from .store import (
    Aspect,
    Compare,
    Delete,
    Get,
    KeyValue,
    Operation,
    Outcome,
    Put,
    Relation,
    Response,
    Transaction,
    lease_expired_error,
)

FORMAT = 1
"""A replica that meets a newer format stops, since it cannot know how other replicas applied the command."""


@dataclass(frozen=True, slots=True)
class Commit:
    """Run a transaction. The result is its `Outcome`, or `Refused`."""

    transaction: Transaction


@dataclass(frozen=True, slots=True)
class Grant:
    """Create a lease. The result is a `Number` with its id."""

    ttl_ms: int


@dataclass(frozen=True, slots=True)
class KeepAlive:
    """Renew a lease for its full TTL. The result is a `Number`, or `Refused`."""

    lease: int


@dataclass(frozen=True, slots=True)
class Revoke:
    """End a lease. The result is the `Number` 1, or 0 if it had already ended."""

    lease: int


@dataclass(frozen=True, slots=True)
class Tick:
    """Advance the lease clock by the time that `keeper` measured (`leases.py`). The result is the new clock in ms."""

    keeper: int
    number: int
    elapsed_ms: int


@dataclass(frozen=True, slots=True)
class OpenSession:
    """Open a session that remembers the results of one client's commands. The result is a `Number` with its id."""


Action = Commit | Grant | KeepAlive | Revoke | Tick | OpenSession


@dataclass(frozen=True, slots=True)
class Retry:
    """A `Retry` identifies a command, so that retrying it is idempotent (`sessions.py`).

    `sequence` numbers the command in its session. The client has the results of all commands below `done_below`.
    """

    session: int
    sequence: int
    done_below: int


@dataclass(frozen=True, slots=True)
class Number:
    """This is the result of an action that returns a single number."""

    value: int


@dataclass(frozen=True, slots=True)
class Refused:
    """This is the result of an action that had no effect because its `lease` or `session` does not exist."""

    lease: int = 0
    session: int = 0


Result = Outcome | Number | Refused


def encode_command(action: Action, retry: Retry | None = None) -> bytes:
    """Serialize a command."""
    guard = None if retry is None else [retry.session, retry.sequence, retry.done_below]
    return dump([FORMAT, guard, _action_fields(action)])


def decode_command(data: bytes) -> tuple[Action, Retry | None]:
    """Parse a logged command into its action and its retry id, if any. Raises InternalError if unreadable."""
    try:
        version, guard, fields = json.loads(data)
        if version != FORMAT:
            raise ValueError(f"format {version}")
        return _decode_action(*fields), None if guard is None else Retry(*guard)
    except (ValueError, TypeError, KeyError) as error:
        raise InternalError(
            f"a command of the coordination store cannot be read: {error}",
            hint="It was written by another version of duckraft. Use that version or a later one.",
        ) from error


def encode_result(result: Result) -> bytes:
    """Serialize a command's result."""
    match result:
        case Outcome(succeeded, revision, responses):
            found = [[[entry_fields(entry) for entry in each.entries], each.deleted] for each in responses]
            return dump(["outcome", succeeded, revision, found])
        case Number(value):
            return dump(["number", value])
        case Refused(lease, session):
            return dump(["refused", lease, session])


def decode_result(data: bytes) -> Result:
    """Parse the serialized result of a command into an `Outcome`, a `Number` or `Refused`."""
    match json.loads(data):
        case ["outcome", succeeded, revision, found]:
            responses = tuple(
                Response(tuple(map(decode_entry, entries)), deleted) for entries, deleted in found
            )
            return Outcome(succeeded, revision, responses)
        case ["number", value]:
            return Number(value)
        case ["refused", lease, session]:
            return Refused(lease, session)
        case other:
            raise InternalError(f"a result of the coordination store cannot be read: {other}")


def expect_result[ResultT: Outcome | Number](result: Result, kind: type[ResultT]) -> ResultT:
    """Return `result`, which must have the type `kind`. Raises LeaseExpiredError if the lease was missing."""
    if isinstance(result, Refused) and result.lease:
        raise lease_expired_error(result.lease)
    if not isinstance(result, kind):
        raise InternalError(f"expected a command result of type {kind.__name__}, got {result}")
    return result


def dump(value: object) -> bytes:
    """Serialize a value as compact JSON."""
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()


def bytes_to_text(data: bytes) -> str:
    """Convert bytes to a string that JSON can hold."""
    return data.decode("latin-1")


def text_to_bytes(data: str) -> bytes:
    """Convert a JSON string of the code points 0 to 255 back to the bytes that it stands for."""
    return data.encode("latin-1")


def entry_fields(entry: KeyValue) -> list[object]:
    """Return a key-value entry as a list of JSON values."""
    return [
        bytes_to_text(entry.key),
        bytes_to_text(entry.value),
        entry.create_revision,
        entry.mod_revision,
        entry.version,
        entry.lease,
    ]


def decode_entry(fields: Sequence[Any]) -> KeyValue:
    """Rebuild a key-value entry from its list of JSON values."""
    key, value, *numbers = fields
    return KeyValue(text_to_bytes(key), text_to_bytes(value), *numbers)


def _action_fields(action: Action) -> list[object]:
    """Return a store command, such as a commit or lease grant, as a JSON list that begins with its kind."""
    match action:
        case Commit(transaction):
            compare = [_compare_fields(each) for each in transaction.compare]
            branches = ([*map(_operation_fields, each)] for each in (transaction.then, transaction.otherwise))
            return ["commit", compare, *branches]
        case Grant(ttl_ms):
            return ["grant", ttl_ms]
        case KeepAlive(lease):
            return ["keep-alive", lease]
        case Revoke(lease):
            return ["revoke", lease]
        case Tick(keeper, number, elapsed_ms):
            return ["tick", keeper, number, elapsed_ms]
        case OpenSession():
            return ["open-session"]


def _decode_action(kind: str, *fields: Any) -> Action:
    """Rebuild a store command, such as a commit or lease grant, from its kind and its JSON fields."""
    if kind == "commit":
        compare, then, otherwise = fields
        return Commit(
            Transaction(
                tuple(_decode_compare(*each) for each in compare),
                tuple(_decode_operation(*each) for each in then),
                tuple(_decode_operation(*each) for each in otherwise),
            )
        )
    numbers = {"grant": Grant, "keep-alive": KeepAlive, "revoke": Revoke, "tick": Tick}
    return OpenSession() if kind == "open-session" else numbers[kind](*fields)


def _compare_fields(compare: Compare) -> list[object]:
    """Return a transaction's condition as JSON values: key, aspect, relation and operand."""
    operand = compare.operand
    shown = bytes_to_text(operand) if isinstance(operand, bytes) else operand
    return [bytes_to_text(compare.key), compare.aspect.value, compare.relation.value, shown]


def _decode_compare(key: str, aspect: str, relation: str, operand: int | str) -> Compare:
    """Rebuild a transaction's condition from its JSON fields."""
    wanted = text_to_bytes(operand) if isinstance(operand, str) else operand
    return Compare(text_to_bytes(key), Aspect(aspect), Relation(relation), wanted)


def _operation_fields(operation: Operation) -> list[object]:
    """Return a Put, Delete or Get as a list of JSON values that begins with its kind."""
    match operation:
        case Put(key, value, lease):
            return ["put", bytes_to_text(key), bytes_to_text(value), lease]
        case Delete(key, prefix):
            return ["delete", bytes_to_text(key), prefix]
        case Get(key, prefix):
            return ["get", bytes_to_text(key), prefix]


def _decode_operation(kind: str, key: str, *fields: Any) -> Operation:
    """Rebuild a Put, Delete or Get from its JSON fields."""
    if kind == "put":
        value, lease = fields
        return Put(text_to_bytes(key), text_to_bytes(value), lease)
    (prefix,) = fields
    reading_or_deleting: dict[str, type[Get | Delete]] = {"delete": Delete, "get": Get}
    return reading_or_deleting[kind](text_to_bytes(key), prefix)
