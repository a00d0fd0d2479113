"""A cluster of two databases in one process: a primary, and the node under test, which gets the primary's contents when
its reads must include them. What networks do is played: a connection is lost with a statement, a primary is gone.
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
from duckraft.engine.parser.consistency import Consistency
from duckraft.engine.session import Session
from duckraft.engine.storage.rows import INPUT_ROWS
from duckraft.engine.types import Parameters, quote_identifier, quote_string


class AtPrimary:
    """A `PrimarySession`: one of the other database, behind a connection that can be lost."""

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
        return self._session.submit(batch, arrow)

    @property
    def takes_rows(self) -> bool:
        return self._node.takes_rows

    def hand_in(self, rows: pa.RecordBatch | None) -> None:
        self._rows = [] if rows is None else [*self._rows, rows]

    def take_notices(self) -> list[Notice]:
        return self._session.take_notices()

    def lose(self) -> None:
        """The connection breaks while a statement is under way."""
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
    """The cluster as one of its nodes sees it. primary: None while there is none.

    loses: the connection is lost with the first statement in which this pattern is found; loses_answer: after it has
    run. sent: what has reached the primary. waits: for what reads have waited.
    """

    database: Database
    primary: Database | None
    connects: Callable[[], PrimarySession] | None = None
    """Makes sessions at the primary; None for those of its database as they are."""
    loses: str | None = None
    loses_answer: bool = False
    fails: Error | None = None
    """What the next statement ends with."""
    hangs: str | None = None
    """A statement in which this pattern is found gets no answer until its connection is closed."""
    ignores_cancel: bool = False
    takes_rows: bool = True
    """Whether the primary's version knows rows that are sent ahead."""
    sent: list[str] = field(default_factory=list)
    waits: list[Consistency] = field(default_factory=list)
    sessions: list[AtPrimary] = field(default_factory=list)
    refused: int = 0
    """How often somebody has asked for a primary that was not there."""
    position: int = 0
    has_quorum: bool = True
    without_primary_s: float | None = None
    released: threading.Event = field(default_factory=threading.Event)
    is_behind: bool = False
    """Whether it lacks rows that were committed, though it has all definitions."""
    is_deposed: bool = False
    """Whether it takes itself for the primary, and most nodes do not."""
    is_copied: bool = True
    """Whether the database gets the contents of the primary; without, it keeps its own."""
    store: LocalStore = field(default_factory=LocalStore)
    _copied: tuple[int, int] | None = None

    @property
    def node(self) -> str:
        return "here"

    @property
    def is_primary(self) -> bool:
        return self.primary is self.database

    def is_primary_still(self, timeout_s: float) -> bool:
        return self.is_primary and not self.is_deposed

    def open_session(self, client: Client, timeout_s: float) -> AtPrimary:
        if self.primary is None:
            self.refused += 1
            time.sleep(min(timeout_s, 0.01))
            raise OperationalError("there is no primary", sqlstate="57P03", retryable=True)
        if self.connects is None:
            self.sessions.append(AtPrimary(self, self.primary.session(client)))
        else:
            self.sessions.append(AtPrimary(self, self.connects()))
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
        """Bring the database up to date."""
        assert self.primary is not None
        state = (self.primary.catalog.version, self.primary.gateway.transactions.gate.commits)
        if state == self._copied:
            return
        self._copied = state
        self.position += 1
        with tempfile.TemporaryDirectory() as directory, alone(self.primary), alone(self.database):
            # A log would bring definitions that are not committed, too: only their transaction exports those.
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
def alone(database: Database) -> Iterator[None]:
    """The database is that of no node, so that its sessions do what they are told."""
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
    """A node that is no primary, whose primary has a table `t` of three rows."""
    with Database.open(shards=2, threads=1) as primary, Database.open(shards=2, threads=1) as database:
        primary.gateway.cluster = cast("Cluster", Node(primary, primary))
        with alone(primary), primary.session() as session:
            session.execute("CREATE TABLE t (id BIGINT PRIMARY KEY, n VARCHAR)")
            session.execute("INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')")
        node = Node(database, primary)
        database.gateway.cluster = cast("Cluster", node)
        try:
            yield node
        finally:
            database.gateway.cluster = None
