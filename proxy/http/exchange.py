"""An exchange reads the body of one HTTP request and writes its response, through ASGI."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import TYPE_CHECKING

from ..wire_protocol import ConnectionLost

if TYPE_CHECKING:
    from starlette.types import Receive, Scope, Send

Headers = Iterable[tuple[str, str]]
_DISCARDED_BYTES = 64 << 10


class Exchange:
    """An `Exchange` is used in the event loop. `headers` have lowercase names.

    `timeout_s` limits each wait for a part of the body, and is None for no limit.
    """

    def __init__(self, scope: Scope, receive: Receive, send: Send, timeout_s: float | None) -> None:
        self.method: str = scope["method"]
        self.version: str = scope["http_version"]
        self.path: str = scope["path"]
        self.query: str = scope["query_string"].decode("latin-1")
        self.headers = {name.decode(): value.decode("latin-1") for name, value in scope["headers"]}
        self.has_more = True
        """This is true until the body has been read to its end."""
        self.sent_bytes = 0
        self._is_open = True
        self._receive, self._send, self._timeout_s = receive, send, timeout_s

    async def read(self, body: bytearray, max_bytes: int) -> bool:
        """Append to `body` until the request ends or `body` exceeds `max_bytes`, and return whether it has not.

        Raises ConnectionLost.
        """
        while self.has_more and len(body) <= max_bytes:
            try:
                async with asyncio.timeout(self._timeout_s):
                    message = await self._receive()
            except TimeoutError:
                raise ConnectionLost from None
            if message["type"] != "http.request":
                raise ConnectionLost
            body += message["body"]
            self.has_more = message["more_body"]
        return len(body) <= max_bytes

    async def start(self, status: int, headers: Headers) -> None:
        """Send the head of the response. Without a Content-Length, the body goes in chunks."""
        encoded = [(name.encode(), value.encode()) for name, value in headers]
        await self._send({"type": "http.response.start", "status": status, "headers": encoded})

    async def write(self, data: bytes, *, is_last: bool = False) -> None:
        """Send a part of the response's body, once the client has read enough of the earlier ones.

        The last part completes the exchange, unless some of the request is unread.
        """
        self._is_open = self.has_more or not is_last
        await self._send({"type": "http.response.body", "body": data, "more_body": self._is_open})
        self.sent_bytes += len(data)

    async def end(self) -> None:
        """Discard what is unread of the request, and complete the exchange. Raises ConnectionLost."""
        while self.has_more:
            await self.read(bytearray(), _DISCARDED_BYTES)
        if self._is_open:
            await self.write(b"", is_last=True)
