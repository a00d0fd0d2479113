"""`python -m tests.faults.cluster.moments` tests point-in-time recovery of a bank workload whose primaries are killed.

Each randomly chosen restore point must have all the money, balances that match its ledger, every transfer that was
acknowledged before it, and none that began after it. The archive is unavailable during one failover. Finally all nodes
are killed, and the latest restore point shows how much was lost.

The exit code is 1 if a check fails. The directory with the data, logs and archive is then preserved.
"""

from __future__ import annotations

import itertools
import random
import shutil
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass, field
from pathlib import Path

import click
import duckdb

import duckraft
from duckraft.engine.archive.timeline import format_time, to_datetime
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.types import Parameters, Row, quote_string
from duckraft.engine.wal.log_clock import now_us
from tests.faults.isolation import bank
from tests.faults.isolation.clients import transaction
from tests.support.waiting import until

from .clients import NODE_FAILURE_SQLSTATES, ReconnectingSession
from .groups import Groups
from .nemesis import Fault, Nemesis, Report
from .processes import Cluster, NodeConfig, node
from .workloads import WorkloadContext

ACCOUNTS = 32
_TELLERS = 3
_NEAR_US = 5_000


@dataclass(frozen=True, slots=True)
class Settings:
    """These are the command's options. `pause_s` separates base backups, and the steps of the archive outage."""

    moments: int
    rounds: int = 0
    groups: int = 0
    load_mb: int = 0
    seed: int = 0
    pause_s: float = 3.0


@dataclass(slots=True)
class Transfers:
    """This maps transfer numbers to their start and acknowledgment times, by this machine's clock."""

    began_us: dict[int, int] = field(default_factory=dict)
    acknowledged_us: dict[int, int] = field(default_factory=dict)

    def violations_in(self, restored: Path, time_us: int) -> Iterator[str]:
        """Yield a message for each violated invariant of the bank in a database that was restored to `time_us`."""
        with closing(duckdb.connect()) as books:

            def execute(sql: str, parameters: Parameters = None) -> list[Row]:
                return books.execute(sql, parameters).fetchall()

            for table, columns in (("account", "id, balance"), ("ledger", "id, source, target, amount")):
                rows = _rows_of(restored, table)
                lists = ", ".join("unnest(?::BIGINT[])" for _ in columns.split(", "))
                values = [[row[at] for row in rows] for at in range(columns.count(",") + 1)]
                execute(f"CREATE TEMP TABLE {table} AS FROM (SELECT {lists}) AS t ({columns})", values)
            before = {number for number, at_us in self.acknowledged_us.items() if at_us <= time_us}
            yield from bank.audit(execute, ACCOUNTS, before)
            if late := [one for (one,) in execute("SELECT id FROM ledger") if self.began_us[one] > time_us]:
                yield f"early: {len(late)} transfers that began later, such as {min(late)}"


def _rows_of(restored: Path, table: str) -> list[Row]:
    """Return a table's rows from a restored database, or from all of its replication groups if it has any."""
    rows: list[Row] = []
    for place in list(restored.glob("groups/*")) or [restored]:
        with Database.open(place, threads=1) as database, database.session() as session:
            rows += session.execute(f"FROM {table}").fetchall()
    return rows


def with_files(place: NodeConfig) -> list[str]:
    """Return the arguments that start a node with `--allow-files`, so that its clients may name directories."""
    return [*node(place), "--allow-files"]


def _transfer(urls: list[str], numbers: Iterator[int], transfers: Transfers, stop: threading.Event) -> None:
    with closing(ReconnectingSession(urls, 0)) as session:
        while not stop.is_set():
            number, amount = next(numbers), random.randint(1, 50)
            source, target = random.sample(range(ACCOUNTS), 2)

            def work(
                number: int = number, amount: int = amount, source: int = source, target: int = target
            ) -> None:
                for account, change in sorted([(source, -amount), (target, amount)]):
                    session.execute(
                        "UPDATE account SET balance = balance + ? WHERE id = ?", [change, account]
                    )
                session.execute("INSERT INTO ledger VALUES (?, ?, ?, ?)", [number, source, target, amount])

            transfers.began_us[number] = now_us()
            try:
                error = transaction(session.execute, "BEGIN", work)
            except Error as lost:
                error = lost
            if error is None:
                transfers.acknowledged_us[number] = now_us()
            elif error.sqlstate in NODE_FAILURE_SQLSTATES | {"40001", "40P01"}:
                stop.wait(0.02)
            else:
                raise error


def _back_up(urls: list[str], stop: threading.Event, pause_s: float) -> None:
    with closing(ReconnectingSession(urls, 0)) as session:
        while not stop.wait(pause_s):
            with suppress(Error):  # The primary or the archive may be unavailable.
                session.execute("BACKUP")


