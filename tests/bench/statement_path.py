"""This command traces which source files a statement passes through, and how often its text is read."""

from __future__ import annotations

import sys
from collections import Counter

import click

import duckraft
from duckraft.engine.database import Database
from tests.engine.cluster.distributed.in_process import InProcess

_TABLE = "CREATE TABLE {} (id INT PRIMARY KEY, v INT) SHARD BY HASH (id)"
STATEMENTS = {
    "point UPDATE": "UPDATE t SET v = v + 1 WHERE id = {}",
    "CREATE TABLE": _TABLE.format("t{}"),
    "INSERT … SELECT": "INSERT OR REPLACE INTO t SELECT id, {} FROM t",
    "bulk UPDATE": "UPDATE t SET v = {} WHERE v > 0",
    "distributed SELECT": "SELECT v, count(*) FROM d WHERE v < {} GROUP BY v",
}
_TOKENIZERS = ("read_lexemes", "fingerprint")
_WARM_UP_RUNS = 4


def trace(session, sql):
    """Run a statement, and return the source files that this thread entered and the parser calls on its text.

    Calls of tokenizers and parsers are counted by function name.
    """
    files, reads, frames = {}, Counter(), set()

    def note(frame, event, _):
        code = frame.f_code
        if event == "call" and code.co_filename.startswith(duckraft.__path__[0]):
            files[code.co_filename.rpartition("/engine/")[2]] = None
            is_reader = code.co_name in _TOKENIZERS or code.co_name.startswith(("parse", "classify"))
            if is_reader and frame not in frames:  # A generator is entered once for each item.
                frames.add(frame)
                reads[code.co_name] += any(
                    isinstance(one, str) and one == sql for one in frame.f_locals.values()
                )

    sys.setprofile(note)
    try:
        session.execute(sql).fetchall()
    finally:
        sys.setprofile(None)
    return list(files), +reads


@click.command("path")
@click.option(
    "--files", "lists_files", is_flag=True, help="List the files, in the order of their first call."
)
def path_command(lists_files):
    """The files and parsers that a new text of a known shape passes through."""
    with Database.open() as database, Database.open() as east, Database.open() as west:
        session = database.session()
        session.execute(_TABLE.format("t"))
        session.execute("INSERT INTO t SELECT range, range FROM range(100)")
        for name, sql in STATEMENTS.items():
            if name.startswith("distributed"):
                database.gateway.groups = InProcess({"east": east, "west": west})
                session.execute(_TABLE.format("d") + " ON GROUPS (east, west)")
            for number in range(_WARM_UP_RUNS):
                session.execute(sql.format(number)).fetchall()
            files, reads = trace(session, sql.format(_WARM_UP_RUNS))
            click.echo(f"{name}: {len(files)} files; {dict(reads)}")
            if lists_files:
                click.echo(f"  {' '.join(files)}")
