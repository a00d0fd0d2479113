"""These benchmarks load the `usual` table with its rollup from a mock Kafka cluster and over HTTP."""

from __future__ import annotations

import gzip
import itertools
import json
import random
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from http.client import HTTPException
from pathlib import Path

import click

from duckraft.engine.errors import Error
from duckraft.proxy.api.messages import JSON, NDJSON
from duckraft.proxy.node.ports import free_ports
from tests.engine.cdc.kafka.broker import Broker, wait_for
from tests.engine.cdc.kafka.order_events import PARTITIONS, OrderEvents
from tests.faults.cluster.processes import Cluster, alone, node
from tests.proxy.api.client import Api

from .change_forms import Write
from .change_tables import Orders, Target
from .group_cluster import process_cpu_s, wait_for_groups
from .keyed_table import address

_ORDERS = Orders("usual", "bigint", 0)
_COMMITTED = "SELECT sum(next_offset) FROM pg_ingest.offsets"
_FAILURE_TIMEOUT_S, _PATIENCE_S, _REQUEST_EVENTS = 5, 600, 5000
_JSON = '{{"tenant":{},"id":{},"created":"{}","status":"{}","amount":{},"details":{}}}'


@click.group()
def sources():
    """Benchmark Kafka sources and the HTTP API."""


@contextmanager
def deployed(layout, options=("--allow-files",)):
    """Yield a server, or three nodes with two groups of three replicas, and the ports of their APIs."""
    size = 1 if layout == "server" else 3
    ports = free_ports(4 * size)
    api_ports = {f"n{number}": ports[-number] for number in range(1, size + 1)}

    def program(place):
        return [
            *(alone if size == 1 else node)(place),
            *options,
            "--api",
            f"127.0.0.1:{api_ports[place.name]}",
        ]

    timeout = f"{_FAILURE_TIMEOUT_S}s" if size > 1 else None
    with (
        tempfile.TemporaryDirectory() as folder,
        Cluster(Path(folder), size, program, failure_timeout=timeout, ports=ports) as cluster,
    ):
        for name, members in {"a": "n2, n3, n1", "b": "n3, n1, n2"}.items() if size > 1 else ():
            cluster["n1"].ask(f"CREATE REPLICATION GROUP {name} ON NODES ({members})")
        wait_for_groups(cluster)
        _ORDERS.create(Target("duckraft", address(cluster, "n1"), " ON GROUPS (a, b)" * (size > 1)))
        yield cluster, api_ports
        if bugs := cluster.bugs():
            raise click.ClickException("; ".join(bugs))


def create_source(cluster, topic, envelope):
    cluster["n1"].ask(
        f"CREATE SOURCE s INTO orders FROM KAFKA ({topic.options}) FORMAT JSON ENVELOPE {envelope}"
    )


def _inject_fault(cluster, fault, rng):
    """Cause a fault, and wait until all nodes are back."""
    victim = rng.choice(list(cluster.nodes.values()))
    if fault == "kill":
        victim.kill()
        victim.start()
    elif fault == "pause":
        victim.pause()
        time.sleep(4 * _FAILURE_TIMEOUT_S)
        victim.resume()
    else:
        ((leader,), *_) = victim.ask("SELECT primary_node FROM duckraft.groups ORDER BY random()")
        for attempt in itertools.count():
            try:
                victim.ask(f"DRAIN NODE {leader}")
                break
            except Error:  # No replica may have caught up yet.
                if attempt == 20:
                    raise
                time.sleep(1)
        victim.ask(f"RESUME NODE {leader}")
    cluster.wait_until_healthy()
    wait_for_groups(cluster)


