"""`find_versions` infers the order of each key's appends, and finds the anomalies that need no dependency cycle.

These include aborted reads (G1a), intermediate reads (G1b), and lists that no order of appends explains. The run time
is linear in the data read. `checker.py` handles dependencies between transactions, and their cycles.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum

from .history import Append, Key, Level, Outcome, Read, Transaction


class Kind(Enum):
    """Each kind of anomaly has its name from Adya or later work, and the weakest isolation level that forbids it."""

    GARBAGE = "garbage read", Level.READ_UNCOMMITTED
    DUPLICATE = "duplicate value", Level.READ_UNCOMMITTED
    G0 = "G0", Level.READ_UNCOMMITTED
    G1A = "G1a", Level.READ_COMMITTED
    G1B = "G1b", Level.READ_COMMITTED
    G1C = "G1c", Level.READ_COMMITTED
    INCOMPATIBLE = "incompatible order", Level.READ_COMMITTED
    INTERNAL = "internal inconsistency", Level.READ_COMMITTED
    STALE = "stale read", Level.READ_COMMITTED
    LOST_UPDATE = "lost update", Level.REPEATABLE_READ
    G_SINGLE = "G-single", Level.REPEATABLE_READ
    G_NONADJACENT = "G-nonadjacent", Level.REPEATABLE_READ
    G2_ITEM = "G2-item", Level.SERIALIZABLE

    def __init__(self, label: str, level: Level) -> None:
        self.label = label
        self.level = level


@dataclass(frozen=True, slots=True)
class Anomaly:
    """An anomaly lists the numbers of the `transactions` involved, and explains in `text` what was observed.

    `real_time` means that it is an anomaly only because of when the transactions began and ended.
    """

    kind: Kind
    transactions: tuple[int, ...]
    text: str
    real_time: bool = False

    def __str__(self) -> str:
        suffix = " in real time" if self.real_time else ""
        return f"{self.kind.label}{suffix} (excluded by {self.kind.level} and above)\n{self.text}"


@dataclass(frozen=True, slots=True)
class SeenRead:
    """The transaction with index `reader` saw the first `length` values of a key, before it appended to it itself."""

    reader: int
    length: int


@dataclass(frozen=True, slots=True)
class KeyVersions:
    """This is the version history of one key. Transactions are indexes into the history.

    `order` has the values that were read, in append order. `writers` has each value's transaction, or None if no
    committed one appended it. `unseen` lists the committed transactions with a value that was never read, which all
    follow `order`.
    """

    order: tuple[int, ...]
    writers: tuple[int | None, ...]
    unseen: tuple[int, ...]
    reads: tuple[SeenRead, ...]


@dataclass(frozen=True, slots=True)
class Versions:
    """This holds all keys' versions. `committed` includes transactions of unknown outcome whose values were read."""

    committed: tuple[int, ...]
    keys: Mapping[Key, KeyVersions]
    anomalies: tuple[Anomaly, ...]


def find_versions(history: Sequence[Transaction]) -> Versions:
    """Return each key's append order, and the anomalies that need no dependency cycle.

    Raises ValueError if a value was appended to a key twice.
    """
    return _Finder(history).find()


def _difference(one: Read, other: Read) -> str:
    """Describe the first position at which two reads differ. The second must not be shorter."""
    pairs = zip(one.values, other.values, strict=False)
    place, (first, second) = next((place, pair) for place, pair in enumerate(pairs) if pair[0] != pair[1])
    return f"the first has {first} behind {place} values, the second {second}"