def _fail_over_without_archive(cluster: Cluster, archive: Path, settings: Settings, report: Report) -> None:
    """Kill the primary while the archive is unavailable, and then bring both back.

    Its unarchived WAL then exists only on its own disk and on the replicas.
    """
    away = archive.rename(archive.with_name("away"))
    try:
        if settings.load_mb:
            rows = f"SELECT uuid() AS a, uuid() AS b FROM range({settings.load_mb * 10**6 // 32})"
            cluster["n1"].ask(f"CREATE TABLE load AS {rows}")
            cluster["n1"].ask("DROP TABLE load")
        time.sleep(settings.pause_s)
        primary = cluster.primary()
        primary.kill()
        report(f"      kill {primary.name}, the primary, while the store is away")
        time.sleep(settings.pause_s)
    finally:
        away.rename(archive)
    time.sleep(settings.pause_s)
    primary.start()
    cluster.wait_until_healthy()


def run_workload(folder: Path, settings: Settings, report: Report) -> tuple[Transfers, int, list[str]]:
    """Run the bank with faults while archiving to `folder/archive`.

    Return the transfers, the workload's start time, and the internal errors that the nodes have logged.
    """
    transfers, stop, archive = Transfers(), threading.Event(), folder / "archive"
    with Cluster(folder, 3, with_files) as cluster, ThreadPoolExecutor(_TELLERS + 1) as pool:
        groups = Groups(cluster, settings.groups)
        stage = WorkloadContext(cluster, groups, 0, settings.seed)
        bank.make_accounts(stage.make, ACCOUNTS)
        stage.make(f"SET GLOBAL archive = {quote_string(str(archive))}")
        stage.make("BACKUP")
        first_us, urls, numbers = now_us(), list(stage.urls.values()), itertools.count(1)
        turns = (urls[at:] + urls[:at] for at in range(_TELLERS))
        running = [pool.submit(_transfer, turn, numbers, transfers, stop) for turn in turns]
        running.append(pool.submit(_back_up, urls, stop, settings.pause_s))
        try:
            _fail_over_without_archive(cluster, archive, settings, report)
            groups.primaries()
            if settings.rounds:
                with Nemesis(
                    cluster, groups, [Fault.KILL], settings.seed, settings.rounds, report
                ) as trouble:
                    trouble.over.wait()
            _wait_for_archive(cluster, transfers)
            time.sleep(settings.pause_s)
            for one in cluster.nodes.values():
                one.kill()
        finally:
            stop.set()
        for done in running:
            done.result()
        return transfers, first_us, cluster.bugs()


def _wait_for_archive(cluster: Cluster, transfers: Transfers) -> None:
    """Wait until transfers succeed again, and the archive has caught up with them."""
    count = len(transfers.acknowledged_us)
    until(lambda: len(transfers.acknowledged_us) > count + _TELLERS)
    query = f"SELECT archived_until >= make_timestamptz({now_us()}) FROM duckraft.archive"
    until(lambda: cluster.primary().ask(query) == [(True,)])


def run(folder: Path, settings: Settings, tell: Report) -> list[str]:
    """Run the workload in an empty directory, restore random points in time, and return the violations found."""
    transfers, first_us, violations = run_workload(folder, settings, tell)
    copy, rng = folder / "restored", random.Random(settings.seed)

    def check(time_us: int | None) -> int:
        to = None if time_us is None else to_datetime(time_us)
        done = duckraft.restore(folder / "archive", copy, to=to, threads=1)
        time_us = time_us or done.time_us
        violations.extend(
            f"{format_time(time_us)}: {line}" for line in transfers.violations_in(copy, time_us)
        )
        shutil.rmtree(copy)
        return time_us

    last_us = check(None)
    acknowledged = transfers.acknowledged_us.values()
    tell(f"{len(acknowledged)} transfers acknowledged in {(max(acknowledged) - first_us) / 1e6:.0f} s")
    tell(f"all nodes were killed: the last {max(max(acknowledged) - last_us, 0) / 1e6:.1f} s are lost")
    # Every other restore point is near a commit, since a uniform choice often hits times without a primary.
    near = [
        at_us - rng.randrange(_NEAR_US) for at_us in acknowledged if first_us + _NEAR_US < at_us <= last_us
    ]
    for number in range(settings.moments):
        check(rng.choice(near) if number % 2 else rng.randint(first_us, last_us))
    tell(f"{settings.moments} moments restored, {len(violations)} things wrong")
    return violations


@click.command()
@click.option("--moments", default=100, show_default=True, type=click.IntRange(min=0))
@click.option("--rounds", default=8, show_default=True, type=click.IntRange(min=0), help="Further kills.")
@click.option(
    "--groups", default=0, type=click.IntRange(min=0), help="Spread the tables over so many groups."
)
@click.option(
    "--load-mb",
    default=0,
    type=click.IntRange(min=0),
    help="Load so much while the store is away. From 150 on, the journals are cut short meanwhile.",
)
@click.option("--seed", default=0, show_default=True, help="Of faults and moments.")
def main(**given: int) -> None:
    """Restore a bank workload to random points in time after node failures."""
    folder = Path(tempfile.mkdtemp(prefix="duckraft-moments-"))
    violations = run(folder, Settings(**given), click.echo)
    for line in violations[:20]:
        click.echo(f"  {line}")
    if violations:
        click.echo(f"see {folder}")
        raise SystemExit(1)
    shutil.rmtree(folder)


if __name__ == "__main__":
    main(prog_name="python -m tests.faults.cluster.moments")
