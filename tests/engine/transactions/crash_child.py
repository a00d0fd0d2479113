"""This program runs transactions until a crash point kills it: `python crash_child.py DIRECTORY COUNT [prepare]`.

The transactions are numbered from 1 to COUNT. Each inserts eight rows with its number into `part`, and increments every
row of `counter`, on all shards. The program prints `committed N` after a COMMIT, `undone N` after a rollback, and
finally `end`.

With COUNT 0, it only opens and closes the database. With `prepare`, it first prepares each transaction under its
number, and prints `prepared N`.
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.session import Session
from duckraft.engine.transactions import writer
from duckraft.engine.wal.log import EntryKind, SegmentedLog

SHARDS = 3
PARTS = 8
TABLES = (
    "CREATE TABLE part (k BIGINT PRIMARY KEY, tx BIGINT, filler VARCHAR) SHARD BY HASH (k)",
    "CREATE TABLE counter (k BIGINT PRIMARY KEY, n BIGINT) SHARD BY HASH (k)",
    f"INSERT INTO counter SELECT range, 0 FROM range({PARTS})",
)
_WIDE = f"""
    INSERT INTO part SELECT ? * 100 + j, ?, string_agg(md5(concat(j, ' ', i, ' ', random())), '')
    FROM range({PARTS}) AS p (j), range(200) AS f (i) GROUP BY j"""
_NARROW = f"INSERT INTO part SELECT ? * 100 + range, ?, 'x' FROM range({PARTS})"
_COUNT = "UPDATE counter SET n = n + 1"


class _FullDisk:
    """This makes the WAL reject commits with a disk full error while `is_full` is set."""

    def __init__(self) -> None:
        self.is_full = False
        append = SegmentedLog.append
        disk = self

        def refusing(log: SegmentedLog, kind: EntryKind, *rest: Any) -> int:
            if disk.is_full and kind is EntryKind.COMMIT:
                raise OperationalError("no space is left", sqlstate="53100")
            return append(log, kind, *rest)

        SegmentedLog.append = refusing  # type: ignore[method-assign, assignment]


def write_rows(session: Session, number: int, parts: str = _NARROW) -> None:
    """Run a transaction's writes: insert its rows into `part`, and increment all counters."""
    session.execute(parts, [number, number])
    session.execute(_COUNT)


def run_transaction(session: Session, disk: _FullDisk, number: int) -> bool:
    """Run one transaction, and return whether it committed.

    Of every five, one is a bulk load, one is a bulk load that finds the disk full, and one is rolled back.
    """
    kind = number % 5
    disk.is_full = kind == 2
    session.execute("BEGIN")
    try:
        write_rows(session, number, _WIDE if kind in (1, 2) else _NARROW)
        session.execute("ROLLBACK" if kind == 3 else "COMMIT")
    except Error as error:
        if error.sqlstate != "53100":
            raise
        return False
    finally:
        disk.is_full = False
    return kind != 3


def run_prepared_transaction(session: Session, number: int) -> bool:
    """Run one prepared transaction, and return whether it committed.

    Of every three, one is rolled back and one is a bulk load.
    """
    session.execute("BEGIN")
    write_rows(session, number, _WIDE if number % 3 == 2 else _NARROW)
    session.execute(f"PREPARE TRANSACTION '{number}'")
    print("prepared", number, flush=True)
    if number % 2 == 0:
        session.execute("CHECKPOINT")
    is_committed = number % 3 != 0
    session.execute(f"{'COMMIT' if is_committed else 'ROLLBACK'} PREPARED '{number}'")
    return is_committed


def main(directory: Path, count: int, *, prepares: bool) -> None:
    """Run `count` transactions with periodic checkpoints, and print each outcome as soon as it is known."""
    writer.LARGE_BYTES = 1 << 12  # Even a small insert then counts as a bulk load.
    disk = _FullDisk()
    with Database.open(directory, threads=1) as database:
        session = database.session()
        for number in range(1, count + 1):
            is_committed = (
                run_prepared_transaction(session, number)
                if prepares
                else run_transaction(session, disk, number)
            )
            print("committed" if is_committed else "undone", number, flush=True)
            if number % 4 == 0:
                session.execute("CHECKPOINT")
    print("end", flush=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]), prepares="prepare" in sys.argv[3:])
