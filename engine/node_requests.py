"""These are the requests that a node sends to its session on another node (`Session.submit`).

Clients cannot send them, so the receiver trusts what they say. Each has a text, `sql`, which is shown for it and under
which it passes the pipeline if it has no shorter path. `proxy/node/request_codec.py` puts them on the wire.
"""

from __future__ import annotations

from enum import IntFlag
from typing import ClassVar, NamedTuple

from .lazy import dataclass
from .types import Parameters, quote_string


class Hint(IntFlag):
    """A hint says what the coordinator has already done or found out. The values are a part of the protocol."""

    NONE = 0
    ROWS_LOCKED = 1
    """The transaction holds the locks of all rows that this DML writes."""
    FOR_DDL = 2
    """This LOCK TABLE takes the locks of DDL."""
    PLANNED = 4
    """This query is a fragment, which runs unchanged over all shards. On a snapshot, only fragments will read it."""
    BOUND = 8
    """The text was generated from a bound plan, so it names no macro, view, file or system table."""
    OVER_VIEWS = 16
    """The snapshot's fragments are bound and need no rowid, so it need not wait for a checkpoint."""
    PLAIN_TYPES = 32
    """Arrow takes the types of the result as they are, so it need not be bound twice to check them."""
    PROFILED = 64
    """`LastScans` will follow."""
    MOVED_ROWS = 128
    """This creates a temporary table of a bound plan, in a transaction that only reads and will be rolled back."""
    BROADCAST = 256
    """The moved rows are the smaller input of a join."""
    FROZEN = 512
    """With `FOR_DDL`, only the writers of the tables have to be kept out."""
    OPTIONAL_ROWS = 1024
    """Only a change batch may read the uploaded rows. Otherwise the statement does nothing."""
    EXECUTIONS = 2048
    """Each optional row is one execution. The result has the row count of each that has run, or NULL."""
    TAKES_VALUES = 4096
    """No other group returns rows, and they will only be encoded, so those of a point write need not come as Arrow."""


DECISION = "INSERT INTO group_decisions VALUES (?, ?, now())"
"""This records the outcome of a two-phase commit. With the default for the time, it would take the bulk path."""
MISSING_REFERENCE = "MISSING REFERENCE"
"""A request has this tag if a referenced value is missing or busy. It has then written nothing."""


class Ticket(NamedTuple):
    """A `Ticket` makes a query queue for admission in a group, as a scan of a shape for a role of this weight."""

    role: str
    weight: float
    shape: int


@dataclass(slots=True)
class Execute:
    """Run one statement. With `references`, it is autocommit, and commits only if each `LockReferenced` succeeds.

    `encoding` asks for an `EncodedResult` in the client's format. Earlier releases ignore it, `ticket` and `checked`.
    """

    sql: str
    parameters: Parameters = None
    hints: Hint = Hint.NONE
    references: tuple[bytes, ...] = ()
    ticket: Ticket | None = None
    encoding: str = ""
    checked: str = ""
    """If the uploaded rows are the finished source of a change batch, this is a digest of what they satisfy."""


@dataclass(frozen=True, slots=True)
class StageBatch:
    """Run a write of the uploaded rows as a change batch, and `LockReferenced` for each of `references`.

    It fails rather than wait long for a lock. With a `name`, it then records the decision to commit if the group
    `decides`, and otherwise prepares the transaction. `checked` is as in `Execute`.

    With the hint `EXECUTIONS`, the result has the positions of the uploaded rows that have changed nothing. Earlier
    releases ignore that hint.
    """

    sql: str
    parameters: Parameters
    checked: str
    references: tuple[bytes, ...] = ()
    name: str = ""
    decides: bool = False
    hints: Hint = Hint.OPTIONAL_ROWS


class _Plain:
    """This is the base class of requests that have neither parameters nor hints."""

    __slots__ = ()
    parameters: ClassVar[Parameters] = None
    hints: ClassVar[Hint] = Hint.NONE


@dataclass(frozen=True, slots=True)
class Begin(_Plain):
    """Begin a transaction at an isolation level."""

    isolation: str

    @property
    def sql(self) -> str:
        """Return the BEGIN statement with the isolation level."""
        return f"BEGIN ISOLATION LEVEL {self.isolation.upper()}"


