"""These benchmarks load the `usual` table with its rollup from a mock Kafka cluster and over HTTP."""

from __future__ import annotations

import itertools
import json
import random
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from http.client import HTTPException

import click

from duckraft.engine.errors import Error
from duckraft.proxy.api.messages import JSON, NDJSON
from tests.bench.harness.bench import SMALL_NODES, benchmark
from tests.bench.harness.contestants import SERVER, Contestant
from tests.bench.harness.meters import percentile, timed
from tests.bench.writes.producers import Write
from tests.engine.cdc.kafka.broker import Broker, wait_for
from tests.engine.cdc.kafka.order_events import PARTITIONS, OrderEvents, ShuffledEvents
from tests.faults.cluster.deployments import wait_for_groups
from tests.faults.cluster.orders import Orders, count_rows
from tests.proxy.api.client import Api

_LAYOUTS = {"server": SERVER, "groups": Contestant("groups", nodes=3, groups=2, replicas=3)}
_ORDERS = Orders("usual", "bigint", 0)
_COMMITTED = "SELECT sum(next_offset) FROM pg_ingest.offsets"
_FAILURE_TIMEOUT_S, _PATIENCE_S, _REQUEST_EVENTS = 5, 600, 5000
_JSON = '{{"tenant":{},"id":{},"created":"{}","status":"{}","amount":{},"details":{}}}'
_TSV = "\t".join(["{}"] * 6)
_LATENCY_RATE, _TICKS_PER_S = 10_000, 20


@click.group()
def sources():
    """Benchmark Kafka sources and the HTTP API."""


@contextmanager
def _serving_orders(bench, contestant):
    timeout = f"{_FAILURE_TIMEOUT_S}s"
    with bench.serve(contestant, api=True, failure_timeout=timeout, **SMALL_NODES) as deployment:
        _ORDERS.create(deployment.target)
        yield deployment


