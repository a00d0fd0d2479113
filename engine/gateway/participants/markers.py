"""What only a coordinator may write in the SQL that it sends to other nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ..gateway import Gateway
    from ..services.sessions import Client

REQUEST = "CALL duckraft_participant(?)"
"""A call of the group's local participant (`requests.py`)."""

HANDOVER = "CALL duckraft_handover(?)"
"""Makes the metadata group's primary the coordinator of the sender's transaction."""

HAS_WAITERS = "CALL duckraft_has_waiters()"
"""Whether anybody in a group waits for a lock. It is answered at once, whatever is locked or fenced."""

NUMBERED = '"duckraft with rowid"'
"""As a table function of a table's name: its rows, with `rowid` as their last column."""

LOCKED = " /* rows locked */"
"""After the first word of DML: the transaction holds the locks of all rows that it writes."""

TAKES_BATCHES = " /* takes batches */"
"""Ends a group's answer to `placement`: it locks the keys of a load, and not the table."""
FOR_DDL = " /* for DDL */"
"""After LOCK: the tables are locked as DDL locks them. Groups of earlier releases take an ordinary lock."""

TABLE_FENCE, GLOBAL_FENCE = "duckraft table fence", "duckraft fence"
"""Types that a fence creates and drops. Coordinators of earlier releases use the second, and lock no tables first."""

PLANNED = " /* planned */"
"""After SELECT: a fragment, which runs as it is over all shards. After HOLD: only fragments follow."""

BOUND = " /* bound */"
"""After PLANNED: the fragment was written from a bound plan, so it names no macro, view, file or system table."""

OVER_VIEWS = " /* over views */"
"""After HOLD and PLANNED: the fragments are bound and need no rowid, so the group need not wait for a checkpoint."""

PLAIN_TYPES = " /* plain types */"
"""After BOUND: Arrow takes the types of the result as they are, so it need not be bound twice to check them."""

PROFILED = " /* profiled */"
"""Ends a fragment of a bound plan that `LAST_SCANS` will follow."""

LAST_SCANS = "SELECT /* last scans */ '' WHERE false"
"""Asks what the previous fragment has scanned. Nodes of earlier releases run it as SQL, and so return no row."""

MOVED_ROWS = "CREATE /* moved rows */"
"""Begins a CREATE TEMP TABLE of a bound plan, in a transaction that only reads and that ends with ROLLBACK."""

BROADCAST = " /* broadcast */"
"""Ends a statement with MOVED_ROWS: the planner has found these rows to be the smaller input of a join."""


def marked(sql: str, *markers: str) -> str:
    """A statement with markers after its first word."""
    return sql.replace(" ", f"{''.join(markers)} ", 1)


def reads_moved_rows(sql: str) -> bool:
    """Whether a statement is a fragment that reads the temporary table of a move."""
    return sql.startswith(f"SELECT{PLANNED}") and 'temp."move_' in sql


def is_coordinator(gateway: Gateway, client: Client) -> bool:
    """Whether a session may use these: that of a node in a group, which has neither roles nor groups of its own."""
    is_trusted = bool(client.node) or client.protocol == "embedded"
    return is_trusted and not client.identity and gateway.groups is None
