"""This checks that a subscriber that keeps disconnecting sees every state that random writes give the tables.

python -m tests.engine.cdc.stream.model FIRST_SEED COUNT
"""

from __future__ import annotations

import sys
from collections import Counter
from contextlib import closing, suppress
from itertools import groupby
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from duckraft.engine.adapter.returning import texts
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, InternalError, ProgrammingError
from duckraft.engine.session import Session
from tests.faults.replay.observers import contents, image
from tests.faults.replay.workload import Workload, schema_ddl

State = dict[str, Counter]


def check(seed: int, folder: Path, steps: int = 60, *, is_captured: bool = False) -> int:
    """Run one seed's writes, assert that a subscriber sees the same table states, and return how many there were."""
    random = Random(seed)
    workload = Workload(random, random.choice((1, 2, 3)))
    names = [table.name for table in workload.tables]
    database = Database.open(folder / "data", threads=2)
    try:
        session = database.session()
        for sql in (*schema_ddl(workload.tables), f"SET GLOBAL archive = '{folder / 'archive'}'"):
            session.execute(sql).close()
        captured = f" OF {', '.join(names)}" * is_captured
        start = session.execute(f"SUBSCRIBE POSITION{captured}").fetchall()[0][0]
        states = [contents(database, names)]
        for _ in range(steps):
            if random.random() < 0.02:
                database.close()
                database = Database.open(folder / "data", threads=2)
                session = database.session()
            _run(session, _step(random, workload))
            states.append(contents(database, names))
        seen = _follow(database.session(), names, start, random)
    finally:
        database.close()
    expected, got = ([state for state, _ in groupby(some)] for some in (states, seen))
    for at, (one, other) in enumerate(zip(expected, got, strict=False)):
        wrong = {name: (one[name] - other[name], other[name] - one[name]) for name in names}
        assert one == other, f"seed {seed}, state {at}: (missing, too many) {wrong}"
    assert len(got) == len(expected), f"seed {seed}"
    return len(got)


def _step(random: Random, workload: Workload) -> list:
    """Generate a list of statements that commits at most once."""

    def some() -> list:
        return [workload.change() for _ in range(random.randint(1, 2))]

    table, made = random.choice(workload.tables).name, f"made_{random.randrange(10**6)}"
    define = random.choice(
        (f"CREATE TABLE {made} (a INT)", f"ALTER TABLE {table} ALTER n TYPE INT USING n + 1")
    )
    end = random.choice(("COMMIT", "COMMIT", "ROLLBACK"))
    forms = (
        (30, lambda: [workload.change()]),
        (4, lambda: ["BEGIN", *some(), *some(), end]),
        (2, lambda: ["BEGIN", *some(), define, *some(), end]),
        (1, lambda: ["BEGIN", *some(), "SAVEPOINT s", define, *some(), "ROLLBACK TO s", *some(), end]),
        (1, lambda: ["BEGIN", *some(), "PREPARE TRANSACTION 'p'", f"{end} PREPARED 'p'"]),
        (1, lambda: [define]),
        (1, lambda: [f"ALTER TABLE {table} SHARD BY HASH (k) SHARDS {random.randint(1, 4)}"]),
        (0.5, lambda: [f"CREATE OR REPLACE TABLE {table} AS FROM {table} WHERE k % 5 > 0"]),
        (0.5, lambda: ["BACKUP"]),
    )
    return random.choices([form for _, form in forms], [weight for weight, _ in forms])[0]()


def _run(session: Session, statements: list) -> None:
    try:
        for one in statements:
            session.execute(*((one,) if isinstance(one, str) else one)).close()
    except InternalError:
        raise
    except Error:
        with suppress(Error):
            session.execute("ROLLBACK").close()


def _follow(session: Session, names: list[str], position: str, random: Random) -> list[State]:
    """Rebuild and return the tables' state after each transaction from the change stream, reconnecting at random.

    A partly received transaction is discarded.
    """
    seen: list[State] = []
    snapshot = " WITH SNAPSHOT"
    while True:
        sql = f"SUBSCRIBE TO {', '.join(names)} FROM ?{snapshot} UNTIL NOW"
        state = {name: Counter() if snapshot else seen[-1][name].copy() for name in names}
        try:
            with closing(session.execute(sql, [position], arrow=texts)) as result:
                places = {
                    name: [at for at, one in enumerate(result.columns) if one.name.startswith(f"{name}.")]
                    for name in names
                }
                for row in result:
                    table, kind = row[3:5]
                    assert row[0] > position or kind == "progress" or snapshot, "it has come before"
                    if table is not None:
                        key = image(row[at] for at in places[table])
                        state[table][key] += -1 if kind in ("delete", "update_old") else 1
                        assert state[table][key] >= 0, f"{row} was not there"
                    else:
                        position, snapshot = row[0], ""
                        seen.append({name: +rows for name, rows in state.items()})
                    if not snapshot and random.random() < (0.08 if table is None else 0.002):
                        break
                else:
                    return seen
        except ProgrammingError as error:
            if error.sqlstate != "42P16":
                raise
            position, snapshot = error.detail.split("'")[1], " WITH SNAPSHOT"


if __name__ == "__main__":
    first, count = map(int, sys.argv[1:])
    for number in range(first, first + count):
        with TemporaryDirectory(prefix="duckraft-stream-") as temporary:
            states = check(number, Path(temporary), is_captured=number % 4 > 0)
            sys.stdout.write(f"seed {number}: {states} states\n")
