"""This benchmark runs pgbench's TPC-B-like script, four writes and a read, on a server and on PostgreSQL.

Both fsync each commit. duckraft is restarted for each run, and the first seconds are reported separately. PostgreSQL
stays up.
"""

from __future__ import annotations

import re
import statistics
import subprocess

import click

from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import POSTGRESQL, SERVER

MODES = ("simple", "extended", "prepared")
"""pgbench sends a statement as plain text, with parameters, or as a prepared statement."""
COLD_S = 10


def run_pgbench(dsn: str, *options: object) -> str:
    """Run pgbench to completion, and return its output. Raises ClickException if it or any transaction fails."""
    command = ["pgbench", *map(str, options), dsn]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode or re.search(r"^number of failed transactions: [1-9]", done.stdout, re.MULTILINE):
        raise click.ClickException(f"{' '.join(command)} failed: {done.stdout}{done.stderr}")
    return done.stdout


def pgbench_rate(dsn: str, seconds: int, *options: str) -> float:
    """Return the transactions per second of eight clients with prepared statements."""
    output = run_pgbench(dsn, "-n", "-c", 8, "-M", "prepared", "-T", seconds, *options)
    return float(re.search(r"^tps = ([0-9.]+)", output, re.MULTILINE)[1])


@benchmark(runs=3)
@click.option("--scale", default=1, type=click.IntRange(min=1), help="Branches, each of 100,000 accounts.")
@click.option("--shards", default=4)
@click.option("--clients", default=8, type=click.IntRange(min=1))
@click.option("--seconds", default=10, type=click.IntRange(min=1), help=f"Of a run after its first {COLD_S}.")
@click.option("--mode", "modes", type=click.Choice(MODES), multiple=True, default=("simple", "prepared"))
def pgbench(bench, scale, shards, clients, seconds, modes):
    """Run pgbench's TPC-B-like transactions after a restart, compared with PostgreSQL."""
    contestants = bench.contestants(POSTGRESQL, SERVER)
    deployments = {one: bench.enter_context(bench.serve(one, shards=shards)) for one in contestants}
    for deployment in deployments.values():
        run_pgbench(deployment.target.dsn, "-i", "-q", "-s", scale)
    for mode in modes:
        for one in bench.turns(contestants):
            if cluster := deployments[one].cluster:
                bench.check(one, cluster["n1"].stop() == 0, "the server did not stop cleanly")
                cluster["n1"].start()
                cluster.wait_until_healthy()
            spans_s = _transactions(
                bench, deployments[one].target.dsn, "-c", clients, "-T", COLD_S + seconds, "-M", mode
            )
            warm_at = min(began for began, _ in spans_s) + COLD_S
            cold = sum(began + took < warm_at for began, took in spans_s)
            bench.record(f"{mode}: first {COLD_S} s", one, cold / COLD_S, "transactions/s")
            bench.record(f"{mode}: then", one, (len(spans_s) - cold) / seconds, "transactions/s")
            bench.record(f"{mode}: latency", one, 1000 * statistics.median(took for _, took in spans_s), "ms")


def _transactions(bench, dsn, *options):
    """Run pgbench, and return the start time and the seconds of each transaction."""
    with bench.scratch() as folder:
        run_pgbench(dsn, *options, "-l", "--log-prefix", folder / "log")
        lines = [line.split() for file in folder.iterdir() for line in file.read_text().splitlines()]
    return [
        (int(epoch_s) + (int(epoch_us) - int(took_us)) / 1e6, int(took_us) / 1e6)
        for _, _, took_us, _, epoch_s, epoch_us in lines
    ]
