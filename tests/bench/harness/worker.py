"""A `Worker` is a subprocess with one connection of DuckDB's or duckraft's Python API, in which statements are timed.

Only a process of its own can embed an earlier commit, and show the memory of one database. Timing happens inside it,
so the pipe costs nothing. It runs this file, which therefore uses nothing of the project but `duckraft.connect`.
"""

from __future__ import annotations

import importlib
import subprocess
import sys
import time
from multiprocessing import Pipe
from multiprocessing.connection import Connection

_FETCH = {
    "rows": lambda connection, *statement: len(_rows(connection.execute(*statement))),
    "batches": lambda connection, *statement: _count_in_batches(connection.execute(*statement)),
    "pandas": lambda connection, *statement: len(connection.execute(*statement).df()),
    "Arrow": lambda connection, sql, _: len(connection.sql(sql).to_arrow_table()),
}
"""Each function runs a statement, reads its result in one way, and returns the number of rows."""


class WorkerError(Exception):
    """A call has failed in the worker. The message has the type and the text of the original exception."""


class Worker:
    """This context manager opens a path or a URL with the module `duckdb` or `duckraft`."""

    def __init__(self, module, location, settings, environment):
        self._pipe, theirs = Pipe()
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-P", __file__, str(theirs.fileno())],
                stdin=subprocess.DEVNULL,
                env=environment,
                pass_fds=[theirs.fileno()],
            )
        try:
            self._call("open", module, str(location), settings)
        except BaseException:
            self.__exit__()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._pipe.close()
        self._process.kill()
        self._process.wait()

    def execute(self, sql, parameters=None):
        """Run a statement, and return its rows."""
        return self.answer(sql, parameters)[1]

    def answer(self, sql, parameters=None):
        """Run a statement, and return its column names and its rows."""
        return self._call("answer", sql, parameters)

    def time(self, sql, parameters=None, fetch="rows"):
        """Run a statement, and return its seconds and the number of rows that it has returned."""
        return self._call("time", [(sql, parameters)], fetch)[0]

    def latencies_s(self, statements):
        """Run pairs of SQL and parameters back to back, and return the seconds of each."""
        return [seconds for seconds, _ in self._call("time", list(statements), "rows")]

    @property
    def process_id(self):
        return self._process.pid

    def close(self):
        """Close the database cleanly. Leaving the block just kills the process."""
        self._call("close")

    def _call(self, *request):
        self._pipe.send(request)
        try:
            result, error = self._pipe.recv()
        except EOFError:
            raise WorkerError(f"the worker has exited with {self._process.wait()}") from None
        if error:
            raise WorkerError(error)
        return result


class _Database:
    """The subprocess calls these methods on behalf of its `Worker`."""

    def open(self, module, location, settings):
        self._is_duckdb, connect = module == "duckdb", importlib.import_module(module).connect
        if self._is_duckdb:
            self._connection = connect(location, config=settings)
            self._connection.execute("SET enable_progress_bar = false")
        else:
            self._connection = connect(location, **settings)

    def answer(self, sql, parameters):
        result = self._connection.execute(sql, parameters)
        return tuple(column[0] for column in result.description or ()), _rows(result)

    def time(self, statements, fetch):
        measured = []
        for sql, parameters in statements:
            # duckraft caches the plan of a statement with parameters, so DuckDB need not parse it either.
            statement = self._connection.extract_statements(sql)[0] if self._is_duckdb and parameters else sql
            began_s = time.perf_counter()
            rows = _FETCH[fetch](self._connection, statement, parameters)
            measured.append((time.perf_counter() - began_s, rows))
        return measured

    def close(self):
        self._connection.close()


def _rows(result):
    return result.fetchall() if result.description else []


def _count_in_batches(result):
    return sum(map(len, iter(lambda: result.fetchmany(10_000), [])))


def _serve(pipe):
    database = _Database()
    while True:
        try:
            method, *arguments = pipe.recv()
        except EOFError:
            return
        try:
            pipe.send((getattr(database, method)(*arguments), None))
        except Exception as error:
            pipe.send((None, f"{type(error).__name__}: {error}"))


if __name__ == "__main__":
    _serve(Connection(int(sys.argv[1])))
