"""These benchmarks measure what archiving to a directory costs writes, and how long backups and restores take.

The archive lags the writes by a second. Each turn therefore warms up for that long before it is timed, and the next
turn waits until the archive has caught up, so that a turn pays for as much archiving as it causes.
"""

from __future__ import annotations

import itertools
import math
import random
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from functools import partial

import click

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.proxy.client import connect_remote
from tests.bench.harness.bench import SMALL_NODES, benchmark
from tests.bench.harness.contestants import EMBEDDED, REPLICAS
from tests.bench.harness.meters import Loop, run_for, running, timed
from tests.bench.harness.waits import TIMEOUT_S
from tests.bench.writes.points import ACCOUNTS, FILL_ACCOUNTS
from tests.faults.cluster.processes import WAIT_TIMEOUT_S

_WARM_UP_S, _INSERTING_S = 1.0, 3.0
_ACCOUNTS, _TELLERS, _LOAD_ROWS, _STEP_ROWS = 10_000, 6, 100_000, 200_000
_PAYLOAD = " || ".join(f"md5((i * 4 + {part})::VARCHAR)" for part in range(4))
_SUMMARY = "SELECT count(*), bit_xor(hash(id, payload)) FROM big"

_seconds = click.option("--seconds", default=2.0, help="How long a turn is timed.")


@click.group()
def archive():
    """Measure the cost of archiving, and backup and restore times."""


def _catch_up(ask):
    """Wait until the archive has a base backup and all commits so far. Raises TimeoutError."""
    began_s, waited_s = time.monotonic(), 0.0
    while not ask(f"FROM duckraft.archive WHERE last_backup_at IS NOT NULL AND lag_s < {waited_s}"):
        if (waited_s := time.monotonic() - began_s) > TIMEOUT_S:
            raise TimeoutError(f"the archive does not catch up: {ask('FROM duckraft.archive')}")
        time.sleep(0.05)


def _compare(bench, version, figure, ask, preparation, loops, seconds):
    """Record the loops' throughput without and with an archive. The `preparation` statements precede each turn."""
    archived = version.variant("archived")
    for one in bench.turns([version.variant("not archived"), archived]):
        with bench.scratch() as folder:
            for sql in preparation:
                ask(sql)
            if one == archived:
                ask(f"SET GLOBAL archive = '{folder / 'archive'}'")
            run_for(_WARM_UP_S, loops)
            run_for(seconds, loops)
            bench.record(figure, one, sum(loop.rate for loop in loops), "a second")
            if one == archived:
                bench.record("the archive's lag", one, ask("SELECT lag_s FROM duckraft.archive")[0][0], "s")
                _catch_up(ask)
                ask("RESET GLOBAL archive")


@benchmark(runs=7)
@_seconds
def loads(bench, seconds):
    """Load Parquet files into an embedded database, without and with an archive."""
    file = bench.enter_context(bench.scratch()) / "rows.parquet"
    columns = "i AS id, md5(i::VARCHAR) AS text, (hash(i) % 10000) / 100 AS amount"
    table = "CREATE TABLE loaded (id BIGINT, text VARCHAR, amount DOUBLE) SHARD BY HASH (id)"
    preparation = ("DROP TABLE IF EXISTS loaded", table, "CHECKPOINT")
    for version in bench.contestants(EMBEDDED):
        with bench.embed(version) as worker:
            worker.execute(f"COPY (SELECT {columns} FROM range({_LOAD_ROWS}) r(i)) TO '{file}'")
            loops = [Loop(partial(worker.execute, f"COPY loaded FROM '{file}'"))]
            _compare(
                bench, version, f"loads of {_LOAD_ROWS:,} rows", worker.execute, preparation, loops, seconds
            )


@benchmark(runs=7)
@_seconds
def transfers(bench, seconds):
    """Run bank transfers from six clients on three nodes, without and with an archive."""
    for version in bench.contestants(REPLICAS):
        with bench.serve(version, failure_timeout="5s", **SMALL_NODES) as deployment, ExitStack() as stack:
            ask, loops = deployment.cluster.primary().ask, []
            ask(f"{ACCOUNTS} SHARD BY HASH (id)")
            ask(FILL_ACCOUNTS.format(_ACCOUNTS))
            for node in itertools.islice(itertools.cycle(deployment.cluster.nodes.values()), _TELLERS):
                remote = stack.enter_context(connect_remote(node.place.url_for(WAIT_TIMEOUT_S)))
                loops.append(Loop(partial(_transfer, stack.enter_context(remote.session()))))
            _compare(bench, version, "transfers", ask, ["CHECKPOINT"], loops, seconds)


