"""The table of events that the benchmarks `large` and `ingest` fill, and the deployments that hold it."""

from __future__ import annotations

import hashlib
import tempfile
from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

import psycopg

from tests.cluster.processes import Cluster, alone, node

from .grouped import FAILURE_TIMEOUT, wait_for_groups

LAYOUTS = ("server", "groups")
COLUMNS = "tenant INTEGER, created TIMESTAMP, amount INTEGER"
"""Those after the key's."""
START = datetime.fromisoformat("2026-01-01")
LOAD_ROWS = 1_000_000
"""Of each statement of a bulk load."""
_PREFIX = "https://shop.example/products/"


def _digest(number):
    return hashlib.md5(str(number).encode(), usedforsecurity=False).hexdigest()


@dataclass(frozen=True)
class Key:
    """A kind of primary key. computed: SQL for the key of row number `i`. condition: finds a row by its number."""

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
    """A query for the rows with some numbers, which both PostgreSQL and duckraft take. numbers: a relation."""
    created = f"TIMESTAMP '{START}' + i * INTERVAL '100 milliseconds'"
    return f"SELECT {key.computed}, i % 2000, {created}, i % 100 FROM {numbers} AS numbers(i)"


def load(connection, table, key, start, end):
    """Inserts the rows numbered from `start` up to `end`."""
    for first in range(start, end, LOAD_ROWS):
        numbers = f"generate_series({first}, {min(first + LOAD_ROWS, end) - 1})"
        connection.execute(f"INSERT INTO {table} {rows_of(key, numbers)}")


def connect(cluster):
    """A new connection to the first node."""
    host, _, port = cluster["n1"].place.postgres.rpartition(":")
    return psycopg.connect(host=host, port=port, user="test", dbname="duckraft", autocommit=True)


@contextmanager
def deployed(layout, memory_limit):
    """One server, or two nodes with a group each; and the clause that places a table on these groups."""
    size, program = (1, alone) if layout == "server" else (2, node)
    options = ["--memory-limit", memory_limit, "--threads", "2", "--shards", str(4 // size), "--allow-files"]
    with (
        tempfile.TemporaryDirectory() as folder,
        Cluster(
            Path(folder),
            size,
            lambda place: [*program(place), *options],
            failure_timeout=FAILURE_TIMEOUT if size > 1 else None,
        ) as cluster,
    ):
        if size > 1:
            for name in cluster.nodes:
                cluster["n1"].ask(f"CREATE REPLICATION GROUP on_{name} ON NODES ({name})")
            wait_for_groups(cluster)
        yield cluster, " ON GROUPS (on_n1, on_n2)" if size > 1 else ""