class _HttpProducer:
    """This producer repeats each request on any node until it is answered, and a tenth of them once more later."""

    def __init__(self, ports, events):
        self.counts, self._ports, self._events, self._answered = Counter(), [*ports.values()], events, []

    def send(self, count):
        """Send events as loads and deletions. Each bad one is in a request of its own, between good rows."""
        for start in range(0, count, _REQUEST_EVENTS):
            latest, late, self._answered = {}, self._answered, []
            for tenant, id_, text, is_bad in self._events.take(min(_REQUEST_EVENTS, count - start)):
                if is_bad:
                    answer = self._request(
                        "tables/orders?on_conflict=replace", f'{{"tenant": 0, "id": -1}}\n{text}'
                    )
                    assert answer.error[2:] == (2,), answer.body
                    self.counts["bad lines named"] += 1
                else:
                    latest[tenant, id_] = text
            sql = "DELETE FROM orders WHERE (tenant, id) IN (SELECT unnest($1::INT[]), unnest($2::BIGINT[]))"
            keys = [[key[at] for key, text in latest.items() if text is None] for at in (0, 1)]
            for answer in (
                self._request("tables/orders?on_conflict=replace", "\n".join(filter(None, latest.values()))),
                self._request("query", json.dumps({"sql": sql, "parameters": keys}), JSON),
            ):
                assert answer.status == 200, answer.body
            for request, body in late:  # Without its key, this would undo later changes.
                assert self._until_answered(*request).body == body

    def _request(self, path, body, content_type=NDJSON):
        answer = self._until_answered(*(request := (path, body, content_type, random.randbytes(8).hex())))
        self._answered += [(request, answer.body)] * (answer.status == 200 and random.random() < 0.1)
        return answer

    def _until_answered(self, path, body, content_type, key):
        deadline_s, answer = time.monotonic() + _PATIENCE_S, None
        while time.monotonic() < deadline_s:
            with (
                suppress(OSError, HTTPException),
                closing(Api("127.0.0.1", random.choice(self._ports), timeout=15)) as api,
            ):
                if (answer := api.post(path, body, content_type, idempotency_key=key)).status != 503:
                    self.counts["replayed"] += "Idempotent-Replayed" in answer.headers
                    return answer
            self.counts["retries"] += 1
            time.sleep(0.2)
        raise TimeoutError(answer)


