"""The databases of a server appear in PostgreSQL's catalog."""

from __future__ import annotations

from zlib import crc32

from ...gateway.gateway import Gateway
from ...gateway.services.databases import MAIN
from .contents import FIRST_USER_OID, OWNER, Contents
from .layout import SCHEMA as S
from .static import Columns, columns

_OID_RANGE = 1_000_000_000


def names(gateway: Gateway) -> tuple[str, ...]:
    """Return the names of all current databases."""
    return (MAIN, *(() if gateway.databases is None else gateway.databases.names()))


def table(databases: tuple[str, ...]) -> Columns:
    """Return the OIDs and names from which `pg_database` is filled. An OID is derived from the name."""
    return columns(
        "oid:UINTEGER name:VARCHAR",
        [
            (1 if name == MAIN else FIRST_USER_OID + crc32(name.encode()) % _OID_RANGE, name)
            for name in databases
        ],
    )


CONTENTS: Contents = {
    "pg_database": f"""
        SELECT oid, name AS datname, {OWNER} AS datdba, 6 AS encoding, 'c' AS datlocprovider, true AS datallowconn,
            -1 AS datconnlimit, 1663 AS dattablespace, 'C' AS datcollate, 'C' AS datctype, 1262 AS tableoid
        FROM {S}.source_databases
    """
}
