"""A portal is created from a prepared statement by Bind, and advanced by Execute."""

from __future__ import annotations

from typing import Any

from duckraft.engine.api import Result
from duckraft.engine.lazy import dataclass

from .prepared_statements import Prepared
from .row_stream import RowStream
from .shapes import Shape


@dataclass(slots=True)
class Portal:
    """A `Portal` is a prepared statement with its parameter values and execution state.

    `result` and `rows` are set while it runs, and `over` once it has finished. If it returns rows, `rest` is the
    command tag for any Execute after that.
    """

    prepared: Prepared
    values: list[Any] | None
    formats: tuple[int, ...]
    result: Result | None = None
    shape: Shape | None = None
    rows: RowStream | None = None
    over: bool = False
    rest: str = ""
