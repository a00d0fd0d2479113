"""This benchmark measures the errors and latency that a bank's clients see during routine operations.

It runs on three nodes and on four with groups, and also measures the resource use of idle nodes. The nodes under load
use TLS with each other. A wait is the latency of a whole transfer, from its first statement to the end of COMMIT.
"""

from __future__ import annotations

import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

import click

from duckraft.engine.errors import Error
from tests.faults.cluster.bank import PAUSE_S, Bank
from tests.faults.cluster.children import children
from tests.faults.cluster.operations import DDL_STEPS, IN_SHARDS, operated_cluster

from .flood import encrypted
from .group_cluster import process_cpu_s

WAIT_S, DDL_S, KILL_S = 1.0, 3.0, 1.0
IDLE_SHARE, IDLE_MB = 0.15, 900
_FAILOVERS, _KILLS = 10, 5
_LOAD_MB = 280
_SETTLING_S, _IDLE_S = 30, 60
"""Some background work runs only once a minute."""
_PAYLOAD = " || ".join(f"md5(range || '{part}')" for part in range(4))
_ROW_BYTES = 8 + 4 * 32
PARTS = ("failover", "restart", "ddl", "reshard", "ddl-kill", "kill", "cpu", "checkpoint", "idle")
"""The checkpoint is the last operation, because replicas stay busy with their own checkpoints for a while."""


