"""The server answers the request fields with which a client finds and uses the owner of a shard key.

`duckraft.engine.cluster.partitions.owners` computes the answers, and `duckraft.proxy.client.direct` asks for them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from duckraft.engine.errors import OperationalError

from .requests import FIND_ROUTE, STATE_DIFFERS, Statements

if TYPE_CHECKING:
    from ..connection import Connection


def route_reply(connection: Connection[Any], request: Statements) -> dict[str, Any] | None:
    """Return the `route` of a statement's `end` reply, or None if the request wants none."""
    if not request.route:
        return None
    state, server = _state(connection), connection.server
    # A direct connection begins with an empty statement. It must not take a slot that another client may need.
    if state is None or (not request.sql and 2 * len(server.connections) > server.limits.connections):
        return {"state": None}
    if request.route != FIND_ROUTE:
        return {"state": state}
    from duckraft.engine.api import route_of  # Imported lazily: it needs sqlglot.

    return {
        "state": state,
        "client": connection.address,
        **route_of(connection.session.context, request.sql),
    }


def check_state(connection: Connection[Any], request: Statements) -> None:
    """Raise OperationalError if a request is meant for a session in another state."""
    if request.if_state and request.if_state != _state(connection):
        raise OperationalError(
            "the session's state differs from the one that the request requires",
            sqlstate=STATE_DIFFERS,
            hint="Send the statement on the connection that reported this state.",
        )


def _state(connection: Connection[Any]) -> str | None:
    """Return the digest of the session's state, or None if its statements have to stay on this connection."""
    server = connection.server
    # A connection whose statements go elsewhere would look idle.
    if not server.cluster_id or server.limits.idle_timeout_s is not None:
        return None
    from duckraft.engine.api import state_digest  # Imported lazily: it needs sqlglot.

    return state_digest(connection.session.context, server.cluster_id)
