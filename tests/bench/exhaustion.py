"""This benchmark runs transfers and batch inserts while other sessions exhaust the memory limit.

Only those other sessions may suffer.
"""

from __future__ import annotations

import itertools
import random
import tempfile
import threading
import time
from collections import Counter
from pathlib import Path

import click
import psycopg

from tests.faults.cluster.processes import Cluster, alone, node

from .group_cluster import FAILURE_TIMEOUT, wait_for_groups

LAYOUTS = {"server": (1, alone), "replicas": (3, node), "groups": (2, node)}
ACCOUNTS, BALANCE, BATCH_ROWS = 100, 1000, 1000
HEAVY = (
    "SELECT a.s, b.s FROM big a, (FROM big LIMIT 100) b ORDER BY a.s || b.s LIMIT 10 OFFSET 2000000",
    "SELECT length(string_agg(repeat(s, 20))) FROM big",
    "SELECT max(len(l)) FROM (SELECT list(repeat(s, 10)) AS l FROM big GROUP BY left(s, 1))",
)
"""None of these queries can spill to disk."""
_PARTIAL = f"SELECT id // {BATCH_ROWS}, count(*) FROM event GROUP BY 1 HAVING count(*) <> {BATCH_ROWS}"
_TOTAL = "SELECT sum(balance) FROM account"
_EXPECTED_SQLSTATES = ("53200", "57014", "40001", "40P01", "55P03", "57P03", "40003", "08007")
"""These errors are expected: out of memory, a conflict, or a timeout because the queries also use all CPU time."""


def _connect(place):
    host, _, port = place.postgres.rpartition(":")
    options = "-c statement_timeout=60000"
    return psycopg.connect(
        host=host,
        port=port,
        user="test",
        dbname="duckraft",
        autocommit=True,
        prepare_threshold=None,
        options=options,
    )


class Load:
    """This holds the clients' operations and their results.

    `outcomes` counts statements by kind of client and SQLSTATE. `wrong` lists anomalies and unexpected errors.
    """

    def __init__(self):
        self.outcomes, self.wrong, self.batches = Counter(), [], set()
        self.unknown = set()
        """These are the batches whose outcome their client did not learn."""
        self.is_over = threading.Event()
        self._numbers = itertools.count()

    def repeat(self, place, step):
        """Repeat one operation on a new connection until the run ends, and count its outcomes."""
        try:
            connection = _connect(place)
        except psycopg.Error as error:
            self.wrong.append(f"login: {error}")
            return
        with connection:
            while not self.is_over.is_set() and not connection.closed:
                try:
                    step(connection)
                    self.outcomes[step.__name__, "ok"] += 1
                except psycopg.Error as error:
                    self.outcomes[step.__name__, error.sqlstate] += 1
                    if error.sqlstate not in _EXPECTED_SQLSTATES:
                        self.wrong.append(f"{step.__name__}: {error.sqlstate} {error}")
                    self.is_over.wait(0.1)

    def heavy(self, connection):
        connection.execute(random.choice(HEAVY)).fetchall()

    def transfer(self, connection):
        amount = random.randint(1, 50)
        first, second = sorted(random.sample(range(ACCOUNTS), 2))
        with connection.transaction():
            connection.execute(f"UPDATE account SET balance = balance - {amount} WHERE id = {first}")
            connection.execute(f"UPDATE account SET balance = balance + {amount} WHERE id = {second}")
        self.is_over.wait(0.01)

    def insert(self, connection):
        number = next(self._numbers)
        rows = f"SELECT {number * BATCH_ROWS} + i, md5(i::VARCHAR) FROM range({BATCH_ROWS}) r(i)"
        try:
            connection.execute(f"INSERT INTO event {rows}")
        except psycopg.Error as error:
            if error.sqlstate in ("40003", "08007"):
                self.unknown.add(number)
            raise
        self.batches.add(number)

    def audit(self, connection):
        """Record an anomaly if the total balance has changed, or a batch is only partly visible."""
        if (total := connection.execute(_TOTAL).fetchone()[0]) != ACCOUNTS * BALANCE:
            self.wrong.append(f"the balances add up to {total}")
        if partial_batches := connection.execute(_PARTIAL).fetchall():
            self.wrong.append(f"partial batches: {partial_batches}")
        self.is_over.wait(0.2)


