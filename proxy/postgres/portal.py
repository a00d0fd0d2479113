"""A portal: what Bind makes of a prepared statement, and how far Execute has come with it."""

from __future__ import annotations

from typing import Any

from duckraft.engine.gateway.results.result import Result
from duckraft.engine.lazy import dataclass

from .prepared_statements import Prepared
from .row_stream import RowStream
from .shapes import Shape


@dataclass(slots=True)
class Portal:
    """A statement with its values.

    result, rows: once it runs. over: it has run to its end. rest: the tag of what is left then, if it gives rows.
    """

    prepared: Prepared
    values: list[Any] | None
    formats: tuple[int, ...]
    result: Result | None = None
    shape: Shape | None = None
    rows: RowStream | None = None
    over: bool = False
    rest: str = ""
