"""Defines the names that have a special meaning in the SQL that a coordinator sends to groups."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ..gateway import Gateway
    from ..services.sessions import Client

NUMBERED = '"duckraft with rowid"'
"""This table function takes a table's name, and returns its rows with `rowid` as the last column."""

TABLE_FENCE, GLOBAL_FENCE = "duckraft table fence", "duckraft fence"
"""A fence creates and drops these types. Coordinators of earlier releases use the second, without table locks."""


def is_coordinator(gateway: Gateway, client: Client) -> bool:
    """Return whether a client is a coordinator's session in a replication group, and so may use internal SQL names.

    That is a node or the embedding program, without a user, in a database that has no groups of its own.
    """
    is_trusted = bool(client.node) or client.protocol == "embedded"
    return is_trusted and not client.identity and gateway.groups is None
