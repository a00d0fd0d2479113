"""This benchmark measures the cost of archiving to a directory, by running the same writes with it on and off.

The archive lags the writes by a second. Each run therefore warms up for that long before it is timed, and the next run
waits until the archive has caught up, so that a run pays for as much archiving as it causes. The lag at the end of the
run confirms that.
"""

from __future__ import annotations

import itertools
import random
import statistics
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import click

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.session import Session
from duckraft.proxy.client import connect_remote
from tests.bench import accounts
from tests.bench.sessions import Work, run_concurrently
from tests.faults.cluster.processes import WAIT_TIMEOUT_S

from .workloads import Ask, catch_up, three_nodes

RATIO_GOAL = 0.95
_WARM_UP_S = 1.0
_ACCOUNTS, _TELLERS = 10_000, 6
_LOAD_ROWS = 100_000


def inserts(folder: Path, runs: int, seconds: float) -> bool:
    """Measure what archiving costs one embedded session's single-row inserts. Return whether the goal is met."""
    with Database.open(folder / "data") as database, database.session() as session:
        keys = itertools.count()

        def ask(sql: str) -> list[tuple[object, ...]]:
            return session.execute(sql).fetchall()

        def insert() -> None:
            key = next(keys)
            session.execute("INSERT INTO account VALUES (?, ?, ?)", [key, f"owner {key}", key % 1000])

        recreate = partial(_recreate_table, ask, "account", accounts.DEFINITION)
        return _compare("single inserts, embedded", ask, recreate, [insert], folder, runs, seconds)


def loads(folder: Path, runs: int, seconds: float) -> bool:
    """Measure what archiving costs Parquet loads into an embedded database. Return whether the goal is met."""
    with Database.open(folder / "data") as database, database.session() as session:

        def ask(sql: str) -> list[tuple[object, ...]]:
            return session.execute(sql).fetchall()

        file = folder / "rows.parquet"
        columns = "i AS id, md5(i::VARCHAR) AS text, (hash(i) % 10000) / 100 AS amount"
        ask(f"COPY (SELECT {columns} FROM range({_LOAD_ROWS}) r(i)) TO '{file}'")
        recreate = partial(
            _recreate_table, ask, "loaded", "CREATE TABLE loaded (id BIGINT, text VARCHAR, amount DOUBLE)"
        )
        load = partial(ask, f"COPY loaded FROM '{file}'")
        return _compare(
            f"loads of {_LOAD_ROWS:,} rows, embedded", ask, recreate, [load], folder, runs, seconds
        )


def transfers(folder: Path, runs: int, seconds: float) -> bool:
    """Measure what archiving costs bank transfers on three nodes. Return whether the goal is met."""
    with three_nodes(folder) as cluster, ExitStack() as stack:
        ask = cluster.primary().ask
        accounts.fill(ask, f"{accounts.DEFINITION} SHARD BY HASH (id)", _ACCOUNTS)
        works = []
        for number, node in zip(range(_TELLERS), itertools.cycle(cluster.nodes.values())):
            remote = stack.enter_context(connect_remote(node.place.url_for(WAIT_TIMEOUT_S)))
            works.append(partial(_transfer, stack.enter_context(remote.session()), random.Random(number)))
        what = f"transfers, {_TELLERS} clients of three nodes"
        return _compare(what, ask, partial(ask, "CHECKPOINT"), works, folder, runs, seconds)


def _recreate_table(ask: Ask, table: str, definition: str) -> None:
    ask(f"DROP TABLE IF EXISTS {table}")
    ask(f"{definition} SHARD BY HASH (id)")
    ask("CHECKPOINT")


def _transfer(session: Session, rng: random.Random) -> None:
    """Transfer money between two random accounts in a transaction, retrying after retryable errors."""
    pair = sorted(rng.sample(range(_ACCOUNTS), 2))
    while True:
        try:
            session.execute("BEGIN")
            for key, amount in zip(pair, (-1, 1), strict=True):
                session.execute("UPDATE account SET balance = balance + ? WHERE id = ?", [amount, key])
            session.execute("COMMIT")
            return
        except Error as error:
            if not error.retryable:
                raise
            session.execute("ROLLBACK")


def _compare(
    what: str,
    ask: Ask,
    prepare: Callable[[], object],
    works: Sequence[Work],
    folder: Path,
    runs: int,
    seconds: float,
) -> bool:
    """Print the median throughput with and without archiving, and return whether their ratio meets the goal."""
    rates: dict[bool, list[float]] = {False: [], True: []}
    lags_s = []
    for run in range(runs):
        for is_on in (False, True) if run % 2 else (True, False):
            prepare()
            if is_on:
                ask(f"SET GLOBAL archive = '{folder / 'archive' / str(run)}'")
            run_concurrently(works, None, _WARM_UP_S)
            rates[is_on].append(run_concurrently(works, None, seconds).rate)
            if is_on:
                lags_s.append(ask("SELECT lag_s FROM duckraft.archive")[0][0])
                catch_up(ask)
                ask("RESET GLOBAL archive")
    click.echo(f"{what}; a second, median of {runs} turns of {seconds:g} s:")
    for name, found in (("without", rates[False]), ("with", rates[True])):
        click.echo(f"  {name:<8}{statistics.median(found):9.1f}   ({min(found):.1f} to {max(found):.1f})")
    ratio = statistics.median(rates[True]) / statistics.median(rates[False])
    click.echo(
        f"  ratio {ratio:.3f}, goal {RATIO_GOAL}; the archive was behind by {max(lags_s):.1f} s at most\n"
    )
    return ratio >= RATIO_GOAL
