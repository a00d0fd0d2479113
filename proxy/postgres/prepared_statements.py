"""This module extends a prepared statement with wire protocol state, and decodes its parameters."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field
from typing import TYPE_CHECKING, Any

from duckraft.engine.errors import OperationalError
from duckraft.engine.lazy import dataclass
from duckraft.engine.postgres import preparation
from duckraft.engine.postgres.preparation import Preparer, types_of

from .shapes import Shape, shape_of
from .state import ClientState
from .values import decode

if TYPE_CHECKING:
    from duckraft.engine.dispatch.cached_plans import CachedPlan


_MIN_RUNS_TO_CACHE = 2
"""After this many executions, it pays to prepare a statement for `cached_series.py`."""


@dataclass(slots=True)
class Prepared(preparation.Prepared):
    """This is a statement that the client has parsed."""

    shapes: dict[tuple[tuple[int, ...], bool], Shape] = field(default_factory=dict)
    """This caches the row descriptions by requested formats and interval style."""
    last_shape: tuple[object, Shape] | None = None
    """This holds the cache key and the row description of the last execution."""
    runs: int = 0
    cached: CachedPlan | None = None
    """This is the session's cached plan as of the last execution."""
    may_repeat: bool = True
    """This becomes False once it is known that executions cannot be batched (`repeated_inserts.py`)."""

    def forget_columns(self) -> None:
        """Discard the cached result columns, so that the statement is described again."""
        self.described = None
        self.shapes.clear()


def record_execution(
    state: ClientState, preparer: Preparer[Prepared], prepared: Prepared, formats: tuple[int, ...]
) -> None:
    """Count a prepared statement's execution and, once it repeats, attach the session's cached plan to it.

    Later executions can then be answered on the event loop (`cached_series.py`).
    """
    session = state.session
    plan = session.cached_plans.get(prepared.text)
    prepared.runs += 1
    if (
        plan is None
        or plan is prepared.cached
        or prepared.runs < _MIN_RUNS_TO_CACHE
        or not prepared.is_value_independent
    ):
        return
    prepared.cached = None
    if plan.columns and not plan.is_query:
        return  # Encoding a row may fail, and a write could not then be run again by `Backend.handle`.
    if plan.columns:
        if prepared.described is None:
            preparer.describe(prepared)
        columns = preparer.known_columns(prepared) or ()
        if types_of(columns) != types_of(plan.columns):
            return
        shape_of(state, prepared, columns, formats, keeps=True)
    prepared.cached = plan


def decode_parameters(
    values: Sequence[bytes | None], types: Sequence[int], formats: Sequence[int]
) -> list[Any]:
    """Decode parameter values. `formats` has no entry (all text), one for all values, or one per value."""
    if not formats:
        formats = (0,) * len(values)
    elif len(formats) == 1:
        formats = tuple(formats) * len(values)
    elif len(formats) != len(values):
        raise OperationalError(
            f"bind message has {len(formats)} parameter formats but {len(values)} parameters",
            sqlstate="08P01",
        )
    return [
        None if value is None else decode(value, oid, shape)
        for value, oid, shape in zip(values, types, formats, strict=True)
    ]
