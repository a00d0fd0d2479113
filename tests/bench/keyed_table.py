"""The benchmarks of keyed tables share this event table, and the deployments that store it."""

from __future__ import annotations

import hashlib
import tempfile
from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

import psycopg

from tests.faults.cluster.processes import Cluster, alone, node

from .group_cluster import FAILURE_TIMEOUT, wait_for_groups

NODES = {"server": 1, "groups": 2, "replicas": 3}
"""This maps each layout that `deployed` can start to its number of nodes."""
LAYOUTS = ("server", "groups")
"""Most benchmarks compare these layouts."""
COLUMNS = "tenant INTEGER, created TIMESTAMP, amount INTEGER"
"""These columns follow the key columns."""
START = datetime.fromisoformat("2026-01-01")
LOAD_ROWS = 1_000_000
"""Each statement of a bulk load inserts this many rows."""
_PREFIX = "https://shop.example/products/"


def _digest(number):
    return hashlib.md5(str(number).encode(), usedforsecurity=False).hexdigest()


@dataclass(frozen=True)
class Key:
    """This describes a kind of primary key.

    `computed` is SQL for the key of row number `i`, and `condition` returns the predicate that finds a row by its
    number.
    """

    columns: str
    declared: str
    computed: str
    condition: Callable[[int], str]


KEYS = {
    "uuid": Key("id", "id UUID", "md5(i::TEXT)::UUID", lambda i: f"id = '{_digest(i)}'"),
    "text": Key("id", "id TEXT", f"'{_PREFIX}' || md5(i::TEXT)", lambda i: f"id = '{_PREFIX}{_digest(i)}'"),
    "composite": Key(
        "region, id",
        "region INTEGER, id UUID",
        "i % 50, md5(i::TEXT)::UUID",
        lambda i: f"region = {i % 50} AND id = '{_digest(i)}'",
    ),
}


def rows_of(key, numbers):
    """Return a query that generates an event row for each number in a relation, in PostgreSQL or duckraft."""
    created = f"TIMESTAMP '{START}' + i * INTERVAL '100 milliseconds'"
    return f"SELECT {key.computed}, i % 2000, {created}, i % 100 FROM {numbers} AS numbers(i)"


def load(connection, table, key, start, end):
    """Insert the event rows numbered from `start` up to, but excluding, `end`."""
    for first in range(start, end, LOAD_ROWS):
        numbers = f"generate_series({first}, {min(first + LOAD_ROWS, end) - 1})"
        connection.execute(f"INSERT INTO {table} {rows_of(key, numbers)}")


def address(cluster, name="n1"):
    """Return the libpq connection string of a node."""
    host, _, port = cluster[name].place.postgres.rpartition(":")
    return f"host={host} port={port} user=test dbname=duckraft"


def connect(cluster, name="n1"):
    """Open a psycopg connection to a node, in autocommit mode."""
    return psycopg.connect(address(cluster, name), autocommit=True)


@contextmanager
def deployed(layout, memory_limit, folder=None):
    """Start one server, two nodes with a group each, or three replicas.

    This yields the cluster and its ON GROUPS clause or "". The data is deleted unless `folder` is given.
    """
    size, has_groups = NODES[layout], layout == "groups"
    program, shards = alone if size == 1 else node, 2 if has_groups else 4
    options = ["--memory-limit", memory_limit, "--threads", "2", "--shards", str(shards), "--allow-files"]
    with (
        tempfile.TemporaryDirectory() as scratch,
        Cluster(
            Path(folder or scratch),
            size,
            lambda place: [*program(place), *options],
            failure_timeout=FAILURE_TIMEOUT if size > 1 else None,
        ) as cluster,
    ):
        if has_groups:
            for name in cluster.nodes:
                cluster["n1"].ask(f"CREATE REPLICATION GROUP on_{name} ON NODES ({name})")
            wait_for_groups(cluster)
        yield cluster, " ON GROUPS (on_n1, on_n2)" if has_groups else ""
