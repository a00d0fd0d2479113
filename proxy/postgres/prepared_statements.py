"""This module adds to a prepared statement what the wire protocol remembers of it, and decodes its parameters."""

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


_SEEN_OFTEN = 2
"""From so many runs on, preparing for `cached_series.py` pays."""


@dataclass(slots=True)
class Prepared(preparation.Prepared):
    """This is a statement that the client has parsed."""

    shapes: dict[tuple[tuple[int, ...], bool], Shape] = field(default_factory=dict)
    """These describe its rows, by the formats that were asked for and the style of intervals."""
    last_shape: tuple[object, Shape] | None = None
    """This is the shape of its last run, after all that it was derived from."""
    runs: int = 0
    cached: CachedPlan | None = None
    """This is the session's plan for it, as of its last run."""
    may_repeat: bool = True
    """It is False once it is known that its runs cannot be batched (`repeated_inserts.py`)."""

    def forget_columns(self) -> None:
        """Have it described anew."""
        self.described = None
        self.shapes.clear()


def notice_run(
    state: ClientState, preparer: Preparer[Prepared], prepared: Prepared, formats: tuple[int, ...]
) -> None:
    """A statement has run. If the session has a cached plan for it, note what `proxy/postgres/cached_series.py`
    needs."""
    session = state.session
    plan = session.cached_plans.get(prepared.text)
    prepared.runs += 1
    if plan is None or plan is prepared.cached or prepared.runs < _SEEN_OFTEN or not prepared.has_one_text:
        return
    prepared.cached = None
    if plan.columns and not plan.is_query:
        return  # Encoding a row may fail, and the write could not be left to `Backend.handle` then.
    if plan.columns:
        if prepared.described is None:
            preparer.describe(prepared)
        columns = preparer.known_columns(prepared) or ()
        if types_of(columns) != types_of(plan.columns):
            return
        shape_of(state, prepared, columns, formats, keeps=True)
    prepared.cached = plan


def decoded(values: Sequence[bytes | None], types: Sequence[int], formats: Sequence[int]) -> list[Any]:
    """The values of parameters. formats: none (all text), one for all, or one for each."""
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