class Run:
    """This runs the operations on one cluster. `missed` names those that have not met their goal."""

    def __init__(self, operator, bank, megabytes, minutes):
        self._operator, self._bank, self._megabytes, self._minutes = operator, bank, megabytes, minutes
        self._loaded_mb = 0
        self.missed = []
        operator.ask("CREATE TABLE large (id BIGINT, payload VARCHAR) SHARD BY HASH (id)")

    def failover(self):
        self._fail_over(f"{_FAILOVERS} planned failovers")
        self._load(min(_LOAD_MB, self._megabytes))
        self._fail_over(f"{_FAILOVERS} more, right after a load of {self._loaded_mb} MB")

    def restart(self):
        with self._watching("rolling restart", disconnects=True):
            self._operator.restart()

    def ddl(self):
        with self._watching("ADD COLUMN, twice"):
            self._operator.ask("ALTER TABLE account ADD COLUMN owner VARCHAR")
            self._operator.ask("ALTER TABLE transfer ADD COLUMN fee INT DEFAULT 0")

    def reshard(self):
        with self._watching("reshard"):
            self._operator.ask(
                "ALTER TABLE account SHARD BY RANGE (id) (VALUES LESS THAN (50), (100), (150), MAXVALUE)"
            )
            self._operator.ask("CONFIRM TASK 1")

    def checkpoint(self):
        self._load(self._megabytes)
        with self._watching(f"checkpoint that rewrites {self._loaded_mb} MB"):
            # DuckDB rewrites a row group's column if any of its values has changed.
            self._operator.ask("UPDATE large SET payload = reverse(payload) WHERE id % 5000 = 0")
            self._operator.cluster.primary().ask("CHECKPOINT")

    def ddl_kill(self):
        for step in DDL_STEPS if len(self._operator.cluster.nodes) > 3 else IN_SHARDS:
            took_s = self._operator.kill_during_ddl(step, self._bank)
            self._report(
                f"SIGKILL at {step}", f"writes resume {took_s:.2f} s after the kill", took_s <= DDL_S
            )

    def cpu(self):
        before = self._operator.terms()
        self._bank.take()
        with _cpu_burners(2):
            time.sleep(60 * self._minutes)
        changes, seen = self._operator.terms() - before, self._bank.take()
        name = f"{self._minutes:g} minutes beside two CPU burners"
        self._report(name, f"{changes} changes of primary, {_text(seen, seen.errors)}", not changes)

    def kill(self):
        times = sorted(self._operator.kill_primary(self._bank) for _ in range(_KILLS))
        median_s = statistics.median(times)
        text = f"next write on all other nodes after {median_s:.2f} s (median), {times[-1]:.2f} s (longest)"
        self._report(f"{_KILLS} SIGKILLs of the primary", text, median_s <= KILL_S)

    def _fail_over(self, name):
        with self._watching(name):
            for turn in range(_FAILOVERS):
                self._operator.fail_over(turn)
                time.sleep(1)

    def _load(self, total_mb):
        first, end = (megabytes * 10**6 // _ROW_BYTES for megabytes in (self._loaded_mb, total_mb))
        self._operator.ask(f"INSERT INTO large SELECT range, {_PAYLOAD} FROM range({first}, {end})")
        self._loaded_mb = total_mb

    @contextmanager
    def _watching(self, name, *, disconnects=False):
        """Report the errors and the longest latency that clients see during the block.

        With `disconnects`, nodes stop meanwhile, so lost connections do not count as errors.
        """
        self._bank.take()
        began_s, failure = time.monotonic(), ""
        try:
            yield
        except Error as error:
            failure = f"; failed with {error.sqlstate}: {error.message}"
        took_s, seen = time.monotonic() - began_s, self._bank.take()
        errors = seen.without_disconnects() if disconnects else seen.errors
        is_met = not errors and not failure and seen.longest_s <= WAIT_S
        self._report(name, f"{_text(seen, errors)} in {took_s:.1f} s{failure}", is_met)
        for key, count in errors.items():
            click.echo(f"      {count} × {key[1]} on {key[0]}: {seen.messages[key]}")

    def _report(self, name, text, is_met):
        click.echo(f"  {name:44} {text}{'' if is_met else '  MISSED'}")
        if not is_met:
            self.missed.append(name)


def _text(seen, errors):
    longest = f"longest wait {seen.longest_s:.2f} s ({seen.longest_on})"
    return f"{errors.total()} errors, {longest}, {seen.transfers} transfers"


@contextmanager
def _cpu_burners(count):
    with ExitStack() as running:
        for _ in range(count):
            running.callback(
                running.enter_context(subprocess.Popen([sys.executable, "-c", "while True: pass"])).kill
            )
        yield


def _run_operations(folder, nodes, parts, megabytes, minutes, pause):
    """Run the named operations on a new cluster under load, and return whether all goals were met.

    Raises ClickException if the data is wrong.
    """
    click.echo(f"{nodes} nodes{' with groups' if nodes > 3 else ''}")
    with operated_cluster(folder, nodes, encrypted(folder)) as operator:
        with Bank(operator.cluster, pause) as bank:
            run = Run(operator, bank, megabytes, minutes)
            time.sleep(3)  # The first statements compile their plans.
            for part in parts:
                getattr(run, part.replace("-", "_"))()
        if wrong := bank.wrong() + operator.cluster.bugs():
            raise click.ClickException(f"{'; '.join(wrong)}. Data and logs are in {folder}")
    click.echo("  every node has all acknowledged transfers, and the right balances")
    return not run.missed


def _idle(folder):
    """Measure the CPU and memory use of six idle nodes, and return whether both goals are met."""
    with operated_cluster(folder, 6) as operator:
        Bank(operator.cluster)
        for node in operator.cluster.nodes.values():
            node.ask("SELECT sum(balance) FROM account")
        time.sleep(_SETTLING_S)
        nodes = [node.process_id for node in operator.cluster.nodes.values()]
        processes = [*nodes, *(child for one in nodes for child in children(one))]
        before_s = sum(map(process_cpu_s, processes))
        time.sleep(_IDLE_S)
        share, pss_mb = (
            (sum(map(process_cpu_s, processes)) - before_s) / _IDLE_S,
            sum(map(_pss_mb, processes)),
        )
    cpu, memory = ("" if is_met else "  MISSED" for is_met in (share <= IDLE_SHARE, pss_mb <= IDLE_MB))
    click.echo(f"6 idle nodes with distributed tables, {len(processes)} processes")
    click.echo(f"  {share:.1%} of one core{cpu}\n  {pss_mb:.0f} MB (PSS){memory}")
    return not (cpu or memory)


def _pss_mb(process):
    return (
        int(re.search(r"^Pss: +(\d+)", Path(f"/proc/{process}/smaps_rollup").read_text(), re.MULTILINE)[1])
        / 1024
    )


@click.command()
@click.argument("parts", nargs=-1, type=click.Choice(PARTS))
@click.option(
    "--nodes", "sizes", multiple=True, default=(3, 4), show_default=True, type=click.IntRange(min=3)
)
@click.option("--megabytes", default=1000, show_default=True, help="Of the table that is checkpointed.")
@click.option("--minutes", default=10.0, show_default=True, help="Beside the CPU burners.")
@click.option(
    "--pause", default=PAUSE_S, show_default=True, help="Seconds of each client between two transfers."
)
@click.option("--keep", is_flag=True, help="Keep the data and logs.")
def operations(parts, sizes, megabytes, minutes, pause, keep):
    """Measure client errors and latency during routine operations; exit 1 if a goal is missed."""
    root = Path(tempfile.mkdtemp(prefix="duckraft-operations-"))
    events = [part for part in parts or PARTS if part != "idle"]
    met = [
        _run_operations(Path(tempfile.mkdtemp(dir=root)), nodes, events, megabytes, minutes, pause)
        for nodes in sizes
        if events
    ]
    if "idle" in (parts or PARTS):
        met.append(_idle(Path(tempfile.mkdtemp(dir=root))))
    if keep:
        click.echo(f"data and logs are in {root}")
    else:
        shutil.rmtree(root)
    raise SystemExit(0 if all(met) else 1)
