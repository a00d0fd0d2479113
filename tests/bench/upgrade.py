"""A rolling upgrade of three nodes from an earlier revision, as `docs/install.md` describes it, under point writes.

Each client adds to one account, subtracts from another and logs the transfer, in one transaction. A client whose node
stops connects to the next.
"""

from __future__ import annotations

import random
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import patch

import click
import psycopg

from duckraft.engine.errors import OperationalError
from tests.cluster.processes import Cluster
from tests.engine.replication.in_process import wait_for

from .report.run import check_out

_ACCOUNTS, _CLIENTS = 100, 3
_TRANSFERS_BETWEEN = 200
"""So many must be acknowledged before the first restart, and after each."""
_TABLES = (
    "CREATE TABLE account (id INT PRIMARY KEY, balance BIGINT)",
    f"INSERT INTO account SELECT range, 0 FROM range({_ACCOUNTS})",
    "CREATE TABLE transfer (id BIGINT PRIMARY KEY, source INT, target INT)",
)
_IS_IN_SYNC = "SELECT bool_and(in_sync) FROM duckraft.replicas WHERE node = '{}'"
_WRONG_BALANCES = """
    SELECT count(*) FROM account AS a
    WHERE balance <> (SELECT count(*) FILTER (target = a.id) - count(*) FILTER (source = a.id) FROM transfer)
"""


def _transfers(cluster, first, stop, acknowledged):
    """Run transfers until told to stop, and list the ids of those that were acknowledged."""
    pick, number = random.Random(first), first
    while not stop.is_set():
        host, port = pick.choice(list(cluster.nodes.values())).place.postgres.split(":")
        try:
            with psycopg.connect(host=host, port=port, user="test", connect_timeout=5) as connection:
                while not stop.is_set():
                    number += _CLIENTS
                    source, target = sorted(pick.sample(range(_ACCOUNTS), 2))
                    connection.execute("UPDATE account SET balance = balance - 1 WHERE id = %s", [source])
                    connection.execute("UPDATE account SET balance = balance + 1 WHERE id = %s", [target])
                    connection.execute("INSERT INTO transfer VALUES (%s, %s, %s)", [number, source, target])
                    connection.commit()
                    acknowledged.append(number)
        except psycopg.OperationalError:
            stop.wait(0.1)  # A stopped node refuses at once.


def _wait_for_more(acknowledged):
    wanted = len(acknowledged) + _TRANSFERS_BETWEEN
    wait_for(lambda: len(acknowledged) >= wanted)


def _answers(node):
    try:
        return node.ask("SELECT 1") == [(1,)]
    except OperationalError:
        return False


def _upgrade(cluster, node):
    other = next(one for one in cluster.nodes.values() if one is not node)
    other.ask(f"DRAIN NODE {node.name}")
    node.stop()
    node.start()
    wait_for(lambda: _answers(node) and other.ask(_IS_IN_SYNC.format(node.name)) == [(True,)])
    other.ask(f"RESUME NODE {node.name}")
    cluster.wait_until_healthy()


@click.command()
@click.argument("revision")
def upgrade(revision):
    """Upgrade three nodes from a revision of git, one by one, under load."""
    with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as name, ThreadPoolExecutor(_CLIENTS) as pool:
        old, nodes = Path(name, "old"), Path(name, "nodes")
        for folder in (old, nodes):
            folder.mkdir()
        cluster, stop = Cluster(nodes, 3, failure_timeout="3s"), threading.Event()
        with patch.object(sys, "path", [str(check_out(revision, old) / "tests" / "_importroot"), *sys.path]):
            cluster.__enter__()
        try:
            primary = cluster.primary()
            for sql in _TABLES:
                primary.ask(sql)
            acknowledged = []
            clients = [
                pool.submit(_transfers, cluster, first, stop, acknowledged) for first in range(_CLIENTS)
            ]
            for node in sorted(cluster.nodes.values(), key=lambda one: one is primary):
                _wait_for_more(acknowledged)
                _upgrade(cluster, node)
                click.echo(
                    f"{node.name} upgraded at {node.ask('SELECT count(*) FROM transfer')[0][0]} transfers"
                )
            _wait_for_more(acknowledged)
            stop.set()
            for client in clients:
                client.result()
            for node in cluster.nodes.values():
                lost = set(acknowledged) - {number for (number,) in node.ask("SELECT id FROM transfer")}
                if lost or node.ask(_WRONG_BALANCES) != [(0,)] or cluster.bugs():
                    raise click.ClickException(
                        f"{node.name} lost {len(lost)} transfers, or has wrong balances"
                    )
            click.echo(
                f"{len(acknowledged)} transfers acknowledged; every node has them, and the right balances"
            )
        finally:
            stop.set()
            cluster.__exit__()
