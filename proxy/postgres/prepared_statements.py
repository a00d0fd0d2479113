"""A prepared statement is extended with wire protocol state and the decoding of its parameters."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import field
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn

from duckraft.engine.data_api import typed_value
from duckraft.engine.errors import OperationalError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Dialect
from duckraft.engine.postgres.api import (
    BPCHAR,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    VARCHAR,
    InputOptions,
    Preparer,
    Targets,
    by_oid,
    duckdb_type,
    normalized,
    normalized_parameters,
    parameter_targets,
    preparation,
    types_of,
)
from duckraft.engine.types import Column

from .messages import Bind
from .shapes import Shape, shape_of_text
from .state import ClientState
from .values import decode

if TYPE_CHECKING:
    from duckraft.engine.api import CachedPlan


_TEXTS, _TIMES = (
    frozenset((*oids, *(known.array_oid for oid in oids if (known := by_oid(oid)))))
    for oids in ((TEXT, VARCHAR, BPCHAR), (TIME, TIMESTAMP, TIMESTAMPTZ))
)
_NANOSECONDS = re.compile(rb"\.\d{7}")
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
    """The event loop may answer the statement while its handle has this plan."""
    may_repeat: bool = True
    """This becomes False once it is known that executions cannot be batched as VALUES (`repeated_writes.py`)."""
    single_executions: int = 0
    """So many executions run one by one before the next attempt at a change batch."""
    targets: dict[str, frozenset[str]] = field(default_factory=dict)
    """This caches the types to which the statement casts its parameters, by their numbers."""

    def forget_columns(self) -> None:
        """Discard the cached result columns, so that the statement is described again."""
        self.described = None
        self.shapes.clear()


def record_execution(
    state: ClientState, preparer: Preparer[Prepared], prepared: Prepared, formats: tuple[int, ...]
) -> None:
    """Count a prepared statement's execution and, once it repeats, note its cached plan.

    Later executions can then be answered on the event loop (`cached_series.py`).
    """
    plan = None if prepared.handle is None else prepared.handle.plan
    prepared.runs += 1
    if (
        plan is None
        or plan.start is not None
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


def shape_of(
    state: ClientState,
    prepared: Prepared,
    columns: Sequence[Column],
    formats: tuple[int, ...],
    *,
    keeps: bool = False,
) -> Shape:
    """Return a statement's RowDescription and row encoder. `keeps` says that they are stable and may be cached."""
    # The shape of a FETCH is not cached, because another cursor may take the same name.
    key = (formats, state.has_iso_intervals)
    context = state.session.context
    inputs = (key, tuple(columns), context.gateway.catalog.version, prepared.text)
    may_repeat = prepared.own is None and not context.temporaries.names
    if not keeps and may_repeat and prepared.last_shape is not None and prepared.last_shape[0] == inputs:
        return prepared.last_shape[1]
    known = prepared.shapes.get(key) if keeps and prepared.own is None else None
    if known is None:
        own = prepared.own
        text = prepared.text if own is None else own.source
        known = shape_of_text(
            state, "" if prepared.is_literal else text, columns, formats, prepared.dialect, prepared.query
        )
        if keeps and prepared.own is None:
            prepared.shapes[key] = known
        prepared.last_shape = (inputs, known) if may_repeat else None
    return known


def decode_parameters(
    state: ClientState, prepared: Prepared, bind: Bind, *, may_block: bool = True
) -> list[Any]:
    """Decode the parameter values of a Bind. Raises errors.Error, also if DuckDB is needed but `may_block` is false."""
    values, formats, options = bind.values, bind.formats, state.input_options
    if not may_block:
        options = InputOptions(options.date_order, _decline, options.is_strict)
    if not formats:
        formats = (0,) * len(values)
    elif len(formats) == 1:
        formats = tuple(formats) * len(values)
    elif len(formats) != len(values):
        raise OperationalError(
            f"bind message has {len(formats)} parameter formats but {len(values)} parameters",
            sqlstate="08P01",
        )
    find = partial(_targets, state if may_block else None, prepared)
    decoded: list[Any] = []
    texts: dict[str, Any] = {}
    for value, oid, code in zip(values, prepared.types, formats, strict=True):
        decoded.append(None if value is None else decode(value, oid, code, options))
        if oid in _TEXTS and prepared.dialect is Dialect.POSTGRESQL:
            texts[str(len(decoded))] = decoded[-1]
        elif oid in _TIMES and value and not code and _NANOSECONDS.search(value):
            # DuckDB's types with nanoseconds have the same OIDs as those that round them.
            for kind in find([name := str(len(decoded))])[name]:
                if "_NS" in kind:
                    decoded[-1] = typed_value(normalized(value.decode(), kind, options), kind)
    for name, text in normalized_parameters(texts, find, options).items() if texts else ():
        decoded[int(name) - 1] = text
    return decoded


def _targets(state: ClientState | None, prepared: Prepared, names: Collection[str]) -> Targets:
    """Return the target types of a statement's parameters. Without `state`, they must be cached already."""
    if missing := [name for name in names if name not in prepared.targets]:
        if state is None:
            _decline()
        if prepared.own is not None or prepared.is_catalog:  # An emulated statement translates its own SQL.
            return dict.fromkeys(names, frozenset())
        known = {str(number): duckdb_type(oid) or "" for number, oid in enumerate(prepared.types, start=1)}
        prepared.targets.update(parameter_targets(state.session.context, prepared.text, known, missing))
    return prepared.targets


def _decline() -> NoReturn:
    """Raise the error that hands a Bind from the event loop to a worker thread."""
    raise OperationalError("a parameter cannot be decoded without blocking", sqlstate="55000")
