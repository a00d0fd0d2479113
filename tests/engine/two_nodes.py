"""Two databases in one process fake a cluster: a primary, and the node under test.

The node copies the primary's contents when a read must see them. Failures are simulated, such as a connection that is
lost during a statement, or a missing primary.
"""

from __future__ import annotations

import re
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field
from typing import Any, cast

import pyarrow as pa

from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, InterfaceError, Notice, OperationalError
from duckraft.engine.gateway.results.query_start import WantsArrow
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.gateway.services.cluster import Cluster, PrimarySession
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.node_requests import Execute
from duckraft.engine.parser.consistency import Consistency
from duckraft.engine.session import Session
from duckraft.engine.tasks import BLOCKING
from duckraft.engine.types import Parameters, quote_identifier, quote_string
from duckraft.engine.wal.rows import INPUT_ROWS


class FakePrimarySession:
    """This `PrimarySession` wraps a session of the primary's database, and simulates connection failures."""

    def __init__(self, node: Node, session: PrimarySession) -> None:
        self._node = node
        self._session = session
        self._is_lost = False
        self._rows: list[pa.RecordBatch] = []

    def execute(self, sql: str, parameters: Parameters = None, *, arrow: WantsArrow | None = None) -> Result:
        if self.closed:
            raise InterfaceError("the session is closed")
        node = self._node
        lost = node.loses is not None and re.search(node.loses, sql) is not None
        if lost and not node.loses_answer:
            self.lose()
        elif lost:
            self._session.execute(sql, parameters).close()
            self.lose()
        node.sent.append(sql)
        if node.fails is not None:
            error, node.fails = node.fails, None
            raise error
        if node.hangs is not None and re.search(node.hangs, sql):
            node.released.wait(60)
            self.lose()
        if self._rows and INPUT_ROWS in sql:
            rows = pa.RecordBatchReader.from_batches(self._rows[0].schema, self._rows)
            self._rows = []
            return cast("Session", self._session).execute(sql, parameters, rows, arrow=arrow)
        return self._session.execute(sql, parameters, arrow=arrow)

    def submit(self, batch, arrow=None):
        if all(request == Execute(request.sql) for request in batch):
            return self._execute_each(batch)
        if INPUT_ROWS not in batch[-1].sql:
            return self._session.submit(batch, arrow)
        self._node.sent.append(batch[-1].sql)
        rows, self._rows = pa.RecordBatchReader.from_batches(self._rows[0].schema, self._rows), []
        return self._session.submit(batch, arrow, rows)

    def _execute_each(self, batch):
        """Pass plain statements through `execute`, which records them and injects the faults."""
        yield BLOCKING
        return [self.execute(request.sql) for request in batch][-1]

    @property
    def has_batch_requests(self) -> bool:
        return self._node.takes_rows

    @property
    def takes_rows(self) -> bool:
        return self._node.takes_rows

    def upload_rows(self, rows: pa.RecordBatch | None) -> None:
        self._rows = [] if rows is None else [*self._rows, rows]

    def take_notices(self) -> list[Notice]:
        return self._session.take_notices()

    def lose(self) -> None:
        """Simulate a lost connection during a statement: close the session, and raise an error of unknown outcome."""
        self._node.loses = None
        self._is_lost = True
        self._session.close()
        raise OperationalError("the connection was lost", sqlstate="08006", outcome_known=False)

    def cancel(self) -> None:
        if not self._node.ignores_cancel:
            self._session.cancel()

    def close(self) -> None:
        self._node.released.set()
        self._session.close()

    @property
    def in_transaction(self) -> bool:
        return self._session.in_transaction

    @property
    def closed(self) -> bool:
        return self._session.closed


