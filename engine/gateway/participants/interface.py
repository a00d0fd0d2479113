"""DML and constraints reach the shards of a table through calls to a participant, wherever the shards are.

Every call is part of the session's open transaction, and raises errors.Error. Tables are those of `Gateway.placed`, and
a shard is an index into a table's placements.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence, Set
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, Protocol

from ...lazy import dataclass
from ...node_requests import Execute
from ...types import Column, Parameters, Row, quote_identifier
from ...wal.value_codec import read_value, write_value
from ..results.result import Result

if TYPE_CHECKING:
    import pyarrow as pa

    from ...adapter import duck
    from ...adapter.composed_sql import ComposedSql
    from ...catalog.objects import Table
    from ...parser.statement import Statement
    from ...transactions.key_locks import ValueLock
    from ...transactions.lock_manager import WaitPolicy
    from ...transactions.locks import Mode
    from ..connections.locked_rows import Key, LockedRows
    from ..results.query_start import WantsArrow

SHARD = '"duckraft shard"'
ROW = '"duckraft row"'
"""`Participant.numbered` adds these columns: a row's shard, and a row number that is unique in that shard."""

type Mark = tuple[int, ...]
"""A mark is a position in a transaction's inserts into one shard. The empty mark is the transaction's start."""

type Loader = Callable[[int, pa.Schema, Iterator[pa.RecordBatch]], int]
"""A loader writes a stream of rows to a shard, and returns their count. Each shard may have its own thread."""

type ValueWait = Literal["wait", "skip", "pass"]
"""`pass` waits like `wait`, but does not keep the lock."""


@dataclass(frozen=True, slots=True)
class Scan:
    """A `Scan` is a query of one shard. `after` restricts it to the transaction's inserts since that mark.

    The condition may end in GROUP BY or LIMIT. A shard may apply these, and aggregates, to each of its parts
    separately. `after` has no effect on a table with a column named rowid.
    """

    select: str
    condition: str = "true"
    after: Mark | None = None


type Scans = Mapping[int, Scan]
"""This maps shards to scans, all of which have the same columns."""


@dataclass(frozen=True, slots=True)
class Write:
    """A `Write` is a deterministic statement whose input rows come from the coordinator.

    - `sql` returns its text without RETURNING, given a shard and the relation with the input rows.
    - `returning` is the RETURNING clause, or empty.
    - `is_whole` requires one statement for all rows of a shard, since later ones would see the effect of earlier ones.
    - `is_checked_later` means that the caller of `loader` checks the local keys itself.
    - `is_serial` means that this caller has all rows, and loads the shards one by one in lock order if there can be
      concurrent writers.
    - `checked` is as in `Execute`.
    """

    table: Table
    sql: Callable[[int, str], str]
    columns: Sequence[Column]
    parameters: Parameters = None
    returning: str = ""
    is_whole: bool = False
    is_checked_later: bool = False
    is_serial: bool = False
    checked: str = ""

    @property
    def no_rows(self) -> str:
        """Return an SQL subquery that has the names and types of the write's input columns, and no rows."""
        nulls = (f"CAST(NULL AS {column.type}) AS {quote_identifier(column.name)}" for column in self.columns)
        return f"(SELECT {', '.join(nulls)} WHERE false)"


@dataclass(frozen=True, slots=True)
class BatchPart:
    """This is one group's part of a change batch, with the data of a `LockReferenced` request for each foreign key."""

    rows: pa.RecordBatch
    references: Sequence[bytes]


class RowLock(NamedTuple):
    """A `RowLock` names a row by its value of the `key`-th unique key. A new row that has no such value has ()."""

    placement: int
    shard_key: Key
    key: int
    value: tuple[str, ...]


