"""A write with a long list of literals is translated by its first rows alone, if no other row needs a translation."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from ..errors import DataError
from ..executor.context import Context
from ..executor.dml.listed_rows import DoubtfulError, ListedColumn, as_arrow, listed_columns
from ..lazy import dataclass
from ..parser.declared_types import NUMERIC
from ..parser.dialect import Dialect
from ..parser.value_lists import find_value_list
from .column_bounds import bound_of
from .dialect.additions.literals import is_binary_or_nested, may_need_normalization
from .values.options import options_of

_ALIASES = {"jsonb": "JSON", "numeric": NUMERIC.replace(" ", "")}


@dataclass(frozen=True, slots=True)
class PlainList:
    """A `PlainList` has a statement with only two rows of its list as `short`, the `sample` row, and the `rest`."""

    short: str
    sample: str
    rest: str

    def restored(self, translated: str) -> str | None:
        """Return the whole translation, given that of `short`, or None if that has changed the sample."""
        return (
            translated.replace(self.sample, self.sample + self.rest)
            if translated.count(self.sample) == 1
            else None
        )


def find_plain_list(context: Context, sql: str, *, rounds: bool) -> PlainList | None:
    """Return a statement's long list if all its values mean the same in DuckDB, and fit their columns.

    `rounds` is as in `bound_of`. Raises errors.Error.
    """
    if (listed := find_value_list(sql)) is None:
        return None
    # The translation of a cast must be seen in the sample.
    if any("::" not in cells[1] and "::" in "".join(cells[2:]) for cells in listed.cells):
        return None
    with suppress(DoubtfulError, DataError):
        columns, _ = listed_columns(
            context, sql, listed, (), _ALIASES if context.dialect is Dialect.POSTGRESQL else {}
        )
        texts = [
            column
            for column, cells in zip(columns, listed.cells, strict=True)
            # A relation's column that the first row casts to text means no other type to the statement.
            if column.texts is not None
            and not (column.type == "VARCHAR" and column.target is None and "::" in cells[0])
        ]
        if all(_is_plain(context, column, rounds=rounds) for column in texts):
            short = sql[: listed.sample_end] + sql[listed.end :]
            return PlainList(
                short, sql[listed.sample_start : listed.sample_end], sql[listed.sample_end : listed.end]
            )
    return None


def _is_plain(context: Context, column: ListedColumn, *, rounds: bool) -> bool:
    """Return whether DuckDB reads the texts of a column as PostgreSQL does. Raises DataError if one is invalid."""
    from .values.columns import normalized_column  # Imported lazily: it needs Arrow.

    bound = None if column.target is None else bound_of(column.target, rounds=rounds)
    if bound is None and not column.has_strings:
        return True
    distinct: Sequence[str] = [text for text in set(column.texts or ()) if text is not None]
    if is_binary_or_nested(column.type) or (bound is not None and not all(map(bound.fits, distinct))):
        return False
    if column.type == "VARCHAR":  # Without a target, the statement may use a string as a value of any type.
        return column.target is not None or not may_need_normalization(context, distinct)
    if (rows := as_arrow([distinct])) is None:
        return False
    return all(normalized_column(one[0], column.type, options_of(context)).equals(one[0]) for one in rows)