class _Finder:
    """This class holds the working state of `find_versions`.

    `writer_of` gives the transaction that appended each value of each key, and `final` the last value that each
    transaction appended to each key.
    """

    def __init__(self, history: Sequence[Transaction]) -> None:
        self.history = history
        self.anomalies: list[Anomaly] = []
        self.writer_of: dict[Key, dict[int, int]] = defaultdict(dict)
        self.final: dict[tuple[int, Key], int] = {}
        for index, transaction in enumerate(history):
            for append in transaction.appends():
                if append.value in self.writer_of[append.key]:
                    raise ValueError(f"{append.value} is appended to {append.key} twice")
                self.writer_of[append.key][append.value] = index
                self.final[index, append.key] = append.value

    def find(self) -> Versions:
        """Check all committed reads, and return each key's version order with the anomalies found."""
        committed, longest = self._committed()
        reads: dict[Key, list[SeenRead]] = defaultdict(list)
        suspect = {key: [each] for key, each in longest.items()}
        for index in committed:
            for read, own in self._self_consistent_reads(index):
                reader, known = longest[read.key]
                if read.values != known.values[: len(read.values)]:
                    text = f"{self._name(index)} {read}, {self._name(reader)} {known}\n{_difference(read, known)}"
                    self._add(Kind.INCOMPATIBLE, [index, reader], text)
                    suspect[read.key].append((index, read))
                elif not own:
                    reads[read.key].append(SeenRead(index, len(read.values)))
                    self._check_intermediate_read(index, read)
        for readers in suspect.values():
            self._check_values(readers)
        is_committed = frozenset(committed)
        keys = {
            key: self._versions(
                key, longest[key][1].values if key in longest else (), reads[key], is_committed
            )
            for key in {**self.writer_of, **longest}
        }
        return Versions(committed, keys, tuple(self.anomalies))

    def _committed(self) -> tuple[tuple[int, ...], dict[Key, tuple[int, Read]]]:
        """Return the committed transactions, and for each key their longest read with its reader.

        A transaction of unknown outcome counts as committed if a committed one read its values.
        """
        committed = {index for index, each in enumerate(self.history) if each.outcome is Outcome.OK}
        longest: dict[Key, tuple[int, Read]] = {}
        fresh: Iterable[int] = sorted(committed)
        while fresh:
            surfaced: set[int] = set()
            for index in fresh:
                for read in self.history[index].reads():
                    _, known = longest.setdefault(read.key, (index, read))
                    if len(read.values) > len(known.values):
                        longest[read.key] = index, read
                    if known is read or read.values != known.values[: len(read.values)]:
                        writer_of = self.writer_of[read.key]
                        surfaced.update(writer_of[value] for value in read.values if value in writer_of)
            fresh = sorted(
                index for index in surfaced - committed if self.history[index].outcome is Outcome.UNKNOWN
            )
            committed.update(fresh)
        return tuple(sorted(committed)), longest

    def _self_consistent_reads(self, index: int) -> Iterable[tuple[Read, int]]:
        """Yield each read of a transaction with the number of its own earlier appends to that key.

        A read that contradicts those appends is recorded as an anomaly instead.
        """
        transaction = self.history[index]
        done: dict[Key, list[int]] = defaultdict(list)
        to_do = {(each.key, each.value) for each in transaction.appends()}
        for operation in transaction.operations:
            if isinstance(operation, Append):
                done[operation.key].append(operation.value)
                continue
            own = done[operation.key]
            others = operation.values[: len(operation.values) - len(own)]
            if (*others, *own) != operation.values or any((operation.key, each) in to_do for each in others):
                text = f"{self._name(index)} {operation}, where {own} of its own should be all of its own, and last"
                self._add(Kind.INTERNAL, [index], text)
            else:
                yield operation, len(own)

    def _check_intermediate_read(self, index: int, read: Read) -> None:
        """Record a G1b anomaly if a read ends with a value that is not its writer's last append to that key."""
        writer = self.writer_of[read.key].get(read.values[-1]) if read.values else None
        if writer is not None and writer != index and self.final[writer, read.key] != read.values[-1]:
            self._add(
                Kind.G1B,
                [index, writer],
                f"{self._name(index)} {read}, but {self._name(writer)} appended "
                f"{self.final[writer, read.key]} to {read.key} after {read.values[-1]}",
            )

    def _check_values(self, readers: Sequence[tuple[int, Read]]) -> None:
        """Record an anomaly for each value read that is duplicated, was never appended, or was rolled back."""
        checked: set[int] = set()
        for index, read in readers:
            for position, value in enumerate(read.values):
                if value in checked:
                    continue
                checked.add(value)
                writer = self.writer_of[read.key].get(value)
                if value in read.values[position + 1 :]:
                    self._add(Kind.DUPLICATE, [index], f"{self._name(index)} {read}: {value} is there twice")
                if writer is None:
                    self._add(Kind.GARBAGE, [index], f"{self._name(index)} {read}: nobody appended {value}")
                elif self.history[writer].outcome is Outcome.FAILED:
                    text = f"{self._name(index)} {read}: {self._name(writer)}, which appended {value}, failed"
                    self._add(Kind.G1A, [index, writer], text)

    def _versions(
        self, key: Key, order: tuple[int, ...], reads: Sequence[SeenRead], committed: frozenset[int]
    ) -> KeyVersions:
        writer_of = self.writer_of[key]
        self._check_order(key, order)
        writers = (writer_of.get(value) for value in order)
        seen = frozenset(order)
        unseen = {
            writer: None for value, writer in writer_of.items() if writer in committed and value not in seen
        }
        return KeyVersions(
            order,
            tuple(writer if writer in committed else None for writer in writers),
            tuple(unseen),
            tuple(reads),
        )

    def _check_order(self, key: Key, order: Sequence[int]) -> None:
        """Record an anomaly for each transaction whose appends to a key were read out of order or with gaps."""
        seen: dict[int, list[int]] = defaultdict(list)
        for value in order:
            if (writer := self.writer_of[key].get(value)) is not None:
                seen[writer].append(value)
        for writer, values in seen.items():
            appended = [each.value for each in self.history[writer].appends() if each.key == key]
            if values != appended[: len(values)]:
                text = f"{self._name(writer)} appended {appended} to {key}, of which {values} was read"
                self._add(Kind.INCOMPATIBLE, [writer], text)

    def _name(self, index: int) -> str:
        return f"T{self.history[index].number}"

    def _add(self, kind: Kind, indexes: Iterable[int], text: str) -> None:
        self.anomalies.append(Anomaly(kind, tuple(self.history[index].number for index in indexes), text))
