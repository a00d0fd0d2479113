"""This benchmark measures the overhead of monitoring, and its memory use over a simulated day.

The same statements run on one database with monitoring alternately on and off. The slow-query log checks its threshold
too, although no statement here is slow.
"""

from __future__ import annotations

import statistics
import tempfile
import time
from collections.abc import Callable
from itertools import count
from pathlib import Path

import click
import psutil

from duckraft.engine.database import Database
from duckraft.engine.monitoring.execution import Execution
from duckraft.engine.monitoring.monitor import Monitor
from duckraft.engine.session import Session

from . import accounts
from .measure import Times, time_interleaved
from .tpch import data

_READS_PER_RUN = 64
"""Each timed run does this many point reads, because monitoring counts statements in batches."""
_ROWS = 100_000
_DAY_S = 86_400


def run(scale: float, shards: int, threads: int, runs: int, turns: int) -> bool:
    """Print monitoring's overhead on point reads and TPC-H, and return whether it is within 5% and 1%."""
    files = data.generate(scale, data.default_folder(scale))
    with (
        tempfile.TemporaryDirectory(prefix="duckraft-bench-") as place,
        Database.open(Path(place) / "db", shards=shards, threads=threads) as database,
    ):
        points = _points(database, turns)
        queries = _tpch(database, files, runs)
    return _print("a row by its key", points, 0.05) & _print(f"TPC-H, scale {scale:g}", queries, 0.01)


def _points(database: Database, turns: int) -> Times:
    """Return the CPU times of batches of point reads, with monitoring `on` and `off`."""
    with database.session() as session:
        accounts.fill(session.execute, f"{accounts.DEFINITION} SHARD BY HASH (id)", _ROWS)
    keys = (number * 7919 % _ROWS for number in count())

    def look_up(session: Session) -> None:
        for _ in range(_READS_PER_RUN):
            session.execute(accounts.SELECT, [next(keys)]).fetchall()

    return _on_and_off(database, look_up, turns)


def _tpch(database: Database, files: Path, runs: int) -> Times:
    """Return the CPU times of passes over all TPC-H queries, with monitoring `on` and `off`."""
    with database.session() as session:
        data.load(session.execute, data.schema(), files)
    queries = [data.query(number) for number in data.QUERY_NUMBERS]

    def answer(session: Session) -> None:
        for sql in queries:
            session.execute(sql).fetchall()

    return _on_and_off(database, answer, runs)


def _on_and_off(database: Database, work: Callable[[Session], None], runs: int) -> Times:
    """Warm up, and then return the CPU times of `work` with monitoring alternately on and off.

    CPU time is the measure least affected by other load on the machine.
    """

    def switched(is_on: bool) -> Callable[[], None]:
        session = database.session()  # A session remembers what is enabled for its queries.

        def run() -> None:
            database.gateway.monitor.is_on = is_on
            work(session)

        return run

    contenders = {"on": switched(True), "off": switched(False)}
    time_interleaved(contenders, 1)
    return time_interleaved(contenders, runs, time.process_time)


def _print(what: str, times: Times, max_overhead: float) -> bool:
    """Print the monitoring overhead, and return whether it is within the given limit.

    The overhead is the median ratio of adjacent runs, since a temporary slowdown of the machine affects both.
    """
    overhead = statistics.median(on / off for on, off in zip(times["on"], times["off"], strict=True)) - 1
    on, off = (statistics.median(times[name]) * 1e3 for name in ("on", "off"))
    click.echo(
        f"{what:<20} off {off:9.2f} ms   on {on:9.2f} ms   {overhead:+7.2%}, at most {max_overhead:.0%}"
    )
    return overhead <= max_overhead


def soak(statements: int, shapes: int) -> bool:
    """Feed the monitor a simulated day of statements, and return whether its memory use stays flat.

    Memory is printed ten times. Nine in ten statements have one of a hundred shapes, and the rest have any shape.
    """
    monitor, process = Monitor(), psutil.Process()
    click.echo(f"a day of statements, of which {statements:,} of {shapes:,} shapes are run:\n")
    sizes: list[float] = []
    started_at = time.time()
    for number in range(statements):
        shape = number * 7919 % (100 if number % 10 else shapes)
        one = Execution(f"SELECT c{shape} FROM t WHERE k = {number}", "s1", started_at)
        monitor.finish(one, 0.0005, at=started_at + number * _DAY_S / statements)
        if (number + 1) % (statements // 10) == 0:
            sizes.append(process.memory_info().rss / 1e6)
            click.echo(f"{(number + 1) * 24 / statements:5.1f} h   {sizes[-1]:7.1f} MB")
    return sizes[-1] <= sizes[len(sizes) // 2] * 1.05
