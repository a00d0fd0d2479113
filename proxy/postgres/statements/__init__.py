"""The statements that act on protocol state cover cursors, prepared statements and client-side COPY."""

from .recognizer import find

__all__ = ["find"]