def _transfer(session):
    """Transfer money between two random accounts in a transaction, retrying after retryable errors."""
    pair = sorted(random.sample(range(_ACCOUNTS), 2))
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


@benchmark(runs=1, in_process=True)
@click.option("--megabytes", default=1000, type=click.IntRange(min=1))
def large(bench, megabytes):
    """Time base backups, a full restore, VERIFY BACKUP and RESTORE TABLE for a large embedded database."""
    for one in bench.turns([EMBEDDED]):
        with bench.scratch() as folder, Database.open(folder / "data") as database:
            ask = partial(_rows, database.session())
            rows = _fill(ask, folder / "data" / "shards", megabytes)
            _back_up(bench, "first backup", folder, ask, f"SET GLOBAL archive = '{folder / 'archive'}'")
            _insert(ask, rows, rows := rows + rows // 100)
            _catch_up(ask)
            _back_up(bench, "backup with 1% more rows", folder, ask, "BACKUP")
            restore = [
                sys.executable,
                "-m",
                "duckraft.shell",
                "restore",
                folder / "archive",
                folder / "restored",
            ]
            bench.record("duckraft restore", one, timed(subprocess.check_output, restore), "s")
            with Database.open(folder / "restored") as restored:
                bench.check(
                    one, _rows(restored.session(), _SUMMARY) == ask(_SUMMARY), "the restore has wrong rows"
                )
            bench.record("VERIFY BACKUP", one, timed(ask, "VERIFY BACKUP"), "s")
            _restore_table(bench, database, ask, rows)


def _rows(session, sql):
    return session.execute(sql).fetchall()


def _megabytes(folder, pattern):
    return sum(file.stat().st_size for file in folder.glob(pattern)) / 1e6


def _fill(ask, shards, megabytes):
    """Create the tables, fill `big` until the shard files reach the given size, and return its row count."""
    for table in ("big", "other"):
        ask(f"CREATE TABLE {table} (id BIGINT, payload VARCHAR) SHARD BY HASH (id)")
    rows = 0
    while (size := _megabytes(shards, "*.duckdb")) < megabytes:
        _insert(ask, rows, rows := rows + _STEP_ROWS * (5 if size + 200 < megabytes else 1))
    return rows


def _insert(ask, first, end):
    ask(f"INSERT INTO big SELECT i, {_PAYLOAD} FROM range({first}, {end}) r(i)")
    ask("CHECKPOINT")


def _back_up(bench, figure, folder, ask, sql):
    blocks = "archive/*/blocks/*/*"
    before = _megabytes(folder, blocks)
    bench.record(figure, EMBEDDED, timed(ask, sql), "s")
    bench.record(f"{figure}: uploaded", EMBEDDED, _megabytes(folder, blocks) - before, "MB")


def _restore_table(bench, database, ask, rows):
    """Drop a table while clients insert into it, and restore it while other clients insert into a second table."""
    keys, acknowledged = itertools.count(rows), {"big": {}, "other": {}}

    def insert(session, table):
        key, began_at = next(keys), time.time()
        with suppress(Error):  # The table is dropped meanwhile.
            session.execute(f"INSERT INTO {table} VALUES (?, 'new')", [key])
            acknowledged[table][key] = began_at, time.time()

    def inserting(table):
        return running([Loop(partial(insert, database.session(), table)) for _ in range(2)])

    loaded = ask(_SUMMARY)
    with inserting("other"):
        with inserting("big"):
            time.sleep(_INSERTING_S)
            ask("DROP TABLE big")
        restored_at = time.time()
        moment = math.floor((restored_at - 1) * 1000) / 1000
        took_s = timed(ask, f"RESTORE TABLE big AS OF '{datetime.fromtimestamp(moment, UTC)}'")
    bench.record("RESTORE TABLE under load", EMBEDDED, took_s, "s")
    waits_s = [ended - began for began, ended in acknowledged["other"].values() if ended > restored_at]
    bench.record("longest insert meanwhile", EMBEDDED, max(waits_s, default=took_s), "s")
    found = {key for (key,) in ask(f"SELECT id FROM big WHERE id >= {rows}")}
    must = {key for key, (_, ended) in acknowledged["big"].items() if ended < moment}
    may = {key for key, (began, _) in acknowledged["big"].items() if began <= moment}
    is_right = must and must <= found <= may and ask(f"{_SUMMARY} WHERE id < {rows}") == loaded
    bench.check(EMBEDDED, is_right, "RESTORE TABLE has restored wrong rows")


for command in (loads, transfers, large):
    archive.add_command(command)