@dataclass(frozen=True, slots=True)
class End(_Plain):
    """Commit or roll back the open transaction."""

    commits: bool

    @property
    def sql(self) -> str:
        """Return COMMIT or ROLLBACK."""
        return "COMMIT" if self.commits else "ROLLBACK"


@dataclass(frozen=True, slots=True)
class Prepare(_Plain):
    """Prepare the open transaction."""

    name: str

    @property
    def sql(self) -> str:
        """Return the equivalent PREPARE TRANSACTION statement."""
        return f"PREPARE TRANSACTION {quote_string(self.name)}"


@dataclass(frozen=True, slots=True)
class EndPrepared(_Plain):
    """Commit or roll back a prepared transaction."""

    name: str
    commits: bool

    @property
    def sql(self) -> str:
        """Return the equivalent COMMIT PREPARED or ROLLBACK PREPARED statement."""
        return f"{'COMMIT' if self.commits else 'ROLLBACK'} PREPARED {quote_string(self.name)}"


@dataclass(frozen=True, slots=True)
class Snapshot:
    """Begin a transaction on a new snapshot, and return the names of the prepared transactions.

    Commits wait until `Validate`, for at most pause_ms. With 0 they do not wait, and a busy group refuses (55P03).
    """

    pause_ms: int
    hints: Hint = Hint.NONE
    parameters: ClassVar[Parameters] = None

    @property
    def sql(self) -> str:
        """Return the HOLD COMMITS statement that stands for the request, with at least 1 ms."""
        return f"HOLD COMMITS FOR {self.pause_ms or 1} MILLISECONDS"


@dataclass(frozen=True, slots=True)
class Validate(_Plain):
    """Resume commits, and return whether none has begun since `Snapshot`."""

    sql: ClassVar[str] = "HOLD COMMITS FOR 0 MILLISECONDS"


@dataclass(frozen=True, slots=True)
class DataVersion(_Plain):
    """Return a text that is the same at two times only if no row has changed between them, or NULL if in doubt."""

    sql: ClassVar[str] = "SELECT CAST(NULL AS VARCHAR) AS data_version"


@dataclass(frozen=True, slots=True)
class Call(_Plain):
    """Call the group's local participant (`gateway/participants/requests.py`)."""

    data: bytes
    sql: ClassVar[str] = "CALL duckraft_participant(?)"


@dataclass(frozen=True, slots=True)
class LockReferenced(_Plain):
    """Lock and look up the parent values of rows that the transaction writes in the same group.

    `gateway/constraints/group_references.py` encodes them. The result has the tag `MISSING_REFERENCE` unless all exist.
    """

    data: bytes
    sql: ClassVar[str] = Call.sql


@dataclass(frozen=True, slots=True)
class Handover(_Plain):
    """Make the metadata group's primary the coordinator of the sender's transaction."""

    data: bytes
    sql: ClassVar[str] = "CALL duckraft_handover(?)"


@dataclass(frozen=True, slots=True)
class HasWaiters(_Plain):
    """Return whether any session waits for a lock. This is answered whatever is locked or fenced.

    A second column, which earlier releases lack, has the result of `report_waits` as JSON.
    """

    sql: ClassVar[str] = "CALL duckraft_has_waiters()"


@dataclass(frozen=True, slots=True)
class LastScans(_Plain):
    """Return what the previous fragment has scanned."""

    sql: ClassVar[str] = "SELECT '' AS last_scans WHERE false"


@dataclass(frozen=True, slots=True)
class Macros(_Plain):
    """Return the schema and name of each scalar macro in `main`. The query takes 50 ms, and the catalog knows them."""

    sql: ClassVar[str] = (
        "SELECT DISTINCT schema_name, function_name FROM system.main.duckdb_functions()"
        " WHERE database_name = 'memory' AND schema_name = 'main' AND function_type = 'macro' AND NOT internal"
    )


Request = (
    Execute
    | StageBatch
    | Begin
    | End
    | Prepare
    | EndPrepared
    | Snapshot
    | Validate
    | DataVersion
    | Call
    | LockReferenced
    | Handover
    | HasWaiters
    | LastScans
    | Macros
)
