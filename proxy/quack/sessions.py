"""A server's Quack sessions are tracked by ID, on the event loop.

An ID is unguessable, since it is a request's only credential. A client whose session has ended is told the reason once.
`attachment.py` authenticates clients, and `request_handler.py` handles their requests.
"""

from __future__ import annotations

import platform
import secrets
import sys
from typing import TYPE_CHECKING

from duckraft.engine.cache import BoundedCache
from duckraft.engine.data_api import duck
from duckraft.engine.errors import Error, NotSupportedError

from . import wire
from .attachment import Attachment, invalid_id
from .request_handler import RequestHandler
from .tokens import parse_token

if TYPE_CHECKING:
    from ..client_connection import ListenerState
    from ..server import Server

_ID_BYTES = 16
_LEASE_S = 60
_MAX_LEASE_S = 3600
_MAX_ENDED_SESSIONS = 1000
_APPLICATION_CHARACTERS = 64

_SYSTEM = "osx" if sys.platform == "darwin" else sys.platform
PLATFORM = f"{_SYSTEM}_{'arm64' if platform.machine() in ('arm64', 'aarch64') else 'amd64'}"
"""This is the platform's name in DuckDB's notation."""


class Sessions:
    """`Sessions` holds the Quack sessions of one server, across all its listeners."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._open: dict[str, RequestHandler] = {}
        self._ended: BoundedCache[str, tuple[int, Error]] = BoundedCache(_MAX_ENDED_SESSIONS)
        """This remembers each ended session's protocol version and the reason it ended."""

    def find(self, connection_id: str) -> RequestHandler | None:
        """Return the session with this ID and renew its lease, or return None."""
        found = self._open.get(connection_id)
        if found is not None:
            found.attachment.renew_lease()
        return found

    def pop_end_reason(self, connection_id: str) -> tuple[int, Error]:
        """Return and forget an ended session's protocol version and the error that ended it.

        An unknown ID gives an "Invalid connection id" error and version 1, which all clients read.
        """
        return self._ended.pop(connection_id, None) or (1, invalid_id())

    async def open(self, request: wire.ConnectionRequest, listening: ListenerState, address: str) -> bytes:
        """Authenticate a client, open its session and return the encoded response. Raises errors.Error."""
        version = common_version(request)
        lease_s = min(request.lease_s or _LEASE_S, _MAX_LEASE_S) if version > 1 else None
        application = request.duckdb_version[:_APPLICATION_CHARACTERS]
        attachment = Attachment(self._server, listening, address, application, lease_s)
        await attachment.log_in(parse_token(request.token))
        connection_id = secrets.token_hex(_ID_BYTES).upper()
        self._open[connection_id] = RequestHandler(attachment, version)
        attachment.over.add_done_callback(lambda over: self._forget(connection_id, over.result()))
        answer = wire.ConnectionResponse(f"v{duck.VERSION}", PLATFORM, version, lease_s or 0)
        return wire.encode(answer, version, connection_id)

    def _forget(self, connection_id: str, why: Error) -> None:
        """Unregister an ended session, and remember why it ended for the client's next request."""
        self._ended[connection_id] = self._open.pop(connection_id).version, why


def common_version(request: wire.ConnectionRequest) -> int:
    """Return the newest protocol version that both sides support. Raises NotSupportedError."""
    common = [version for version in wire.VERSIONS if request.min_version <= version <= request.max_version]
    if not common:
        known = " and ".join(map(str, wire.VERSIONS))
        raise NotSupportedError(f"Unsupported Quack version - server only supports versions {known} of quack")
    return max(common)
