"""Inherited connections raise errors in a forked child, and the parent is unaffected."""

from __future__ import annotations

import os
import select
import signal
import subprocess
import sys
import warnings
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

import duckraft
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.proxy.lines.connection import LinesConnection
from tests.proxy.server_thread import serving

pytestmark = pytest.mark.slow

PATIENCE_S = 60


def in_child(call: Callable[[], Any]) -> str:
    """Run a call in a forked process, and return its value, or the class and SQLSTATE of its error."""
    receiving, sending = os.pipe()
    with warnings.catch_warnings():
        warnings.simplefilter(
            "ignore", DeprecationWarning
        )  # Python's own, of threads: that is what this is about.
        pid = os.fork()
    if pid == 0:
        try:
            told = repr(call())
        except Error as error:
            told = f"{type(error).__name__} {error.sqlstate}"
        except BaseException as error:
            told = repr(error)
        os.write(sending, told.encode())
        os._exit(0)
    os.close(sending)
    try:
        if not select.select([receiving], [], [], PATIENCE_S)[0]:
            os.kill(pid, signal.SIGKILL)
            return "it hangs"
        return os.read(receiving, 4096).decode()
    finally:
        os.close(receiving)
        os.waitpid(pid, 0)


def check(connection: duckraft.Connection) -> None:
    """Check a connection in a forked child, and then in the parent."""
    connection.execute("CREATE TABLE t (k INT PRIMARY KEY)")
    connection.execute("INSERT INTO t SELECT range FROM range(20000)")
    cursor = connection.execute("SELECT k FROM t ORDER BY k")
    assert cursor.fetchone() == (0,)
    calls: list[Callable[[], Any]] = [
        partial(connection.execute, "INSERT INTO t VALUES (-1)"),
        connection.cursor,
        connection.commit,
        connection.__enter__,
        cursor.fetchone,
        cursor.fetchall,
        cursor.fetch_arrow_table,
        partial(list, cursor),
        partial(cursor.execute, "SELECT 1"),
        lambda: connection.session,
        partial(connection.session.execute, "SELECT 1"),
        connection.database.session,
    ]
    for call in calls:
        assert in_child(call) == "InterfaceError 08003", call
    database = connection.database
    assert in_child(lambda: (connection.close(), database.close())) == "(None, None)"
    assert (
        in_child(lambda: duckraft.connect().execute("SELECT sum(range) FROM range(9)").fetchall())
        == "[(36,)]"
    )
    assert len(cursor.fetchall()) == 19_999
    connection.execute("INSERT INTO t VALUES (-1)")
    assert connection.execute("SELECT count(*) FROM t").fetchall() == [(20_001,)]


def test_an_embedded_database_stays_with_the_parent(tmp_path: Path) -> None:
    with duckraft.connect(tmp_path / "db") as connection:
        check(connection)
        assert in_child(partial(duckraft.connect, tmp_path / "db")) == "DirectoryInUseError 55006"


def test_a_connection_to_a_server_stays_with_the_parent() -> None:
    with (
        Database.open() as database,
        serving(database, LinesConnection) as served,
        duckraft.connect(f"duckraft://127.0.0.1:{served.port}") as connection,
    ):
        check(connection)


@pytest.mark.parametrize("path", ["db", ":memory:"])
def test_a_child_exits_normally_and_holds_no_lock(tmp_path: Path, path: str) -> None:
    """DuckDB would wait for threads that the child lacks. The directory is unlocked once the parent closes it."""
    program = f"""
import gc, os, sys, duckraft
connection = duckraft.connect({path!r})
connection.execute("CREATE TABLE t AS SELECT * FROM range(10000)")
cursor = connection.execute("FROM t")
cursor.fetchone()
waiting, going_on = os.pipe()
pid = os.fork()
if pid == 0:
    os.close(going_on)
    os.read(waiting, 1)
    del cursor, connection
    gc.collect()
    sys.exit(7)
connection.close()
duckraft.connect({path!r}).close()
os.write(going_on, b".")
print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"""
    run = subprocess.run(
        [sys.executable, "-W", "ignore", "-c", program],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=PATIENCE_S,
        check=False,
    )
    assert (run.stdout, run.stderr) == ("7\n", "")
