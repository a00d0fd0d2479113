"""A query that is started on a connection, for its rows as Python values or as Arrow.

Promises: what the query raises is an `errors.Error`, whichever way its rows come. Nothing of Arrow is imported until
somebody wants it.
Leaves to others: on which connection, and as of which moment (`executor/queries/queries.py`,
`connections/transactions.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...errors import Error, NotSupportedError, QueryCanceledError
from ...lazy import dataclass
from ...parser.sequences import draws
from ...storage import duck
from ...storage.error_monitor import OUT_OF_MEMORY
from ...storage.returning import Texts
from ...types import Column, Parameters
from .result import Result, columns_of
from .row_source import ARROW_NESTING, RowSource, nests_too_deep

if TYPE_CHECKING:
    from .arrow import ArrowRows

WantsArrow = Callable[[Sequence[Column]], bool | Sequence[str]]
"""Whether the rows of a query with these columns shall come as Arrow. Asked before the query runs.

The answer may be the DuckDB type as which each column shall come, with `""` for its own: a text carries what Arrow
would change.
"""


@dataclass(frozen=True, slots=True)
class Always:
    """Wants Arrow whatever the columns are. types: as in the answer of a WantsArrow; empty for their own.

    is_exact: as one DuckDB gives it to another, so that every type comes back as it was; else as all programs read it.
    is_plain: the types are known to need no checks, so that the query is bound once instead of twice.
    """

    types: Sequence[str] = ()
    is_exact: bool = False
    is_plain: bool = False

    def __call__(self, columns: Sequence[Column]) -> bool | Sequence[str]:  # noqa: ARG002  (it is a WantsArrow)
        """The answer."""
        return self.types or True


always = Always()
exactly = Always(is_exact=True)
plainly = Always(is_exact=True, is_plain=True)


class Opening:
    """A query on its way to its result: first `run`, then `result`.

    parsed: as in `duck.execute`. wants_arrow: None where rows come as values. names: of the columns, if they are to be
    called otherwise. failure: the error behind the one that the connection raises, if there is one.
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
    ) -> None:
        self._columns: tuple[Column, ...] = ()
        self._names = names
        self._connection = connection
        self._sql = sql
        self._parameters = parameters
        self._parsed = parsed
        self._wants_arrow = wants_arrow
        self._failure = failure
        self._arrow: ArrowRows | None = None

    def run(self, *, is_quick: bool = False) -> None:
        """Start it, so that its rows wait on the connection. Raises errors.Error.

        is_quick: it would rather run again for Arrow than wait for the connection to be made ready for that.
        """
        self.give_up()
        if self._wants_arrow is None and not is_quick:
            duck.prepare_export(self._connection)
        if self._wants_arrow is None or not self._run_for_arrow(self._wants_arrow):
            duck.execute(self._connection, self._sql, self._parameters, self._parsed)
            self._columns = self._named(columns_of(self._connection))

    def give_up(self) -> None:
        """The rows of the last `run` are not wanted: the connection is free for another."""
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
        """The result after `run`. source: of rows as values, if that is not the connection."""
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
        if self._names is None:
            return columns
        return tuple(replace(column, name=name) for column, name in zip(columns, self._names, strict=True))

    def _is_known_unwanted(self, wants: WantsArrow) -> bool:
        """Whether it wants no Arrow, if that is found out without loading what Arrow needs. Raises errors.Error."""
        columns = None if self._parameters else duck.columns_without_relation(self._connection, self._sql)
        return columns is not None and not wants(self._named(columns))

    def _run_for_arrow(self, wants: WantsArrow) -> bool:
        """Whether the rows come as it wants them now."""
        is_sure = isinstance(wants, Always)
        if not is_sure and draws(self._sql):
            return False  # Asking for the columns would draw values that nobody gets.
        duck.abandon(self._connection)
        if isinstance(wants, Always) and wants.is_plain and not self._parameters:
            from .arrow import open_plain_rows

            self._columns, self._arrow = open_plain_rows(self._connection, self._sql, self._failure)
            return True
        try:
            if not is_sure and self._is_known_unwanted(wants):
                return False
            relation = duck.relation(self._connection, self._sql, self._parameters, self._parsed)
        except Error as error:
            is_stopped = isinstance(error, QueryCanceledError) or error.sqlstate == OUT_OF_MEMORY
            if error.position is None and not is_stopped:
                return False  # DuckDB tells where a mistake is when the text itself is run.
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
            if is_sure:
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
            is_exact=isinstance(wants, Always) and wants.is_exact,
        )
        self._columns = columns
        return True
