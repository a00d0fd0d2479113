"""This benchmark times the Django, SQLAlchemy, Alembic, dbt and pandas tests on a server and on PostgreSQL.

Both fsync each commit, and each run has a new database. A step's time includes starting the tool, if it is a program,
and checking its results.
"""

from __future__ import annotations

import time
from dataclasses import replace

import click
import pytest
from psycopg.conninfo import conninfo_to_dict

from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import POSTGRESQL, SERVER
from tests.clients.tools.every import TOOLS
from tests.clients.tools.place import DIALECT, Place


@benchmark(runs=3)
@click.argument("names", nargs=-1, type=click.Choice(list(TOOLS)))
@click.option("--shards", default=4)
def tools(bench, names, shards):
    """Time ORMs and tools, compared with PostgreSQL. Those that are not installed are skipped."""
    ports = {}
    for one in bench.contestants(POSTGRESQL, SERVER):
        deployment = bench.enter_context(bench.serve(one, shards=shards))
        ports[one] = int(conninfo_to_dict(deployment.target.dsn)["port"])
    for name in names or TOOLS:
        try:
            for one in bench.turns(ports):
                with bench.scratch() as folder:
                    options = "" if one.is_peer else DIALECT
                    steps_s = _run(
                        name, Place("127.0.0.1", ports[one], "postgres", "postgres", options, folder)
                    )
                for step, seconds in {**steps_s, "all": sum(steps_s.values())}.items():
                    bench.record(f"{name}: {step}", one, seconds, "s")
        except pytest.skip.Exception as missing:
            click.echo(f"{name}: {missing}", err=True)


def _run(name, server):
    """Run a tool's test in a new database, and return the seconds of each step."""
    server.rows("CREATE DATABASE bench")
    place, steps_s = replace(server, database="bench"), {}
    try:
        place.rows("SELECT count(*) FROM pg_class")  # A database is opened for its first client.
        began_s = time.perf_counter()
        for step in TOOLS[name](place):
            steps_s[step] = time.perf_counter() - began_s
            began_s = time.perf_counter()
    finally:
        server.rows("DROP DATABASE bench WITH (FORCE)")
    return steps_s
