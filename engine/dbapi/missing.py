"""What DuckDB's Python client has and this one has not: whoever asks for it is told so, by name, and what to do."""

from __future__ import annotations

from typing import Any

from ..errors import NotSupportedError


class MissingError(NotSupportedError, AttributeError):
    """Also an AttributeError, so that `hasattr` and `getattr` with a default tell the truth."""


def missing(name: str, hint: str) -> MissingError:
    """The error for a member. Its hint is in the message too, which is all that a traceback shows."""
    return MissingError(f"duckraft does not support DuckDB's {name}. {hint}", hint=hint)


class Missing:
    """A member of a class that is not there. hint: what to do in its place."""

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
        """What asking for it raises."""
        return missing(f"{self._name}()", self.hint)