def _prepare(cluster, layout):
    with _connect(cluster["n1"].place) as connection:
        on = ""
        if layout == "groups":
            for name in cluster.nodes:
                connection.execute(f"CREATE REPLICATION GROUP on_{name} ON NODES ({name})")
            wait_for_groups(cluster)
            on = " ON GROUPS (on_n1, on_n2)"
        for table in (
            "account (id INT PRIMARY KEY, balance BIGINT)",
            "event (id BIGINT PRIMARY KEY, s VARCHAR)",
            "big (id INT, s VARCHAR)",
        ):
            connection.execute(f"CREATE TABLE {table} SHARD BY HASH (id){on}")
        connection.execute(f"INSERT INTO account SELECT i, {BALANCE} FROM range({ACCOUNTS}) r(i)")
        connection.execute("INSERT INTO big SELECT i, md5(i::VARCHAR) FROM range(1000000) r(i)")


def _check_afterwards(cluster, load):
    """Check that every node accepts writes and has exactly the acknowledged batches, apart from those in doubt."""
    for one in cluster.nodes.values():
        with _connect(one.place) as connection:
            for step in (load.transfer, load.insert, load.audit):
                step(connection)
            found = {
                number for (number,) in connection.execute(f"SELECT DISTINCT id // {BATCH_ROWS} FROM event")
            }
        if found - load.unknown != load.batches:
            lost, failed = sorted(load.batches - found), sorted(found - load.unknown - load.batches)
            load.wrong.append(
                f"{one.name} lacks the acknowledged batches {lost}, and has the failed {failed}"
            )


def run(layout, seconds, sessions, limit):
    """Run the memory exhaustion workload, and return the report's lines. Raises ClickException on any anomaly."""
    size, program = LAYOUTS[layout]
    load = Load()
    with (
        tempfile.TemporaryDirectory() as folder,
        Cluster(
            Path(folder),
            size,
            lambda place: [*program(place), "--memory-limit", limit, "--threads", "2"],
            failure_timeout=FAILURE_TIMEOUT if size > 1 else None,
        ) as cluster,
    ):
        _prepare(cluster, layout)
        places = itertools.cycle(one.place for one in cluster.nodes.values())
        steps = [
            *[load.heavy] * sessions,
            *[load.transfer] * 4,
            *[load.insert] * 2,
            *[load.audit] * max(2, size),
        ]
        threads = [threading.Thread(target=load.repeat, args=(next(places), step)) for step in steps]
        for thread in threads:
            thread.start()
        time.sleep(seconds)
        load.is_over.set()
        for thread in threads:
            thread.join()
        load.wrong += [f"{one.name} has exited" for one in cluster.nodes.values() if one.has_ended]
        _check_afterwards(cluster, load)
        checks = cluster["n1"].ask("CHECK REPLICAS") if size > 1 else ()
        load.wrong += [f"CHECK REPLICAS: {row}" for row in checks if row[1] != "same"]
        logs = "".join(one.place.log.read_text() for one in cluster.nodes.values())
        load.wrong += cluster.bugs()
    lines = [
        f"  {kind}: "
        + ", ".join(
            f"{count} {state}" for (of, state), count in sorted(load.outcomes.items(), key=str) if of == kind
        )
        for kind in ("heavy", "transfer", "insert", "audit")
    ]
    if load.wrong:
        raise click.ClickException("\n".join([*lines, *load.wrong[:10]]))
    return [
        f"{layout}, {seconds} s, {sessions} sessions at {limit}: no node exited, {logs.count('restarting DuckDB')} "
        "restarts of DuckDB, every node takes writes, all sums and batches were whole"
        + (", checksums equal" if size > 1 else ""),
        *lines,
    ]


@click.command()
@click.argument("layouts", nargs=-1, type=click.Choice(list(LAYOUTS)))
@click.option("--seconds", default=600, show_default=True, type=click.IntRange(min=1))
@click.option(
    "--sessions", default=30, show_default=True, help="How many run queries that exhaust the limit."
)
@click.option("--memory-limit", default="200MB", show_default=True, help="Of each node.")
def exhaustion(layouts, seconds, sessions, memory_limit):
    """Run transfers and inserts while other queries run out of memory, on a server, three replicas or two groups."""
    for layout in layouts or LAYOUTS:
        click.echo("\n".join(run(layout, seconds, sessions, memory_limit)))
