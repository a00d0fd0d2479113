"""Starts a query on a connection, so that it returns either Python values or Arrow.

Query errors are `errors.Error` in both formats. Arrow is imported only when requested. The caller chooses the
connection and the snapshot (`executor/queries/queries.py`, `connections/transactions.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.error_monitor import OUT_OF_MEMORY
from ...adapter.returning import Texts
from ...errors import Error, NotSupportedError, QueryCanceledError
from ...lazy import dataclass
from ...parser.sequences import may_advance_sequence
from ...types import Column, Parameters
from .result import Result, columns_of
from .row_source import ARROW_NESTING, RowSource, nests_too_deep

if TYPE_CHECKING:
    from .arrow import ArrowRows

WantsArrow = Callable[[Sequence[Column]], bool | Sequence[str]]
"""This callback decides from a query's columns, before the query runs, whether to return Arrow.

It may return a DuckDB type to cast each column to (empty for no cast). Text preserves values that Arrow would change.
"""


@dataclass(frozen=True, slots=True)
class AlwaysArrow:
    """`AlwaysArrow` is a `WantsArrow` that requests Arrow for any columns, optionally cast to `types`.

    `is_exact` selects the format used between DuckDB instances, which preserves every type, instead of the portable
    one. `is_plain` means that the types need no checks, so the query is bound once instead of twice.
    """

    types: Sequence[str] = ()
    is_exact: bool = False
    is_plain: bool = False

    def __call__(self, columns: Sequence[Column]) -> bool | Sequence[str]:  # noqa: ARG002  (it is a WantsArrow)
        """Request Arrow for any result columns: return the types to cast them to, or True for no casts."""
        return self.types or True


@dataclass(frozen=True, slots=True)
class ArrowToEncode:
    """`ArrowToEncode` is the `WantsArrow` of a reader that encodes Python values as well, if they `are_unchanged`."""

    wants: WantsArrow

    def __call__(self, columns: Sequence[Column]) -> bool | Sequence[str]:
        """Return what `wants` does."""
        return self.wants(columns)


always = AlwaysArrow()
exact_arrow = AlwaysArrow(is_exact=True)
unchecked_arrow = AlwaysArrow(is_exact=True, is_plain=True)


def as_values(_: Sequence[Column]) -> bool:
    """Request Python values for any columns, also in a session whose client wants exact ones."""
    return False


class QueryStart:
    """A `QueryStart` starts a query and builds its result: call `run`, then `result`.

    `parsed` is passed to `duck.execute`. Without `wants_arrow`, rows are Python values. `names` overrides the column
    names. `failure` returns the underlying cause, if any, of an error that the connection raises. `is_quick` skips
    preparing the connection for Arrow export; the query is rerun if Arrow is requested later.
    """

    def __init__(
        self,
        connection: duck.Connection,
        sql: str,
        parameters: Parameters = None,
        parsed: duck.Statement | None = None,
        wants_arrow: WantsArrow | None = None,
        names: Sequence[str] | None = None,
        failure: Callable[[], Exception | None] = lambda: None,
        *,
        is_quick: bool = False,
    ) -> None:
        self._is_quick = is_quick
        self._columns: tuple[Column, ...] = ()
        self._names = names
        self._connection = connection
        self._sql = sql
        self._parameters = parameters
        self._parsed = parsed
        self._wants_arrow = wants_arrow
        self._failure = failure
        self._arrow: ArrowRows | None = None

    def run(self) -> None:
        """Start the query and leave its rows pending on the connection. Raises errors.Error."""
        self.give_up()
        if self._wants_arrow is None and not self._is_quick:
            duck.prepare_export(self._connection)
        if self._wants_arrow is None or not self._run_for_arrow(self._wants_arrow):
            duck.execute(self._connection, self._sql, self._parameters, self._parsed)
            self._columns = self._named(columns_of(self._connection))

    def give_up(self) -> None:
        """Close the query's Arrow stream, if it has one, which discards the unread rows and frees the connection."""
        if self._arrow is not None:
            self._arrow.close()
            self._arrow = None

    def result(
        self,
        *,
        text: str = "",
        source: RowSource | None = None,
        on_close: Callable[[], None] | None = None,
        interrupt: Callable[[], None] | None = None,
    ) -> Result:
        """Return a `Result` that streams the started query's rows. `source` replaces the connection for Python rows."""
        return Result(
            self._columns,
            "SELECT",
            source=None if self._arrow is not None else source or self._connection,
            arrow=self._arrow,
            text=text,
            on_close=on_close,
            interrupt=interrupt,
        )

    def _named(self, columns: tuple[Column, ...]) -> tuple[Column, ...]:
        """Return the columns under the names that the caller supplied, if it supplied any."""
        if self._names is None:
            return columns
        return tuple(replace(column, name=name) for column, name in zip(columns, self._names, strict=True))

    def _declines_arrow(self, wants: WantsArrow) -> bool:
        """Return whether the reader's callback `wants` declines Arrow for the query's columns. Raises errors.Error.

        The result is False if the columns cannot be determined without loading Arrow.
        """
        columns = None if self._parameters else duck.columns_without_relation(self._connection, self._sql)
        return columns is not None and not wants(self._named(columns))

    def _run_for_arrow(self, wants: WantsArrow) -> bool:
        """Start the query if the reader wants Arrow output or casts, and return whether it was started.

        If it was not, the caller must execute it for ordinary Python values.
        """
        requires_arrow = isinstance(wants, AlwaysArrow)
        if not requires_arrow and may_advance_sequence(self._sql):
            return False  # Describing the columns would waste sequence values.
        duck.discard_result(self._connection)
        if isinstance(wants, AlwaysArrow) and wants.is_plain and not self._parameters:
            from .arrow import open_plain_rows

            self._columns, self._arrow = open_plain_rows(self._connection, self._sql, self._failure)
            return True
        try:
            if not requires_arrow and self._declines_arrow(wants):
                return False
            relation = duck.relation(self._connection, self._sql, self._parameters, self._parsed)
        except Error as error:
            is_stopped = isinstance(error, QueryCanceledError) or error.sqlstate == OUT_OF_MEMORY
            if error.position is None and not is_stopped:
                return False  # DuckDB reports the error position when the text itself is run.
            raise
        columns = self._named(columns_of(relation))
        types = wants(columns)
        if not types:
            return False
        if isinstance(wants, Texts) and types is not True:
            casts = ", ".join(
                f"CAST(#{at} AS {kind})" if kind else f"#{at}" for at, kind in enumerate(types, 1)
            )
            duck.execute(self._connection, f"SELECT {casts} FROM (\n{self._sql}\n)", self._parameters)
            self._columns = columns
            return True
        if nests_too_deep(columns):
            if requires_arrow:
                raise NotSupportedError(
                    f"Arrow does not support values nested {ARROW_NESTING} or more levels deep",
                    hint="Fetch the rows as Python values instead.",
                )
            return False
        from .arrow import open_rows

        if types is not True:
            relation = duck.cast_columns(relation, types, self._sql)
        self._arrow = open_rows(
            self._connection,
            relation,
            columns,
            self._sql,
            self._failure,
            is_exact=isinstance(wants, AlwaysArrow) and wants.is_exact,
        )
        self._columns = columns
        return True
