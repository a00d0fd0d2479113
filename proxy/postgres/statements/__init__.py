"""This package implements the statements on protocol state: cursors, prepared statements and client-side COPY."""

from .recognizer import find

__all__ = ["find"]
