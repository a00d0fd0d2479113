"""This benchmark measures the latency that a bank's clients see during routine operations. An error is a fault.

It runs on three nodes and on four with groups, and also measures the resource use of idle nodes. The nodes under load
use TLS with each other. A wait is the latency of a whole transfer, from its first statement to the end of COMMIT.
"""

from __future__ import annotations

import time
from contextlib import contextmanager
from functools import partial

import click
import psutil

from duckraft.engine import crashpoints
from duckraft.engine.errors import Error
from tests.bench.harness.bench import SMALL_NODES, benchmark
from tests.bench.harness.contestants import REPLICAS, in_groups
from tests.bench.harness.meters import process_cpu_s
from tests.faults.cluster.bank import PAUSE_S, Bank
from tests.faults.cluster.children import children
from tests.faults.cluster.operations import DDL_STEPS, IN_SHARDS, Operator
from tests.proxy.certificates import make_certificate

PARTS = ("failover", "restart", "ddl", "reshard", "ddl-kill", "checkpoint", "idle")
"""The checkpoint is the last operation, because replicas stay busy with their own checkpoints for a while."""
_FAILOVERS, _LOAD_MB = 10, 280
_SETTLING_S, _IDLE_S = 30, 60
"""Some background work runs only once a minute."""
_PAYLOAD = " || ".join(f"md5(range || '{part}')" for part in range(4))
_ROW_BYTES = 8 + 4 * 32


class Operations:
    """Each public method runs one part on a cluster under load."""

    def __init__(self, bench, contestant, operator, bank, megabytes):
        self._bench, self._contestant, self._operator, self._bank = bench, contestant, operator, bank
        self._megabytes, self._loaded_mb = megabytes, 0
        operator.ask("CREATE TABLE large (id BIGINT, payload VARCHAR) SHARD BY HASH (id)")

    def failover(self):
        self._fail_over("planned failovers")
        self._load(min(_LOAD_MB, self._megabytes))
        self._fail_over(f"planned failovers after a load of {self._loaded_mb} MB")

    def restart(self):
        with self._watching("rolling restart", disconnects=True):
            self._operator.restart()

    def ddl(self):
        with self._watching("ADD COLUMN"):
            self._operator.ask("ALTER TABLE account ADD COLUMN owner VARCHAR")
            self._operator.ask("ALTER TABLE transfer ADD COLUMN fee INT DEFAULT 0")

    def reshard(self):
        bounds = "VALUES LESS THAN (50), (100), (150), MAXVALUE"
        with self._watching("resharding"):
            self._operator.ask(f"ALTER TABLE account SHARD BY RANGE (id) ({bounds})")
            self._operator.ask("CONFIRM TASK 1")

    def ddl_kill(self):
        for step in DDL_STEPS if self._contestant.groups else IN_SHARDS:
            took_s = self._operator.kill_during_ddl(step, self._bank)
            self._bench.record(f"SIGKILL at {step}: writes resume", self._contestant, took_s, "s")

    def checkpoint(self):
        self._load(self._megabytes)
        with self._watching(f"checkpoint of {self._loaded_mb} MB"):
            # DuckDB rewrites a row group's column if any of its values has changed.
            self._operator.ask("UPDATE large SET payload = reverse(payload) WHERE id % 5000 = 0")
            self._operator.cluster.primary().ask("CHECKPOINT")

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
        """Record the longest wait and the errors of clients during the block.

        With `disconnects`, nodes stop meanwhile, so lost connections do not count as errors.
        """
        bench, contestant = self._bench, self._contestant
        self._bank.take()
        began_s = time.monotonic()
        try:
            yield
        except Error as error:
            bench.fail(contestant, [f"{name} failed with {error.sqlstate}: {error.message}"])
        took_s, seen = time.monotonic() - began_s, self._bank.take()
        bench.record(f"{name}: longest wait", contestant, seen.longest_s, "s")
        bench.record(f"{name}: duration", contestant, took_s, "s")
        errors = seen.without_disconnects() if disconnects else seen.errors
        bench.fail(
            contestant, [f"{name}: {count} × {key}: {seen.messages[key]}" for key, count in errors.items()]
        )


@benchmark(runs=1)
@click.argument("parts", nargs=-1, type=click.Choice(PARTS))
@click.option("--nodes", "sizes", multiple=True, default=(3, 4), type=click.IntRange(min=3))
@click.option("--megabytes", default=1000, help="Of the table that is checkpointed.")
@click.option("--pause", default=PAUSE_S, help="Seconds of each client between two transfers.")
def operations(bench, parts, sizes, megabytes, pause):
    """Measure client errors and latency during routine operations. More than three nodes form groups."""
    serve = partial(bench.serve, forms_groups=True, failure_timeout=None, **SMALL_NODES)
    events = [part for part in parts or PARTS if part != "idle"]
    layouts = [in_groups(nodes, 3) if nodes > 3 else REPLICAS for nodes in sizes] if events else []
    armed = bench.enter_context(bench.scratch())
    certificate, key = make_certificate(bench.enter_context(bench.scratch()))
    tls = [f"--node-tls-certificate={certificate}", f"--node-tls-key={key}", f"--node-tls-ca={certificate}"]
    for one in bench.turns(bench.contestants(*layouts)):
        with serve(one, options=tls, environment={crashpoints.VARIABLE: f"@{armed}"}) as deployment:
            with Bank(deployment.cluster, pause) as bank:
                run = Operations(bench, one, Operator(deployment.cluster, armed), bank, megabytes)
                time.sleep(3)  # The first statements compile their plans.
                for part in events:
                    getattr(run, part.replace("-", "_"))()
            bench.fail(one, bank.wrong())
    if "idle" in (parts or PARTS):
        for one in bench.turns(bench.contestants(in_groups(6, 3))):
            with serve(one) as deployment:
                _measure_idle(bench, one, deployment.cluster)


def _measure_idle(bench, contestant, cluster):
    Bank(cluster)  # This creates its distributed tables.
    for node in cluster.nodes.values():
        node.ask("SELECT sum(balance) FROM account")
    time.sleep(_SETTLING_S)
    processes = [
        one for node in cluster.nodes.values() for one in (node.process_id, *children(node.process_id))
    ]
    before_s = sum(map(process_cpu_s, processes))
    time.sleep(_IDLE_S)
    share = (sum(map(process_cpu_s, processes)) - before_s) / _IDLE_S
    memory_mb = sum(psutil.Process(one).memory_full_info().pss for one in processes) / 2**20
    bench.record("six idle nodes: CPU", contestant, 100 * share, "% of a core")
    bench.record("six idle nodes: PSS", contestant, memory_mb, "MB")
