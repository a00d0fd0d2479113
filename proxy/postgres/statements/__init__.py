"""These statements act on what the protocol holds: cursors, prepared statements and client-side COPY."""

from .finding import find

__all__ = ["find"]