def _run_faults(way, layout, messages, faults):
    """Load events with a fault in each slice, and return a summary and the differences from the model."""
    events, rng, count = OrderEvents(messages // 2), random.Random(0), -(-messages // len(faults))
    with deployed(layout) as (cluster, ports), Broker() as broker, ThreadPoolExecutor() as pool:
        topic, producer, ask = broker.topic(PARTITIONS), _HttpProducer(ports, events), cluster["n1"].ask
        if way == "kafka":
            create_source(cluster, topic, "UPSERT")
        for fault in rng.sample(faults, len(faults)):
            before = sum(events.offsets)
            sent = pool.submit(partial(events.send, topic) if way == "kafka" else producer.send, count)
            if way == "kafka":  # The fault must meet readers at work.
                wait_for(ask, f"SELECT ({_COMMITTED}) > {before}", [(True,)], 0.2, _PATIENCE_S)
            time.sleep(rng.uniform(0, 0.5 if way == "kafka" else 2))
            _inject_fault(cluster, fault, rng)
            sent.result()
        if way == "kafka":
            wait_for(ask, _COMMITTED, [(sum(events.offsets),)], 0.5, _PATIENCE_S)
            producer.counts["rejects"] = len(events.rejects)
        counts = (
            Counter(events=count * len(faults), rows=len(events.rows)) + Counter(faults) + producer.counts
        )
        return ", ".join(f"{number:,} {name}" for name, number in counts.items()), events.differences(ask)


@sources.command("faults")
@click.argument("way", type=click.Choice(["kafka", "http"]))
@click.argument("layout", type=click.Choice(["server", "groups"]))
@click.option("--messages", default=1_000_000, show_default=True)
@click.option("--kills", default=20, show_default=True, type=click.IntRange(min=1))
def faults_command(way, layout, messages, kills):
    """Compare the table, the rollup and the rejects with a model, after SIGKILLs, failovers and a pause."""
    summary, differences = _run_faults(
        way, layout, messages, ["kill"] * kills + ["pause", *["failover"] * 5] * (layout == "groups")
    )
    click.echo(f"{way}, {layout}: {summary}; differences from the model: {differences or 'none'}")
    raise SystemExit(bool(differences))


@sources.command()
@click.option("--rows", default=200_000, show_default=True, help="Of each run.")
@click.option("--batch", default=20_000, show_default=True, help="Rows of a COPY or a request.")
@click.option("--runs", default=3, show_default=True)
def speed(rows, batch, runs):
    """Compare one producer's rates with COPY on a server, and measure a source's latency and idle CPU time."""
    with deployed("server") as (cluster, ports), Broker() as broker, ExitStack() as stack:
        cursor = stack.enter_context(Target("duckraft", address(cluster, "n1")).connect()).cursor()
        api, topic = stack.enter_context(closing(Api("127.0.0.1", ports["n1"]))), broker.topic(8)
        new_rows, rates = map(_ORDERS.row, itertools.count()), defaultdict(list)

        def ask(sql):
            return cursor.execute(sql).fetchall()

        def bodies(form):
            return [
                "".join(f"{form.format(*row)}\n" for row in itertools.islice(new_rows, batch))
                for _ in range(rows // batch)
            ]

        def consume(total):
            cursor.execute("ALTER SOURCE s RESUME")
            wait_for(
                ask, "SELECT sum(next_offset) FROM duckraft.source_partitions", [(total,)], 0.1, _PATIENCE_S
            )

        without = _idle_share(cluster)
        create_source(cluster, topic, "INSERT")
        click.echo(f"an idle source takes {_idle_share(cluster) - without:.2%} of a core (goal 1%)")
        for run in range(1, runs + 1):
            cursor.execute("ALTER SOURCE s PAUSE")
            topic.send(*"".join(bodies(_JSON)).splitlines(), partition=-1)
            copies = (
                Write("COPY orders FROM STDIN", batch, data=text, method="copy")
                for text in bodies("\t".join(["{}"] * 6))
            )
            for name, steps in {
                "COPY": [partial(copy.run, cursor) for copy in copies],
                "HTTP": [
                    partial(api.post, "tables/orders", text, idempotency_key=text[:30])
                    for text in bodies(_JSON)
                ],
                "Kafka": [partial(consume, run * rows)],
            }.items():
                cursor.execute("REFRESH MATERIALIZED VIEW daily; CHECKPOINT")
                began_s = time.monotonic()
                for step in steps:
                    step()
                rates[name].append(rows / (time.monotonic() - began_s))
        assert ask("SELECT count(*) FROM orders") == [(3 * runs * rows,)]
        for name, rate in (
            medians := {name: statistics.median(found) for name, found in rates.items()}
        ).items():
            click.echo(f"{name}: {rate:,.0f} rows a second, {rate / medians['COPY']:.2f} of COPY")
        _print_latency(ask, topic, new_rows)


def _idle_share(cluster, seconds=20):
    time.sleep(12)  # Work that follows DDL ends first.
    before_s = process_cpu_s(cluster["n1"].process_id)
    time.sleep(seconds)
    return (process_cpu_s(cluster["n1"].process_id) - before_s) / seconds


def _print_latency(ask, topic, new_rows, seconds=30, ticks_per_s=20, rate=10_000):
    """Send at a steady rate, and time until a query finds the last row of each tick."""

    def latency_s(row, sent_s):
        while not ask(f"SELECT id FROM orders WHERE tenant = {row[0]} AND id = {row[1]}"):
            time.sleep(0.02)
        return time.monotonic() - sent_s

    with ThreadPoolExecutor(1) as pool:
        began_s, probes = time.monotonic(), []
        for due_s in (began_s + tick / ticks_per_s for tick in range(seconds * ticks_per_s)):
            time.sleep(max(due_s - time.monotonic(), 0))
            rows = list(itertools.islice(new_rows, rate // ticks_per_s))
            topic.send(*((str(row[1]), _JSON.format(*row)) for row in rows), partition=-1)
            probes.append(pool.submit(latency_s, rows[-1], due_s))
    percentiles = statistics.quantiles([probe.result() for probe in probes], n=100)
    click.echo(
        f"{rate:,} messages a second: visible after {percentiles[49]:.2f} s, p99 {percentiles[98]:.2f} s (goal 1)"
    )


@sources.command()
@click.option("--examples", default=500, show_default=True)
def abuse(examples):
    """Send a body of 10 GB, compressed, under a cap on memory. Then run schemathesis, which must be installed."""
    with deployed("server", ()) as (cluster, ports), closing(Api("127.0.0.1", ports["n1"])) as api:
        api.rows("CREATE TABLE events (id INT PRIMARY KEY, v TEXT)")
        resource.prlimit(cluster["n1"].process_id, resource.RLIMIT_DATA, (1 << 30, 1 << 30))
        body, began_s = gzip.compress(b"\n" * 10**7) * 1000, time.monotonic()
        answer = api.post("tables/events", body, content_encoding="gzip")
        click.echo(f"10 GB under a cap of 1 GiB: {answer.error} after {time.monotonic() - began_s:.1f} s")
        checks = (
            "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"
        )
        command = f"run http://127.0.0.1:{ports['n1']}/v1/openapi.json -n {examples} -c {checks}"
        program = Path(sys.executable).with_name("schemathesis")
        subprocess.run([program, *command.split()], cwd=cluster["n1"].place.folder.parent, check=True)
