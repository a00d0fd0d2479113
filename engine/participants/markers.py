"""What only a coordinator may write in the SQL that it sends to other nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..gateway.sessions import Client

REQUEST = "CALL duckraft_participant(?)"
"""A call of the group's local participant (`requests.py`)."""

HANDOVER = "CALL duckraft_handover(?)"
"""Makes the metadata group's primary the coordinator of the sender's transaction."""

NUMBERED = '"duckraft with rowid"'
"""As a table function of a table's name: its rows, with `rowid` as their last column."""

LOCKED = " /* rows locked */"
"""After the first word of DML: the transaction holds the locks of all rows that it writes."""


def is_coordinator(gateway: Gateway, client: Client) -> bool:
    """Whether a session may use these: that of a node in a group, which has neither roles nor groups of its own."""
    is_trusted = bool(client.node) or client.protocol == "embedded"
    return is_trusted and not client.identity and gateway.groups is None