def _create_source(cluster, topic, envelope, options=""):
    cluster["n1"].ask(
        f"CREATE SOURCE s INTO orders FROM KAFKA ({topic.options}{options}) FORMAT JSON ENVELOPE {envelope}"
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
        load = f"tables/orders?{self._events.action}"
        for start in range(0, count, _REQUEST_EVENTS):
            lines, deleted, late, self._answered = defaultdict(list), set(), self._answered, []
            for tenant, id_, text, is_bad in self._events.take(min(_REQUEST_EVENTS, count - start)):
                if is_bad:
                    answer = self._request(
                        load, f'{{"tenant": 0, "id": -1, "created": "2026-04-01"}}\n{text}'
                    )
                    assert answer.error[2:] == (2,), answer.body
                    self.counts["bad lines named"] += 1
                elif text is None:
                    deleted.add((tenant, id_))
                    lines.pop(id_, None)
                else:
                    lines[id_].append(text)
            sql = "DELETE FROM orders WHERE (tenant, id) IN (SELECT unnest($1::INT[]), unnest($2::BIGINT[]))"
            keys = [[key[at] for key in deleted] for at in (0, 1)]
            for answer in (
                self._request("query", json.dumps({"sql": sql, "parameters": keys}), JSON),
                self._request(load, "\n".join(itertools.chain(*lines.values()))),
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


@benchmark(runs=1)
@click.argument("way", type=click.Choice(["kafka", "http"]))
@click.argument("layout", type=click.Choice(list(_LAYOUTS)))
@click.option("--messages", default=1_000_000)
@click.option("--kills", default=20, type=click.IntRange(min=1))
@click.option("--shuffled", is_flag=True, help="Send partial, late and repeated events, with a version.")
def faults(bench, way, layout, messages, kills, shuffled):
    """Compare the table, the rollup and the rejects with a model, after SIGKILLs, failovers and a pause."""
    planned = ["kill"] * kills + ["pause", *["failover"] * 5] * (layout == "groups")
    for one in bench.turns(bench.contestants(_LAYOUTS[layout])):
        with _serving_orders(bench, one) as deployment, Broker() as broker:
            events = ShuffledEvents(messages // 10) if shuffled else OrderEvents(messages // 2)
            counts = _load_under_faults(deployment, broker.topic(PARTITIONS), way, events, messages, planned)
            for name, count in counts.items():
                bench.record(name, one, count)
            differences = events.differences(deployment.cluster["n1"].ask)
            bench.check(one, not differences, f"differences from the model: {differences}")


def _load_under_faults(deployment, topic, way, events, messages, planned):
    """Load events with a fault in each slice, and return counts of what has happened."""
    cluster, rng, count = deployment.cluster, random.Random(0), -(-messages // len(planned))
    producer, ask = _HttpProducer(deployment.api_ports, events), cluster["n1"].ask
    if way == "kafka":
        _create_source(cluster, topic, "UPSERT", events.options)
    with ThreadPoolExecutor() as pool:
        for fault in rng.sample(planned, len(planned)):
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
    return Counter(events=count * len(planned), rows=len(events.rows)) + Counter(planned) + producer.counts


@benchmark(runs=3)
@click.option("--rows", default=200_000, help="Of each run.")
@click.option("--batch", default=20_000, help="Rows of a COPY or a request.")
@click.option("--seconds", default=30, help=f"For the latency at {_LATENCY_RATE:,} messages a second.")
def speed(bench, rows, batch, seconds):
    """Compare one producer's rates over HTTP and Kafka with COPY on a server, and measure a source's latency."""
    if rows % batch:
        raise click.UsageError("--rows must be a multiple of --batch")
    for version in bench.contestants(SERVER):
        with (
            _serving_orders(bench, version) as deployment,
            Broker() as broker,
            deployment.target.connect() as connection,
            closing(Api("127.0.0.1", deployment.api_ports["n1"])) as api,
        ):
            _create_source(deployment.cluster, topic := broker.topic(8), "INSERT")
            loader = _Loader(connection.cursor(), api, topic, rows, batch)
            ways = {"COPY": loader.copy, "HTTP": loader.post, "Kafka": loader.consume}
            for one in bench.turns(map(version.variant, ways)):
                bench.record("load", one, rows / ways[one.label](), "rows/s")
            bench.check(
                version, count_rows(deployment.target) == 3 * bench.runs * rows, "the row count is wrong"
            )
            latencies_s = loader.latencies_s(seconds)
            for percent in (50, 99):
                bench.record(f"visible after: p{percent}", version, percentile(latencies_s, percent), "s")


@benchmark(runs=3)
@click.option("--messages", default=200_000, help="Of each run.")
@click.option("--batch", default=20_000, help="Rows of a request.")
def updates(bench, messages, batch):
    """Compare the rate of partial, versioned updates with that of plain upserts, from Kafka and over HTTP."""
    kinds = {"plain": OrderEvents, "partial and versioned": ShuffledEvents}
    for version in bench.contestants(SERVER):
        with (
            _serving_orders(bench, version) as deployment,
            Broker() as broker,
            closing(Api("127.0.0.1", deployment.api_ports["n1"])) as api,
        ):
            ask = deployment.cluster["n1"].ask
            for one in bench.turns(map(version.variant, kinds)):
                events, topic = kinds[one.label](messages // 2, bad_share=0), broker.topic(PARTITIONS)
                events.send(topic, messages)
                for sql in ("DELETE FROM orders", "REFRESH MATERIALIZED VIEW daily", "CHECKPOINT"):
                    ask(sql)
                began_s = time.monotonic()
                _create_source(deployment.cluster, topic, "UPSERT", events.options)
                wait_for(ask, _COMMITTED, [(messages,)], 0.05, _PATIENCE_S)
                bench.record("Kafka", one, messages / (time.monotonic() - began_s), "rows/s")
                bench.check(one, not events.differences(ask), "the table differs from the model")
                ask("DROP SOURCE s")
                lines = [text for _, _, text, _ in events.take(messages) if text]
                bodies = ["\n".join(lines[at : at + batch]) for at in range(0, len(lines), batch)]
                began_s = time.monotonic()
                statuses = {api.post(f"tables/orders?{events.action}", body).status for body in bodies}
                bench.record("HTTP", one, len(lines) / (time.monotonic() - began_s), "rows/s")
                bench.check(one, statuses == {200}, f"the statuses are {statuses}")


class _Loader:
    """`copy`, `post` and `consume` each load `rows` new rows, and return the seconds that this took."""

    def __init__(self, cursor, api, topic, rows, batch):
        self._cursor, self._api, self._topic, self._rows, self._batch = cursor, api, topic, rows, batch
        self._new_rows, self._messages = map(_ORDERS.row, itertools.count()), 0
        cursor.execute("ALTER SOURCE s PAUSE")

    def copy(self):
        writes = [
            Write("COPY orders FROM STDIN", self._batch, data=text, method="copy")
            for text in self._bodies(_TSV)
        ]
        return self._time(lambda write: write.run(self._cursor), writes)

    def post(self):
        bodies = self._bodies(_JSON)
        return self._time(
            lambda text: self._api.post("tables/orders", text, idempotency_key=text[:30]), bodies
        )

    def consume(self):
        def resume(total):
            self._cursor.execute("ALTER SOURCE s RESUME")
            consumed = "SELECT sum(next_offset) FROM duckraft.source_partitions"
            wait_for(self._ask, consumed, [(total,)], 0.1, _PATIENCE_S)

        self._topic.send(*"".join(self._bodies(_JSON)).splitlines(), partition=-1)
        self._messages += self._rows
        took_s = self._time(resume, [self._messages])
        self._cursor.execute("ALTER SOURCE s PAUSE")
        return took_s

    def latencies_s(self, seconds):
        """Send messages at a steady rate, and return the time until a query finds the last row of each tick."""

        def latency_s(row, sent_s):
            while not self._ask(f"SELECT id FROM orders WHERE tenant = {row[0]} AND id = {row[1]}"):
                time.sleep(0.02)
            return time.monotonic() - sent_s

        def send(count):
            rows = list(itertools.islice(self._new_rows, count))
            self._topic.send(*((str(row[1]), _JSON.format(*row)) for row in rows), partition=-1)
            return rows[-1]

        self._cursor.execute("ALTER SOURCE s RESUME")
        latency_s(send(1), 0)  # The source has started its readers.
        with ThreadPoolExecutor(1) as pool:
            began_s, probes = time.monotonic(), []
            for due_s in (began_s + tick / _TICKS_PER_S for tick in range(seconds * _TICKS_PER_S)):
                time.sleep(max(due_s - time.monotonic(), 0))
                probes.append(pool.submit(latency_s, send(_LATENCY_RATE // _TICKS_PER_S), due_s))
        return [probe.result() for probe in probes]

    def _ask(self, sql):
        return self._cursor.execute(sql).fetchall()

    def _bodies(self, form):
        return [
            "".join(f"{form.format(*row)}\n" for row in itertools.islice(self._new_rows, self._batch))
            for _ in range(self._rows // self._batch)
        ]

    def _time(self, step, arguments):
        self._cursor.execute("REFRESH MATERIALIZED VIEW daily; CHECKPOINT")
        return sum(timed(step, argument) for argument in arguments)


sources.add_command(faults)
sources.add_command(speed)
sources.add_command(updates)