@dataclass
class Node:
    """This fake implements one node's `Cluster` interface. `primary` is None while there is no primary.

    The connection is lost at the first statement that matches the pattern `loses`: before it runs or, with
    `loses_answer`, afterwards. `sent` records the statements that reached the primary, and `waits` the consistency
    levels that reads waited for.
    """

    database: Database
    primary: Database | None
    connects: Callable[[], PrimarySession] | None = None
    """This opens sessions on the primary. If it is None, embedded sessions of the primary's database are used."""
    loses: str | None = None
    loses_answer: bool = False
    fails: Error | None = None
    """The next forwarded statement fails with this error."""
    hangs: str | None = None
    """A statement that matches this pattern gets no response until its connection is closed."""
    ignores_cancel: bool = False
    takes_rows: bool = True
    """This is false to simulate a primary of an older version, which does not accept uploaded rows."""
    sent: list[str] = field(default_factory=list)
    waits: list[Consistency] = field(default_factory=list)
    sessions: list[FakePrimarySession] = field(default_factory=list)
    refused: int = 0
    """This counts the requests that failed because there was no primary."""
    position: int = 0
    has_quorum: bool = True
    without_primary_s: float | None = None
    released: threading.Event = field(default_factory=threading.Event)
    is_behind: bool = False
    """This simulates replication lag: the node has the current schema, but lacks committed rows."""
    is_deposed: bool = False
    """This simulates a node that believes that it is the primary, although the majority disagrees."""
    is_copied: bool = True
    """If this is false, the node keeps its own contents instead of copying the primary's."""
    store: LocalStore = field(default_factory=LocalStore)
    _copied: tuple[int, int] | None = None

    @property
    def node(self) -> str:
        return "here"

    @property
    def is_primary(self) -> bool:
        return self.primary is self.database

    def confirm_primary(self, timeout_s: float) -> bool:
        return self.is_primary and not self.is_deposed

    def open_session(self, client: Client, timeout_s: float) -> FakePrimarySession:
        if self.primary is None:
            self.refused += 1
            time.sleep(min(timeout_s, 0.01))
            raise OperationalError("there is no primary", sqlstate="57P03", retryable=True)
        if self.connects is None:
            self.sessions.append(FakePrimarySession(self, self.primary.session(client)))
        else:
            self.sessions.append(FakePrimarySession(self, self.connects()))
        return self.sessions[-1]

    def wait_readable(
        self,
        consistency: Consistency,
        timeout_s: float,
        *,
        max_staleness_s: float = 0.0,
        position: int = 0,
        only_definitions: bool = False,
    ) -> None:
        self.waits.append(consistency)
        if self.is_behind and not only_definitions:
            raise OperationalError("this node is behind", sqlstate="57P03", retryable=True)
        if consistency is not Consistency.STRONG:
            return
        if self.primary is None:
            self.refused += 1
            time.sleep(min(timeout_s, 0.01))
            raise OperationalError("there is no primary", sqlstate="57P03", retryable=True)
        if self.primary is not self.database and self.is_copied and not self.is_behind:
            self.copy()

    def copy(self) -> None:
        """Replace the node's contents with an export of the primary's, if those have changed."""
        assert self.primary is not None
        state = (self.primary.catalog.version, self.primary.gateway.transactions.gate.commits)
        if state == self._copied:
            return
        self._copied = state
        self.position += 1
        with tempfile.TemporaryDirectory() as directory, detached(self.primary), detached(self.database):
            # The Raft log would also replicate uncommitted DDL, which only its own transaction can export.
            is_defining = self.primary.catalog.uncommitted is not None
            with (
                nullcontext(self.sessions[-1]._session) if is_defining else self.primary.session() as session
            ):
                session.execute(f"EXPORT DATABASE {quote_string(directory)} (FORMAT parquet)")
            with self.database.session() as session:
                session.execute("SET lock_timeout = '5s'")
                _drop_all(session)
                session.execute(f"IMPORT DATABASE {quote_string(directory)}")

    def __getattr__(self, name: str) -> Any:
        raise AssertionError(f"statements do not need {name}")


@contextmanager
def detached(database: Database) -> Iterator[None]:
    """Detach a database from its cluster for the block, so that its sessions run statements locally."""
    cluster, database.gateway.cluster = database.gateway.cluster, None
    try:
        yield
    finally:
        database.gateway.cluster = cluster


def _drop_all(session: Session) -> None:
    catalog = session.database.catalog
    for definition in reversed(catalog.definitions):
        if definition.kind in ("VIEW", "MACRO", "MACRO TABLE"):
            name = f"{quote_identifier(definition.schema)}.{quote_identifier(definition.name)}"
            session.execute(f"DROP {definition.kind} {name}")
    for table in list(catalog.tables.values()):
        session.execute(f"DROP TABLE {quote_identifier(table.schema)}.{quote_identifier(table.name)}")
    for sequence in session.database.catalog.sequences:
        session.execute(
            f"DROP SEQUENCE {quote_identifier(sequence.schema)}.{quote_identifier(sequence.name)}"
        )
    for definition in reversed(session.database.catalog.definitions):
        session.execute(f"DROP {definition.kind} {quote_identifier(definition.name)}")


@contextmanager
def two_nodes() -> Iterator[Node]:
    """Yield a replica node whose primary has a table `t` with three rows."""
    with Database.open(shards=2, threads=1) as primary, Database.open(shards=2, threads=1) as database:
        primary.gateway.cluster = cast("Cluster", Node(primary, primary))
        with detached(primary), primary.session() as session:
            session.execute("CREATE TABLE t (id BIGINT PRIMARY KEY, n VARCHAR)")
            session.execute("INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')")
        node = Node(database, primary)
        database.gateway.cluster = cast("Cluster", node)
        try:
            yield node
        finally:
            database.gateway.cluster = None
