"""A program that does not close its database exits cleanly."""

from __future__ import annotations

import subprocess
import sys

import pytest

from duckraft.engine.database import Database

pytestmark = pytest.mark.slow

OPEN = """
import duckraft, sys, threading
connection = duckraft.connect(sys.argv[1], shards=2)
connection.execute("CREATE TABLE t (i BIGINT PRIMARY KEY)")
"""


def output_of(program, directory):
    done = subprocess.run(
        [sys.executable, "-c", program, directory], capture_output=True, text=True, timeout=60
    )
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


@pytest.mark.parametrize(
    "call",
    [
        "connection.execute('SELECT sum(range) FROM range(100000)').fetchall()",
        "connection.execute('INSERT INTO t FROM range(?)', [10**10 * has_run.is_set()])",
        "duckraft.connect().close()",
    ],
)
def test_a_daemon_thread_may_be_in_duckdb(tmp_path, call):
    program = f"""{OPEN}
has_run = threading.Event()
def repeat():
    while True:
        {call}
        has_run.set()
threading.Thread(target=repeat, daemon=True).start()
has_run.wait()
"""
    output_of(program, tmp_path)


def test_the_flusher_is_stopped_before_it_could_abort_the_process(tmp_path):
    program = f"""{OPEN}
class Finalized:
    def __del__(self, threads=threading.enumerate):
        print([thread.name for thread in threads() if "flusher" in thread.name])
finalized = Finalized()
connection.execute("INSERT INTO t VALUES (1)")
"""
    assert output_of(program, tmp_path) == "[]\n"


def test_resharding_is_stopped_but_exit_handlers_and_finalizers_can_still_write(tmp_path):
    program = f"""
import atexit
atexit.register(lambda: connection.execute("BEGIN; INSERT INTO t VALUES (-1)"))
{OPEN}
class Finalized:
    def __del__(self, connection=connection, threads=threading.enumerate):
        connection.commit()
        print([thread.name for thread in threads() if "task" in thread.name])
finalized = Finalized()
connection.execute("BEGIN; INSERT INTO t VALUES (-2); COMMIT")  # A finalizer cannot import modules.
connection.execute("INSERT INTO t FROM range(100000)")
connection.execute("ALTER TABLE t SHARDS 3 NOWAIT")
"""
    assert output_of(program, tmp_path) == "[]\n"
    with Database.open(tmp_path) as database:
        assert database.session().execute("SELECT count(*) FROM t").fetchall() == [(100_002,)]
