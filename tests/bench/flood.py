"""This benchmark checks that a bulk load causes no stalls, errors or replication lag in a cluster that is in use.

Rows arrive by COPY through a replica, first on an idle cluster, and then while clients insert and read by key on all
nodes with strong consistency. The goals apply to the worst that any of these clients sees.
"""

from __future__ import annotations

import math
import secrets
import shutil
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import click
import psycopg

from duckraft.engine.errors import Error
from duckraft.proxy.client import connect_remote
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, Cluster, Node, NodeConfig, Program, node
from tests.proxy.certificates import make_certificate

from .measure import percentile

P99_S_GOAL, MAX_S_GOAL, LAG_S_GOAL, RATIO_GOAL = 1.0, 3.0, 5.0, 2.0
_PAUSE_S = 0.02
"""Each client pauses this long after a statement, since it models a user and should add little load."""
_POLL_S = 0.5
_TEXT_BYTES = 1000


@dataclass(slots=True)
class _Observations:
    """These are the clients' observations: latencies by statement kind, error counts and replica lags."""

    waits_s: dict[str, list[float]] = field(default_factory=lambda: {"insert": [], "read": []})
    errors: Counter[str] = field(default_factory=Counter[str])
    lags_s: list[float] = field(default_factory=list[float])


def run(megabytes: int, clients: int, *, tls: bool, failure_timeout: str | None = None) -> bool:
    """Print the duration of a bulk load and its effect on other clients, and return whether all goals were met.

    `clients` is the number of writers, and also of readers. `tls` encrypts traffic between nodes. `failure_timeout`
    overrides the cluster's, for a machine so busy that a node may stall.
    """
    folder = Path(tempfile.mkdtemp(prefix="duckraft-flood-"))
    with Cluster(folder, program=encrypted(folder) if tls else node) as cluster:
        primary = cluster.primary()
        if failure_timeout is not None:
            primary.ask(f"SET CLUSTER failure_timeout = '{failure_timeout}'")
        primary.ask("CREATE TABLE loaded (id BIGINT, text VARCHAR) SHARD BY HASH (id)")
        primary.ask("CREATE TABLE ticks (client BIGINT, n BIGINT, PRIMARY KEY (client, n)) SHARD BY HASH (n)")
        through = next(each for each in cluster.nodes.values() if each is not primary)
        alone_s = _load(through, megabytes)
        click.echo(f"alone: {alone_s:.1f} s")
        _wait_for_replicas(cluster)
        elections = _elections(cluster)
        seen = _Observations()
        with _clients(cluster, clients, seen):
            try:
                load_s = _load(through, megabytes)
            except psycopg.Error as error:
                load_s = math.inf
                seen.errors[f"load {error.sqlstate} {error}"] += 1
        elections = _elections(cluster) - elections
        counts = {each.ask("SELECT count(*) FROM loaded")[0][0] for each in cluster.nodes.values()}
        bugs = cluster.bugs()
    goals = [
        *(_latency_verdict(kind, waits_s) for kind, waits_s in seen.waits_s.items()),
        (f"errors: {dict(seen.errors) or 0}", not seen.errors),
        (f"elections: {elections}", not elections),
        (
            f"replicas behind by {max(seen.lags_s, default=0):.1f} s at most",
            max(seen.lags_s, default=0) <= LAG_S_GOAL,
        ),
        (f"load: {load_s:.1f} s, alone {alone_s:.1f} s", load_s <= RATIO_GOAL * alone_s),
        (f"rows on the nodes: {counts}", len(counts) == 1),
        (f"bugs: {bugs or 0}", not bugs),
    ]
    for text, is_reached in goals:
        click.echo(f"{'ok ' if is_reached else 'BAD'} {text}")
    is_right = all(is_reached for _, is_reached in goals)
    if is_right:
        shutil.rmtree(folder)
    else:
        click.echo(f"data and logs are in {folder}")
    return is_right


