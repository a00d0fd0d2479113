"""`duckraft.version`, `duckraft.databases` and `duckraft.lists` show versions, location and object counts."""

from __future__ import annotations

import platform
from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...adapter import duck
from ...types import Row
from ...version import __version__
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


def _version(gateway: Gateway) -> Sequence[Row]:
    """Return the row of `duckraft.version`: the versions of duckraft, DuckDB, Python and the catalog."""
    with gateway.internal_connection() as connection:
        ((duckdb_version,),) = duck.rows(connection, "SELECT system.main.version()")
    return [(__version__, duckdb_version, platform.python_version(), gateway.catalog.version)]


def _databases(gateway: Gateway) -> Sequence[Row]:
    """Return the one row of `duckraft.databases`: this database's name, path, object counts and size."""
    catalog, directory = gateway.catalog, gateway.directory
    size = None
    if directory is not None:
        files = [directory.path / shard.file for shard in catalog.shards if shard.file is not None]
        size = sum(file.stat().st_size for file in files)
    return [
        (
            gateway.name,
            None if directory is None else str(directory.path),
            catalog.database_id,
            len(catalog.shards),
            len(list(catalog.listed_tables())),
            len(gateway.sessions.members()),
            size,
        )
    ]


def _lists(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.lists`: the number of nodes, tables, sessions, locks and so on."""
    catalog = gateway.catalog
    members = gateway.sessions.members()
    locks = gateway.transactions.locks
    return [
        ("databases", 1 if gateway.databases is None else 1 + len(gateway.databases.names())),
        ("nodes", 1 if gateway.cluster is None else len(gateway.cluster.nodes())),
        ("shards", len(catalog.shards)),
        ("tables", len(list(catalog.listed_tables()))),
        ("sessions", len(members)),
        ("clients", sum(member.client.protocol != "embedded" for member in members)),
        ("transactions", len(gateway.transactions.active)),
        ("locks", len(locks.snapshot())),
        ("deadlocks", len(locks.deadlocks())),
    ]


TABLES = (
    SystemTable(
        "version",
        "Version information, one row.",
        (
            SystemColumn("duckraft", "VARCHAR", "duckraft version"),
            SystemColumn("duckdb", "VARCHAR", "DuckDB version"),
            SystemColumn("python", "VARCHAR", "Python version"),
            SystemColumn("catalog", "BIGINT", "catalog version, incremented by each DDL change"),
        ),
        _version,
    ),
    SystemTable(
        "databases",
        "The open database, one row.",
        (
            SystemColumn("name", "VARCHAR", "name that clients connect to"),
            SystemColumn("path", "VARCHAR", "data directory; `NULL` if in-memory"),
            SystemColumn("database_id", "VARCHAR", "identifier stored in its files"),
            SystemColumn("shards", "BIGINT", "shard count, including the reference shard"),
            SystemColumn("tables", "BIGINT", "table count"),
            SystemColumn("sessions", "BIGINT", "open sessions"),
            SystemColumn("file_bytes", "BIGINT", "size of the shard files; `NULL` if in-memory"),
        ),
        _databases,
    ),
    SystemTable(
        "lists",
        "Object counts, one row per kind.",
        (
            SystemColumn("list", "VARCHAR", "kind of object, usually a `SHOW` keyword"),
            SystemColumn("items", "BIGINT", "count"),
        ),
        _lists,
    ),
)
