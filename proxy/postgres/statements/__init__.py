"""PostgreSQL statements that the engine lacks: settings, cursors and client-side COPY, and their command tags."""

from .finding import find

__all__ = ["find"]
