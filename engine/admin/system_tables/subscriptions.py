"""`duckraft.subscriptions` lists the mirrors of PostgreSQL publications and their lag."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import astuple
from typing import TYPE_CHECKING

from ...types import Row
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


def _rows(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.subscriptions`: each subscription's state and lag."""
    return (
        [astuple(status) for status in gateway.services.subscriptions.statuses()]
        if gateway.catalog.subscriptions
        else []
    )


SUBSCRIPTIONS = SystemTable(
    "subscriptions",
    "[Subscriptions](mirroring.md) to PostgreSQL. In a cluster, only the primary has the statistics, which "
    "`SHOW SUBSCRIPTIONS` fetches from there.",
    (
        SystemColumn("name", "VARCHAR", "subscription name"),
        SystemColumn(
            "state", "VARCHAR", "`starting`, `copying`, `streaming`, `retrying`, `stopped` or `disabled`"
        ),
        SystemColumn("lag_s", "DOUBLE", "age of `as_of`"),
        SystemColumn("retained_bytes", "BIGINT", "WAL that the publisher keeps for the slot"),
        SystemColumn("tables", "INTEGER", "mirrored tables"),
        SystemColumn("copied_rows", "BIGINT", "progress of the current or last copy"),
        SystemColumn("estimated_rows", "BIGINT", "rows to copy, by the publisher's statistics"),
        SystemColumn("error", "VARCHAR", "why it is retrying or has stopped, or a table cannot be copied"),
        SystemColumn("hint", "VARCHAR", "how to fix the error"),
        SystemColumn("lsn", "VARCHAR", "committed position in the publisher's WAL"),
        SystemColumn("as_of", "TIMESTAMPTZ", "all of the publisher's commits up to this time are applied"),
        SystemColumn("source", "VARCHAR", "host, port and database"),
        SystemColumn("publications", "VARCHAR", "publication names"),
        SystemColumn("slot_name", "VARCHAR", "replication slot on the publisher"),
        SystemColumn(
            "stale_tables", "VARCHAR", "a line for each stale table, with the time of its rows and the reason"
        ),
        SystemColumn(
            "notices", "VARCHAR", "changed values, kept rows, and published tables without a mirror"
        ),
    ),
    _rows,
)
TABLES = (SUBSCRIPTIONS,)
