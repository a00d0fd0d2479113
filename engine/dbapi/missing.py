"""Unsupported members of DuckDB's Python client are reported by name, with a suggested alternative."""

from __future__ import annotations

from typing import Any

from ..errors import NotSupportedError


class MissingError(NotSupportedError, AttributeError):
    """`MissingError` is also an AttributeError, so that `hasattr` and `getattr` with a default work."""


def missing(name: str, hint: str) -> MissingError:
    """Return the error for an unsupported part of DuckDB's Python API, with the hint in its message too."""
    return MissingError(f"duckraft does not support DuckDB's {name}. {hint}", hint=hint)


class Missing:
    """`Missing` is a descriptor for an unsupported member. `hint` says what to use instead."""

    def __init__(self, hint: str) -> None:
        self.hint = hint
        self._name = ""

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:
            return self
        raise self.error()

    def error(self) -> MissingError:
        """Return the error that says that this DuckDB method is unsupported, and what to use instead."""
        return missing(f"{self._name}()", self.hint)
