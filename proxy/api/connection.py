"""An `ApiConnection` is a socket of the HTTP API. It passes its requests to a `Requester`, which runs in a worker."""

from __future__ import annotations

import time
from http import HTTPStatus
from typing import Any, ClassVar

from duckraft.engine.api import API

from ..http.client_socket import ClientSocket
from ..http.exchange import Exchange
from .messages import JSON, HttpError, encoded, error_fields
from .requester import Requester

_INVALID = HttpError(HTTPStatus.BAD_REQUEST, "invalid HTTP request")


class ApiConnection(ClientSocket):
    """The socket has no limit of its own, because its requester counts among the server's connections."""

    protocol: ClassVar[str] = API
    is_whole_session: ClassVar[bool] = True
    invalid_request = JSON, encoded({"error": error_fields(_INVALID)})

    def connection_made(self, transport: Any) -> None:
        """Register the client with the server."""
        super().connection_made(transport)
        self._requester = Requester(self._server, self)
        self._requester.register()

    def data_received(self, data: bytes) -> None:
        """Parse bytes. A client that is still sending a refused body is not idle."""
        self._requester.last_used_at = time.monotonic()
        super().data_received(data)

    def connection_lost(self, exc: Exception | None) -> None:
        """Cancel the client's statement, and close its session."""
        super().connection_lost(exc)
        self._requester.connection_lost(exc)

    async def answer(self, exchange: Exchange) -> None:
        """Have the requester answer."""
        await self._requester.answer(exchange)
