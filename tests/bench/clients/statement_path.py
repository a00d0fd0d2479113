"""This command traces which source files a statement passes through, and how often its text is read."""

from __future__ import annotations

import sys
from collections import Counter, OrderedDict

import click

import duckraft
from duckraft.engine.database import Database
from duckraft.engine.gateway.services.sessions import Client as Identity
from duckraft.proxy.postgres import messages as m
from tests.bench.dashboards import events
from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import EMBEDDED
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.dispatch.tracing import trace
from tests.proxy.postgres.wire_client import Client

_TABLE = "CREATE TABLE {} (id INT PRIMARY KEY, v INT) SHARD BY HASH (id)"
STATEMENTS = {
    "point UPDATE": "UPDATE t SET v = v + 1 WHERE id = {}",
    "CREATE TABLE": _TABLE.format("t{}"),
    "INSERT … SELECT": "INSERT OR REPLACE INTO t SELECT id, {} FROM t",
    "bulk UPDATE": "UPDATE t SET v = {} WHERE v > 0",
    "distributed SELECT": "SELECT v, count(*) FROM d WHERE v < {} GROUP BY v",
}
_CACHE_FUNCTIONS = ("reading", "memoized")
"""These look up a text, and what is derived from the catalog."""
_WARM_UP_RUNS = 4


def count_calls(run):
    """Return how often a function enters each Python function of duckraft, and how often it looks something up."""
    calls, lookups = Counter(), 0

    def note(frame, event, called):
        nonlocal lookups
        code = frame.f_code
        if code.co_filename.startswith(duckraft.__path__[0]):
            if event == "call":
                calls[f"{code.co_filename.rpartition('/')[2]}:{code.co_name}"] += 1
                lookups += code.co_name in _CACHE_FUNCTIONS
            elif event == "c_call":
                lookups += (
                    isinstance(getattr(called, "__self__", None), OrderedDict) and called.__name__ == "get"
                )

    sys.setprofile(note)
    try:
        run()
    finally:
        sys.setprofile(None)
    return calls, lookups


def dashboards(database):
    """Return functions that send a tenant's prepared query over PostgreSQL's protocol, without and with a policy."""
    database.gateway.access.allow_files = True
    client = Client(database.session(Identity(protocol="postgres")))
    table = f"{events.TABLE} SHARD BY HASH (tenant)"
    rows = "INSERT INTO event SELECT range % 9, range, '2026-03-31', 'page', 1, 1 FROM range(999)"
    client.say(*map(m.Query, (table, rows, *events.POLICY)))
    sql = events.QUERIES[1]
    client.say(m.Parse("plain", sql % "$1", ()), m.Parse("secured", events.without_tenant(sql), ()), m.Sync())
    rest = m.Describe("P", ""), m.Execute("", 0), m.Sync()
    request = ("BEGIN", "SET LOCAL ROLE dashboard", "SET LOCAL app.tenant = 7")
    return {
        "dashboard": lambda: client.say(m.Bind("", "plain", (), (b"7",), ()), *rest),
        "request with a policy": lambda: client.say(
            *map(m.Query, request), m.Bind("", "secured", (), (), ()), *rest, m.Query("COMMIT")
        ),
    }


@benchmark(runs=1, in_process=True)
@click.option(
    "--files", "lists_files", is_flag=True, help="List the files, in the order of their first call."
)
def path(bench, lists_files):
    """Count a warm dashboard's calls, and the files and parsers that new SQL of a known shape passes through."""
    show = click.echo if lists_files else bench.log
    for one in bench.turns([EMBEDDED]):
        with Database.open() as database:
            for name, run in dashboards(database).items():
                for _ in range(_WARM_UP_RUNS):
                    bench.check(one, "D(page)" in (answer := run()), f"{name}: {answer}")
                calls, lookups = count_calls(run)
                bench.record(f"{name}: Python calls", one, calls.total())
                bench.record(f"{name}: cache lookups", one, lookups)
                show(f"{name}: {' '.join(f'{function}×{count}' for function, count in calls.items())}")
        for name, (files, reads) in _traces():
            bench.record(f"{name}: files", one, len(files))
            for reader, count in reads.items():
                bench.record(f"{name}: reads by {reader}", one, count)
            show(f"{name}: {' '.join(files)}")


def _traces():
    with Database.open() as database, Database.open() as east, Database.open() as west:
        session = database.session()
        session.execute(_TABLE.format("t"))
        session.execute("INSERT INTO t SELECT range, range FROM range(100)")
        for name, sql in STATEMENTS.items():
            if name.startswith("distributed"):
                database.gateway.groups = InProcess({"east": east, "west": west})
                session.execute(_TABLE.format("d") + " ON GROUPS (east, west)")
            for number in range(_WARM_UP_RUNS):
                session.execute(sql.format(number)).fetchall()
            yield name, trace(session, sql.format(_WARM_UP_RUNS))
