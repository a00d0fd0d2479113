"""These names have a special meaning in the SQL that a coordinator sends to groups."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ..gateway import Gateway
    from ..services.sessions import Client

NUMBERED = '"duckraft with rowid"'
"""As a table function of a table's name: its rows, with `rowid` as their last column."""

TABLE_FENCE, GLOBAL_FENCE = "duckraft table fence", "duckraft fence"
"""Types that a fence creates and drops. Coordinators of earlier releases use the second, and lock no tables first."""


def is_coordinator(gateway: Gateway, client: Client) -> bool:
    """Whether a session may use these: that of a node in a group, which has neither roles nor groups of its own."""
    is_trusted = bool(client.node) or client.protocol == "embedded"
    return is_trusted and not client.identity and gateway.groups is None
