"""The soak runs every feature at once on four nodes in two groups of three, through one event after another."""

import itertools
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

import click

from duckraft.engine.errors import Error
from tests.bench.harness.bench import SMALL_NODES, benchmark
from tests.bench.harness.contestants import in_groups
from tests.engine.cdc.kafka.broker import Broker, wait_for
from tests.faults.cluster.deployments import wait_for_groups
from tests.faults.cluster.orders import Orders

from . import report
from .clients import Client
from .events import EVENTS, HARMS_NODE
from .ledger import Ledger

_NODES, _TTL_S, _REST_S, _SAMPLE_S = 4, 300, 20, 5
_ORDERS = Orders("usual", "bigint", 0)
_BY_STATUS = "SELECT status, count(*), sum(amount) FROM orders GROUP BY 1"


class Soak:
    """A `Soak` has what its clients share. `errors` has one message for each kind of statement and SQLSTATE."""

    def __init__(self, deployment, topic, log):
        self.deployment, self.cluster, self.topic, self._log = deployment, deployment.cluster, topic, log
        self.ledger, self.is_over = Ledger(), threading.Event()
        self.timings, self.samples, self.errors, self.messages = [], [], {}, 0
        self._target, self._ask = deployment.at("n1"), self.cluster["n1"].ask

    def create(self):
        """Create the table with all that depends on it."""
        archive = self.cluster["n1"].place.folder.with_name("archive")
        _ORDERS.create(self._target)
        self._ask("CREATE ROLE dashboard")
        for table in ("orders", "daily"):
            self._ask(f"CREATE POLICY own ON {table} USING (tenant = current_setting('app.tenant')::INT)")
            self._ask(f"ALTER TABLE {table} ENABLE ROW LEVEL SECURITY")
            self._ask(f"GRANT SELECT ON {table} TO dashboard")
        self._ask(f"CREATE INCREMENTAL MATERIALIZED VIEW by_status AS {_BY_STATUS}")
        self._ask(f"ALTER TABLE orders SET (ttl = '{_TTL_S} seconds', ttl_column = 'created')")
        self._ask(f"SET GLOBAL archive = '{archive}'")
        self._ask("SET GLOBAL archive_backup_interval = '10min'")
        self._ask(f"CREATE SOURCE s INTO orders FROM KAFKA ({self.topic.options}) FORMAT JSON")

    def run(self, seconds, events, period_s):
        """Run the clients and the events, and return the statements on healthy nodes during each kind of event."""
        steps = [(name, Client.produce, period_s) for name in self.cluster.nodes]
        steps += [(name, Client.read, period_s / 4) for name in self.cluster.nodes]
        steps += [("", Client.post, period_s), ("", Client.publish, period_s)]
        by_event, ends_s = defaultdict(list), time.monotonic() + seconds
        turns = zip(
            itertools.chain(["start", "none"], itertools.cycle(events)), itertools.cycle(self.cluster.nodes)
        )
        with ThreadPoolExecutor(len(steps) + 1) as pool:
            threads = [pool.submit(Client(self, name).repeat, *step) for name, *step in steps]
            threads.append(pool.submit(self._sample))
            try:
                while time.monotonic() < ends_s and not any(thread.done() for thread in threads):
                    event, name = next(turns)
                    by_event[event] += self._disturb(event, name)
            finally:
                self.is_over.set()
                count = len(self.timings)
        for thread in threads:
            thread.result()
        by_event[event] += self.timings[count:]
        return by_event

    def audit(self):
        """Compare the table, the views, the replicas and a restore with the ledger, and return the differences."""
        ask = self._ask
        wait_for(ask, "SELECT sum(next_offset) FROM pg_ingest.offsets", [(self.messages,)], 1)
        ask("ALTER TABLE orders RESET (ttl)")
        expired_at, ((now,),) = time.time() - _TTL_S, ask("SELECT now()::TEXT")
        found = self.ledger.violations(ask, "orders", expired_at) + _ORDERS.view_faults(self._target)
        if ask("FROM by_status") != self._target.query(_BY_STATUS):
            found.append("by_status differs from its query")
        found += [
            f"rejected: {row}" for row in ask("SELECT reason, count(*) FROM pg_ingest.rejects GROUP BY 1")
        ]
        found += [f"replica: {row}" for row in ask("CHECK REPLICAS") if "same" not in row]
        ask("BACKUP")
        ask(f"RESTORE TABLE orders AS OF '{now}' AS restored")
        return found + self.ledger.violations(ask, "restored", expired_at)

    def _disturb(self, event, name):
        """Cause an event and let the cluster recover. Return the statements that healthy nodes have ended meanwhile."""
        count, began = len(self.timings), time.strftime("%T")
        try:
            EVENTS.get(event, lambda _: None)(self.cluster[name])
        except Error as error:
            self.errors[event, error.sqlstate] = error.message
        self.cluster.wait_until_healthy()
        wait_for_groups(self.cluster)
        time.sleep(_REST_S)
        timings = [
            timing for timing in self.timings[count:] if event not in HARMS_NODE or timing.node != name
        ]
        longest = max(timings, key=lambda timing: timing.took_s)
        self._log(f"{began} {event} at {name}: longest {longest}; {dict(self.samples[-1])}")
        return timings

    def _sample(self):
        while not self.is_over.wait(_SAMPLE_S):
            self.samples.append(report.sample(self.cluster))


@benchmark(runs=1)
@click.option("--minutes", default=60.0)
@click.option("--period", "period_s", default=3.0, help="Seconds between a producer's batches.")
@click.option("--event", "events", multiple=True, default=list(EVENTS), type=click.Choice(list(EVENTS)))
def soak(bench, minutes, period_s, events):
    """Run all features under faults, and compare the data with a ledger. --verbose shows each event."""
    resources = SMALL_NODES | {"memory_limit": "1GB", "small_disks": True, "disk_size": "2g"}
    for one in bench.turns(bench.contestants(in_groups(_NODES, 3))):
        with Broker() as broker, bench.serve(one, api=True, failure_timeout="3s", **resources) as deployment:
            run = Soak(deployment, broker.topic(_NODES), bench.log)
            run.create()
            for event, timings in run.run(60 * minutes, events, period_s).items():
                for figure, value, unit in report.waits(timings):
                    bench.record(f"{event}: {figure}", one, value, unit)
            for figure, value, unit in report.growth(run.samples):
                bench.record(figure, one, value, unit)
            for (kind, sqlstate), message in sorted(run.errors.items()):
                click.echo(f"{kind} {sqlstate}: {message}", err=True)
                bench.check(one, kind not in EVENTS, f"the event {kind} has failed: {message}")
            bench.record("batches", one, len(run.ledger.batches))
            bench.fail(one, run.audit()[:20])
