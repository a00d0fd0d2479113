"""The calls by which DML and constraints reach the shards of a table, wherever these are.

Every call is a part of the session's open transaction, and raises errors.Error. Tables are those of `Gateway.placed`,
and a shard is an index into a table's placements.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Literal, Protocol, TypeAlias

from ...lazy import dataclass
from ...types import Column, Parameters, Row, quote_identifier
from ..results.result import Result

if TYPE_CHECKING:
    import pyarrow as pa

    from ...catalog.model import Table
    from ...parser.statement import Statement
    from ...storage import duck
    from ...transactions.key_locks import ValueLock
    from ...transactions.locks import Mode
    from ...transactions.waiting import IfTaken
    from ..composed import Composed
    from ..connections.locked_rows import LockedRows

SHARD = '"duckraft shard"'
ROW = '"duckraft row"'
"""The columns that `Participant.numbered` adds: the shard of a row, and a number that no other row there has."""

Mark: TypeAlias = tuple[int, ...]
"""A point in the inserts of a transaction into one shard. The empty mark is the start of the transaction."""

Loader: TypeAlias = Callable[[int, "pa.Schema", Iterator["pa.RecordBatch"]], int]
"""Writes a stream of rows to a shard, and returns how many it has written. Each shard may have its own thread."""

ValueWait: TypeAlias = Literal["wait", "skip", "pass"]
"""`pass` waits like `wait`, but does not keep the lock."""


@dataclass(frozen=True, slots=True)
class Scan:
    """A query of one shard. after: restricts it to the rows that the transaction has inserted since.

    The condition may end in GROUP BY or LIMIT. A shard may apply these, and aggregates, to several parts of itself.
    `after` has no effect on a table with a column named rowid.
    """

    select: str
    condition: str = "true"
    after: Mark | None = None


Scans: TypeAlias = Mapping[int, Scan]
"""By shard. All have the same columns."""


@dataclass(frozen=True, slots=True)
class Write:
    """A deterministic statement that is fed with rows of the coordinator.

    sql: its text without RETURNING, for a shard and the relation that has the rows. returning: that clause, or empty.
    is_whole: all rows of a shard must go into one statement, since later ones would see the effect of earlier ones.
    is_checked_later: the caller of `loader` checks the local keys itself. is_serial: it has all rows, and loads one
    shard after the other, in the order of their locks, if there can be other writers.
    """

    table: Table
    sql: Callable[[int, str], str]
    columns: Sequence[Column]
    parameters: Parameters = None
    returning: str = ""
    is_whole: bool = False
    is_checked_later: bool = False
    is_serial: bool = False

    @property
    def no_rows(self) -> str:
        """An empty relation with the columns."""
        nulls = (f"CAST(NULL AS {one.type}) AS {quote_identifier(one.name)}" for one in self.columns)
        return f"(SELECT {', '.join(nulls)} WHERE false)"


class Participant(Protocol):
    """Used by the thread of one session."""

    # Locks

    def writing(self, targets: Sequence[LockedRows]) -> AbstractContextManager[None]:
        """Around a statement that may write these rows: they are locked before it reads or writes anything."""

    def lock(self, rows: LockedRows, *, shared: bool = False, wait: IfTaken = "wait") -> bool:
        """Lock rows now, until the transaction ends. False if one was skipped."""

    def unlock(self, rows: LockedRows, *, shared: bool = False) -> None:
        """Take back one `lock`, on which nothing depends."""

    def lock_table(self, table: Table, mode: Mode, wait: IfTaken) -> None:
        """LOCK TABLE."""

    def lock_values(
        self, table: Table, shards: Collection[int], lock: ValueLock, wait: ValueWait = "wait"
    ) -> bool:
        """Lock values of a constraint wherever these shards are stored. False if one was skipped."""

    # Writes

    def can_evaluate(self, sql: str) -> bool:
        """Whether the shards know all functions that a text calls."""

    def execute(
        self, table: Table, shards: Sequence[int], sql: str, parameters: Parameters, *, returning: bool
    ) -> Sequence[Result]:
        """Run the user's own DML on each shard, with one value for `now()`. The statement writes nothing else."""

    def write(self, write: Write, shard: int, query: str | None) -> Result:
        """Run a statement on the rows of a query of the session's gateway connection, or for None on no rows."""

    def prepare_load(self, table: Table) -> None:
        """Do what `loader` would need the gateway connection for, before the load's query occupies that."""

    def loader(self, write: Write, chunk_bytes: int) -> AbstractContextManager[Loader]:
        """Around a bulk load, which returns no rows. chunk_bytes: how much each shard may buffer."""

    def placement(self, table: Table) -> str | None:
        """Inside `writing`: the column that a load may add to its rows (`placed_rows.py`); None for local shards."""

    def with_rowid(self, table: Table, shard: int) -> str:
        """For the text of a `Write`: a relation with the rows of the shard, whose `rowid` is their ROW."""

    # Reads

    def numbered(self, table: Table, shards: Sequence[int]) -> str:
        """A query, for `reading`, of the rows of these shards with SHARD, ROW and `rowid` before their columns."""

    def reading(
        self, query: Composed, parameters: Parameters, names: str
    ) -> AbstractContextManager[Composed]:
        """A query of the target and any other tables, as the gateway connection can run it once inside the block.

        It sees one snapshot, with the transaction's own writes. names: a text that mentions the tables that it names.
        """

    def turn(self, table: Table) -> int:
        """Where round robin continues for a table without a shard key, modulo its shards."""

    def written(self, table: Table) -> Sequence[int]:
        """The shards of a table that the transaction may have changed."""

    def marks(self, table: Table, shards: Collection[int]) -> Mapping[int, Mark]:
        """How far the inserts of the transaction have come in each shard."""

    def scan(
        self, table: Table, scans: Scans, parameters: Parameters = None, *, flushes: bool = True
    ) -> list[Row]:
        """The few rows of these queries, over what is committed now and what the transaction has written.

        At REPEATABLE READ they see its snapshot. flushes: False if recently inserted rows may be missed.
        """

    def stream(self, table: Table, shard: int, scan: Scan) -> Iterator[pa.RecordBatch]:
        """As `scan`, for many rows."""

    def gather(
        self, table: Table, scans: Scans, connection: duck.Connection, name: str, *, copies: bool
    ) -> str:
        """As `stream`, as a relation of another connection, where it may create a temporary table of this name.

        copies: whether the relation must keep the rows as they are now.
        """


class Remote(Participant, Protocol):
    """The participant for distributed tables, which also fetches their rows for statements that write elsewhere."""

    def query(self, sql: str, parameters: Parameters) -> Result | None:
        """Run a query on the primaries, inside the transaction; None if it reads no distributed table."""

    def fetching(
        self, statement: Statement, parameters: Parameters, target: Table | None
    ) -> AbstractContextManager[tuple[Statement, Parameters]]:
        """The statement as it runs inside the block, where the gateway connection has the remote rows that it needs."""


def combined(verb: str, results: Iterable[Result]) -> Result:
    """The result of a statement, from those of its parts. verb: the beginning of its tag."""
    columns: Sequence[Column] = ()
    rows: list[Row] = []
    count = 0
    for result in results:
        columns = columns or result.columns
        rows += result.fetchall()
        count += result.rowcount
    return Result(columns, f"{verb} {count}", rows=rows, rowcount=count)
