"""These replication groups run their databases in the test's own process."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Any

import pyarrow as pa

from duckraft.engine.cluster.distributed.connections.load_stream import LoadStream
from duckraft.engine.cluster.distributed.queries.shuffle_source import offer
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.executor import fencing
from duckraft.engine.gateway.results.query_start import exact_arrow
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.gateway.results.shuffle_output import read_pieces
from duckraft.engine.gateway.services.groups import GroupState
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.node_requests import Execute, StageBatch
from duckraft.engine.parser.statement import Statement
from duckraft.engine.tasks import BLOCKING, complete
from duckraft.engine.wal.rows import INPUT_ROWS


class InProcess:
    """This class implements `Groups` of `services/groups.py` over in-process databases."""

    def __init__(self, databases: dict[str, Database]) -> None:
        self.databases = databases
        self.nodes = 1
        """Each group reports this many readable replicas, all of which are the same database."""
        self.opened: list[_Session] = []

    def names(self) -> list[str]:
        return list(self.databases)

    def are_healthy(self) -> bool:
        return False

    def states(self) -> list[GroupState]:
        return [
            GroupState(name, (f"{name}1", f"{name}2"), f"{name}1", (f"{name}1",)) for name in self.names()
        ]

    def open_session(self, group: str, client: Client, _timeout_s: float) -> Any:
        as_node = replace(client, user="", identity="", role="", node="coordinator")  # As `NodeGroups` does.
        self.opened.append(_Session(self.databases[group], as_node))
        return self.opened[-1]

    def replicas(self, group: str) -> list[str]:
        return [f"{group}{number}" for number in range(1, self.nodes + 1)]

    def open_reader(self, group: str, node: str, client: Client) -> Any:
        self.opened.append(session := _Session(self.databases[group], client))
        session.node = node
        return session


class _Session:
    """This session accepts uploaded rows before a statement, as sessions between nodes do."""

    takes_rows, is_legacy, has_batch_requests, has_row_locks = True, False, True, True
    _request = None
    node = ""
    """This names the replica on which the session was opened for reads."""

    def __init__(self, database: Database, client: Client) -> None:
        self._session = database.session(client)
        self._rows: list[pa.RecordBatch] = []
        self._load: LoadStream | None = None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._session, name)

    def upload_rows(self, rows: pa.RecordBatch | None) -> None:
        if self._load is not None and rows is not None:
            self._load.put(rows)
            return
        self._abort_load()
        self._rows = [] if rows is None else [*self._rows, rows]

    def begin_load(self, request) -> None:
        execute = partial(self._run, request, None)
        self._load = LoadStream(self._session.context, execute, self._reader(request.sql))

    def end_load(self) -> int:
        load, self._load = self._load, None
        return load.finish()

    def _abort_load(self) -> None:
        load, self._load = self._load, None
        if load is not None:
            load.abort()

    def close(self) -> None:
        self._abort_load()
        self._session.close()

    def offer(self, request, *, is_partitioned: bool) -> Any:
        result = self._run(request, exact_arrow)
        return offer(result, self._session.context.gateway.scratch.path, is_partitioned=is_partitioned)

    def take(self, request, offers: Any, part: int) -> None:
        self._run(request, None, read_pieces(one.pieces(part) for one in offers)).close()

    def execute(self, sql: str, parameters: Any = None, *, arrow: Any = None) -> Result:
        self._abort_load()
        uploaded, rows = self._rows, self._reader(sql) if INPUT_ROWS in sql else None
        is_submitted = self._request is not None and self._request.sql == sql
        request = self._request if is_submitted else Execute(sql, parameters)
        try:
            return self._run(request, arrow, rows)
        except Error as error:
            if error.catalog_version is not None and not isinstance(request, StageBatch):
                self._rows = uploaded
            raise

    def submit(self, batch, arrow=None):
        """Pass each request through `execute`, which tests replace to inject faults."""
        yield BLOCKING
        for request in batch:
            self._request = request
            try:
                result = self.execute(request.sql, request.parameters, arrow=arrow)
            finally:
                self._request = None
        return result

    def _run(self, request, arrow, rows=None):
        return complete(self._session.submit([request], arrow, rows))

    def _reader(self, sql: str) -> pa.RecordBatchReader:
        fencing.check(self._session.context.session, Statement(sql))
        rows, self._rows = self._rows, []
        return pa.RecordBatchReader.from_batches(rows[0].schema, rows)