def encrypted(folder: Path) -> Program:
    """Create a certificate, and return a function that builds a node's command line with TLS between nodes."""
    certificate, key = make_certificate(folder)
    options = {"certificate": certificate, "key": key, "ca": certificate}

    def program(place: NodeConfig) -> Sequence[str]:
        return [
            *node(place),
            *(part for name, file in options.items() for part in (f"--node-tls-{name}", str(file))),
        ]

    return program


def _load(through: Node, megabytes: int) -> float:
    """COPY the given number of megabytes through a node, and return the duration in seconds."""
    host, port = through.place.postgres.split(":")
    text = secrets.token_hex(_TEXT_BYTES // 2)
    begun = time.monotonic()
    with (
        psycopg.connect(
            host=host, port=int(port), user="test", dbname="duckraft", autocommit=True
        ) as connection,
        connection.cursor().copy("COPY loaded FROM STDIN") as copy,
    ):
        for block in range(megabytes):
            copy.write("".join(f"{block * 1000 + row}\t{text}\n" for row in range(1000)))
    return time.monotonic() - begun


def _elections(cluster: Cluster) -> int:
    """Return the number of new-primary events, summed over all nodes."""
    return sum(
        each.ask("SELECT count(*) FROM duckraft.events WHERE event = 'primary'")[0][0]
        for each in cluster.nodes.values()
    )


def _wait_for_replicas(cluster: Cluster) -> None:
    """Wait until no replica lags the primary. Raises TimeoutError."""
    ends_at = time.monotonic() + WAIT_TIMEOUT_S
    while cluster.primary().ask("SELECT max(lag_entries) FROM duckraft.replicas")[0][0]:
        if time.monotonic() > ends_at:
            raise TimeoutError("replicas do not catch up")
        time.sleep(_POLL_S)


@contextmanager
def _clients(cluster: Cluster, clients: int, seen: _Observations) -> Iterator[None]:
    """Run writers, readers and a lag monitor during the block. Clients are assigned to nodes round robin."""
    stop = threading.Event()
    nodes = list(cluster.nodes.values())
    works: list[Callable[[], None]] = [partial(_sample_lag, nodes[0], seen, stop)]
    for client in range(clients):
        place = nodes[client % len(nodes)]
        works += (partial(_run_client, kind, place, client, seen, stop) for kind in ("insert", "read"))
    threads = [threading.Thread(target=work) for work in works]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join(WAIT_TIMEOUT_S)


def _run_client(kind: str, place: Node, client: int, seen: _Observations, stop: threading.Event) -> None:
    """Insert or read single rows until stopped, and record the latencies and errors."""
    sql = (
        "INSERT INTO ticks VALUES (?, ?)"
        if kind == "insert"
        else "SELECT n FROM ticks WHERE client = ? AND n = ?"
    )
    n = 0
    with connect_remote(place.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
        while not stop.wait(_PAUSE_S):
            n += 1
            begun = time.monotonic()
            try:
                session.execute(sql, [client, n]).fetchall()
            except Error as error:
                seen.errors[f"{kind} {error.sqlstate} {error.message}"] += 1
            seen.waits_s[kind].append(time.monotonic() - begun)


def _sample_lag(place: Node, seen: _Observations, stop: threading.Event) -> None:
    with connect_remote(place.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
        while not stop.wait(_POLL_S):
            (lag_s,) = session.execute("SELECT max(lag_s) FROM duckraft.replicas").fetchall()[0]
            seen.lags_s.append(lag_s or 0.0)


def _latency_verdict(kind: str, waits_s: Sequence[float]) -> tuple[str, bool]:
    """Return a line with the p99 and maximum latency of some statements, and whether both meet their goals."""
    p99_s, max_s = percentile(waits_s, 99), max(waits_s)
    text = f"{kind}s: {len(waits_s)}, p99 {p99_s:.2f} s, max {max_s:.2f} s"
    return text, p99_s <= P99_S_GOAL and max_s <= MAX_S_GOAL
