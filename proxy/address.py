"""Addresses in options and files have a separate parser, so that callers need not import the server."""

from __future__ import annotations

from duckraft.engine.errors import ProgrammingError
from duckraft.engine.lazy import dataclass


@dataclass(frozen=True, slots=True)
class Address:
    """An `Address` is a host and port (0 for any free port), or the path of a Unix socket."""

    host: str = ""
    port: int = 0
    path: str = ""

    @classmethod
    def parse(cls, text: str) -> Address:
        """Parse `HOST:PORT`, `[::1]:PORT`, `:PORT` (loopback) or `unix:PATH`. Raises ProgrammingError."""
        if text.startswith("unix:"):
            return cls(path=text[5:])
        host, colon, port = text.rpartition(":")
        if not colon or not port.isdigit() or int(port) > 65535:
            raise ProgrammingError(
                f'invalid address "{text}"', sqlstate="22023", hint="Use HOST:PORT or unix:PATH."
            )
        return cls(host.strip("[]") or "127.0.0.1", int(port))

    def __str__(self) -> str:
        if self.path:
            return f"unix:{self.path}"
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"