class Participant(Protocol):
    """A `Participant` locks, writes and scans shards for one session, in that session's thread."""

    # Locks

    def writing(self, targets: Sequence[LockedRows]) -> AbstractContextManager[None]:
        """Wrap a statement that may write these rows, and lock them before it reads or writes anything."""

    def lock(self, rows: LockedRows, *, shared: bool = False, wait: WaitPolicy = "wait") -> bool:
        """Lock rows until the transaction ends. Return False if one was skipped."""

    def lock_rows(self, table: Table, keys: Sequence[tuple[str, ...]], rows: Collection[RowLock]) -> None:
        """Lock single rows for writing, whether or not they exist.

        `keys` has the folded columns of the key that identifies rows, and then of the other local keys.
        """

    def unlock(self, rows: LockedRows, *, shared: bool = False) -> None:
        """Release the row locks of one earlier `lock` call before the transaction ends. Nothing may depend on them."""

    def lock_table(self, table: Table, mode: Mode, wait: WaitPolicy) -> None:
        """Lock a whole table, as LOCK TABLE does."""

    def lock_values(
        self, table: Table, shards: Collection[int], lock: ValueLock, wait: ValueWait = "wait"
    ) -> bool:
        """Lock values of a constraint wherever these shards are stored. Return False if one was skipped."""

    # Writes

    def can_evaluate(self, sql: str) -> bool:
        """Return whether the shards have all functions that the SQL calls."""

    def execute(
        self, table: Table, shards: Sequence[int], sql: str, parameters: Parameters, *, returning: bool
    ) -> Sequence[Result]:
        """Run the user's own DML on each shard, with one value for `now()`. The statement writes nothing else."""

    def write(self, write: Write, shard: int, query: str | None) -> Result:
        """Run DML on one shard with a gateway query's rows as its input, or no rows for None, and return its result."""

    def prepare_load(self, table: Table) -> None:
        """Read the settings and other state that a bulk load needs, before its query occupies the connection."""

    def loader(self, write: Write, chunk_bytes: int) -> AbstractContextManager[Loader]:
        """Yield a function that bulk-loads Arrow batches into one shard, and returns their row count.

        It does not support RETURNING. Each shard may buffer `chunk_bytes`.
        """

    def placement(self, table: Table) -> str | None:
        """Return the select item that computes a loaded row's shard inside its group, or None if not distributed.

        Call this inside `writing`.
        """

    def with_rowid(self, table: Table, shard: int) -> str:
        """Return a FROM item for a shard's rows, whose `rowid` lets a write find rows that were read earlier."""

    # Reads

    def numbered(self, table: Table, shards: Sequence[int]) -> str:
        """Return a query for these shards' rows, with their shard, row number and table-wide `rowid` in front.

        It must run through `reading`.
        """

    def reading(
        self, query: ComposedSql, parameters: Parameters, names: str
    ) -> AbstractContextManager[ComposedSql]:
        """Provide a form of a query that the gateway connection can run once inside the block.

        It reads the target and any other tables from one snapshot, with the transaction's own writes. `names` is any
        text that mentions the tables that it references.
        """

    def turn(self, table: Table) -> int:
        """Return the next round-robin position of a table without a shard key, modulo its shard count."""

    def written(self, table: Table) -> Sequence[int]:
        """Return the shards of a table that the transaction may have written."""

    def marks(self, table: Table, shards: Collection[int]) -> Mapping[int, Mark]:
        """Return a rowid position for each shard, by which a later scan finds only the rows inserted after now."""

    def scan(
        self, table: Table, scans: Scans, parameters: Parameters = None, *, flushes: bool = True
    ) -> list[Row]:
        """Return the few rows of these scans, over the latest commits and the transaction's own writes.

        At REPEATABLE READ, they see its snapshot. With `flushes=False`, recently inserted rows may be missed.
        """

    def stream(self, table: Table, shard: int, scan: Scan) -> Iterator[pa.RecordBatch]:
        """Stream the rows of one scan as Arrow, for results that are too large for `scan`."""

    def gather(
        self, table: Table, scans: Scans, connection: duck.Connection, name: str, *, copies: bool
    ) -> str:
        """Return the rows of these scans as a relation on another connection, perhaps in the temporary table `name`.

        With `copies`, the relation must keep the rows as they are now.
        """


class Remote(Participant, Protocol):
    """This participant serves distributed tables, and fetches their rows for statements that write elsewhere."""

    def query(self, sql: str, parameters: Parameters, wants: WantsArrow | None) -> Result | None:
        """Run a query on the primaries, inside the transaction. Return None if it reads no distributed table."""

    def fetching(
        self, statement: Statement, parameters: Parameters, target: Table | None
    ) -> AbstractContextManager[tuple[Statement, Parameters]]:
        """Give the gateway connection the remote rows that a statement needs, and yield the statement to run."""

    def lock_referenced(self, table: Table, references: Mapping[int, bytes]) -> bool | None:
        """Send `LockReferenced` requests to the groups of a table's shards, and return whether all values exist.

        The result is None if a node is too old for them.
        """

    def execute_referencing(
        self, table: Table, shard: int, request: Execute, *, returning: bool
    ) -> Result | None:
        """Run and commit the user's DML in one group. Return None if a referenced value is missing."""

    def draw(self, generated: tuple[str, str], count: int) -> Sequence[str | None]:
        """Return so many durable values of a call of `nextval`, which is given with its column's type, as text."""

    def write_batch(
        self, write: Write, parts: Mapping[int, BatchPart], keys: Set[Hashable] | None
    ) -> int | None:
        """Run a change batch in all groups at once, and return its row count, or None without an effect.

        An autocommit batch is committed. Unless `keys` is None, it may share its commit with batches that have none
        of these.
        """

    def write_returning(self, write: Write, shard: int, rows: pa.RecordBatch) -> Result:
        """Run a write with RETURNING on some rows in a group, which locks them itself."""

    def write_executions(self, write: Write, shard: int, rows: pa.RecordBatch) -> Sequence[int] | None:
        """Run a write as a change batch whose rows are single executions, and return the count of each that has run."""


def combined(verb: str, results: Iterable[Result]) -> Result:
    """Merge the results of a statement's parts by joining their rows and adding their counts. `verb` begins the tag."""
    columns: Sequence[Column] = ()
    rows: list[Row] = []
    count = 0
    for result in results:
        columns = columns or result.columns
        rows += result.fetchall()
        count += result.rowcount
    return Result(columns, f"{verb} {count}", rows=rows, rowcount=count)


def encoded(*values: object) -> bytes:
    """Serialize the values of a request or a response."""
    parts: list[bytes] = []
    write_value(parts, values)
    return b"".join(parts)


def decoded(data: bytes) -> Any:
    """Deserialize the bytes of a participant request or response into its values."""
    return read_value(data, 0)[0]
