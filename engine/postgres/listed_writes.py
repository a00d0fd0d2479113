"""A client's write with a long list of values runs without the list being translated.

The statement is translated once with NULLs in place of its values, as a *template*. The values are normalized as Arrow,
like those of COPY, and checked against the limits of their columns. In any doubt the whole statement is translated.

PostgreSQL's protocol prepares such a statement as a `ListedWrite`. Every other way in has `SessionTemplates`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property, partial
from itertools import chain, repeat
from typing import TYPE_CHECKING, Any, Protocol

from ..dml.listed_columns import DoubtfulError, ListedColumn, as_array, cast_type, listed_columns
from ..dml.listed_rows import list_targets, run_short_form
from ..errors import Error
from ..executor.context import Context
from ..gateway.results.result import Result
from ..lazy import dataclass
from ..parser.classify import StatementKind
from ..parser.declared_types import DEFAULT_SCALE, NUMERIC
from ..parser.dialect import Dialect
from ..parser.value_lists import ValueList
from ..types import Column, Parameters
from .client import PostgresClient
from .column_bounds import bound_of
from .dialect.additions import translated, uses_pg_catalog
from .dialect.additions.literals import is_binary_or_nested, may_need_normalization
from .dialect.translation import in_duckdb
from .pg_catalog.types import duckdb_type, pg_type
from .statement import Statement
from .values.options import options_of

if TYPE_CHECKING:
    import pyarrow as pa


class _Translated(Protocol):
    """This is a statement whose DuckDB SQL is `text`."""

    text: str


_ALIASES = {"jsonb": "JSON", "bytea": "BLOB", "numeric": NUMERIC.replace(" ", "")}
_KINDS = {
    "I": StatementKind.INSERT,
    "U": StatementKind.UPDATE,
    "D": StatementKind.DELETE,
    "M": StatementKind.MERGE,
}
_FITS_NUMERIC = re.compile(rf"-?[0-9]++(?:[.][0-9]{{1,{DEFAULT_SCALE}}})?").fullmatch
_FLAT_ARRAY = re.compile(r"\{(?!\s*\{)").match
_PASSES_TYPES = re.compile(r"(?i)\A\s*insert\b|\bselect\b")
_VALUES = re.compile(r"(?is).*\bvalues\s*(?=\()")


@dataclass(frozen=True, slots=True)
class Template:
    """A `Template` has the DuckDB SQL before and after a list, and the target of each of its columns."""

    around: tuple[str, str]
    targets: Sequence[Column | None]


class Templates(Protocol):
    """`Templates` translates and runs the templates of one session. Its methods raise errors.Error."""

    def template(self, sql: str, listed: ValueList) -> Template:
        """Return the translation of a statement whose list has only NULLs. Raises DoubtfulError."""

    def run_template(self, sql: str, text: str, written: str) -> Result:
        """Run DuckDB SQL that was made of the template for `sql`, on behalf of the statement `written`."""


class ListedValues:
    """`ListedValues` are those in the list of the statement `sql`, in the session's current dialect."""

    def __init__(self, context: Context, sql: str, listed: ValueList) -> None:
        self.dialect = context.settings.dialect
        self.aliases = _ALIASES if self.dialect is Dialect.POSTGRESQL else {}
        self._context = context
        self._sql = sql
        self._listed = listed

    def run(self, templates: Templates, parameters: Sequence[Any], *, rounds: bool) -> Result | None:
        """Run the template on the values, or return None without an effect. Raises errors.Error.

        The session must have no open result. `rounds` is as in `bound_of`.
        """
        from .values.columns import cast_sql  # Imported lazily: it needs Arrow.

        listed = self._listed
        convert = partial(listed_columns, listed, parameters=parameters, aliases=self.aliases)
        try:
            columns = convert([None] * len(listed.cells)) if listed.is_relation else []
            template = templates.template(short := self.with_nulls(columns), listed)
            columns = columns or convert(template.targets)
            arrays = list(map(partial(self._normalized, rounds=rounds), columns, listed.cells, strict=True))
        except DoubtfulError, Error:
            return None
        run = partial(templates.run_template, short, written=self._sql)
        return run_short_form(self._context, listed, template.around, columns, arrays, run, cast_sql)

    def with_nulls(self, columns: Sequence[ListedColumn] = ()) -> str:
        """Return the statement with two rows of NULLs. The first has the types of `columns`, if there are any."""
        listed, sql = self._listed, self._sql
        typed = ", ".join(map(_typed_null, columns, listed.cells, strict=False))
        first = f"({typed})" if columns else _null_row(listed)
        return f"{sql[: listed.start]}{first}, {_null_row(listed)} {sql[listed.end :]}"

    def _may_type_strings(self) -> bool:
        """Return whether the strings of a relation may be read as another type than text, without a cast of their own.

        A select list or an INSERT passes its types on to them (`dialect/additions/plan_casts.py`), but a join does not.
        """
        return (
            _PASSES_TYPES.search(f"{self._sql[: self._listed.start]} {self._sql[self._listed.end :]}")
            is not None
        )

    def _normalized(self, column: ListedColumn, cells: Sequence[str], *, rounds: bool) -> pa.Array | None:
        """Return the texts that DuckDB reads as PostgreSQL reads a column. Raises DoubtfulError or DataError."""
        from .values.columns import normalized_column  # Imported lazily: it needs Arrow.

        context, kind, texts = self._context, column.type, column.texts
        bound = None if column.target is None else bound_of(column.target, rounds=rounds)
        if texts is None:
            if bound is not None:
                raise DoubtfulError
            return None
        if (
            (column.target is None or column.target.type != kind)
            and kind == _ALIASES["numeric"]
            and not all(map(_FITS_NUMERIC, filter(None, texts)))
        ):
            raise DoubtfulError  # A literal with this cast keeps all its digits.
        if bound is not None and not bound.fits_all(texts):
            raise DoubtfulError
        if not column.has_strings:
            return as_array(texts)
        if kind == "VARCHAR":
            is_untyped = column.target is None and "::" not in cells[0] and self._may_type_strings()
            if is_untyped and may_need_normalization(
                context, [text for text in set(texts) if text is not None]
            ):
                raise DoubtfulError
            return as_array(texts)
        is_postgresql = self.dialect is Dialect.POSTGRESQL
        if is_binary_or_nested(kind) and not (is_postgresql and (kind == "BLOB" or _are_arrays(kind, texts))):
            raise DoubtfulError
        result = normalized_column(array := as_array(texts), kind, options_of(context))
        if not is_postgresql and not result.equals(array):
            raise DoubtfulError
        return result


class SessionTemplates:
    """These are the `Templates` for one statement of a session that translates PostgreSQL's dialect itself.

    `known` caches them for as long as the session's stamp and role last. `resolve` qualifies names by the search path,
    and `run` executes DuckDB's SQL as a part of the statement.
    """

    def __init__(
        self,
        context: Context,
        known: dict[str, Template],
        resolve: Callable[[str], str],
        run: Callable[[str], Result],
    ) -> None:
        self._context = context
        self._known = known
        self._resolve = resolve
        self._run = run

    def template(self, sql: str, listed: ValueList) -> Template:
        """Return the translation of a statement whose list has only NULLs. Raises DoubtfulError or errors.Error."""
        if (template := self._known.get(sql)) is None:
            text = translated(self._context, sql)
            if uses_pg_catalog(text):
                raise DoubtfulError  # Each translation has to refresh the catalog.
            made = in_duckdb(text, Dialect.POSTGRESQL)
            text = self._resolve(text if made is None else made.text)
            template = self._known[sql] = template_of(self._context, text, listed)
        return template

    def run_template(self, sql: str, text: str, written: str) -> Result:
        """Run DuckDB SQL that was made of a template. Raises errors.Error."""
        del sql, written  # The monitor has the client's text already.
        try:
            return self._run(text)
        except Error as error:
            error.position = None
            raise


class Translator[P: _Translated](Templates, Protocol):
    """A `Translator` prepares and runs the statements of one client of PostgreSQL's protocol."""

    def prepare(self, sql: str, declared: Sequence[int], *, is_whole: bool) -> P:
        """Translate a statement, and infer the types of its parameters."""

    def run(self, prepared: P, values: list[Any] | None) -> Result:
        """Run a statement, and return its result."""


class ListedWrite[P: _Translated](Statement):
    """A `ListedWrite` is the statement `sql`, whose parameters have the OIDs `types`."""

    def __init__(self, state: PostgresClient, translator: Translator[P], sql: str, listed: ValueList) -> None:
        self.kind = _KINDS[sql.lstrip()[0].upper()]
        self.types: tuple[int, ...] = ()
        self._state = state
        self._translator = translator
        self._sql = sql
        self._listed = listed
        self._values = ListedValues(state.session.context, sql, listed)

    def accepts(self, declared: Sequence[int]) -> bool:
        """Infer the types of the parameters, and return whether each is one value of an INSERT's list."""
        listed, sql = self._listed, self._sql
        if "$" in sql[: listed.start] + sql[listed.end :] or "returning" in sql[: listed.start].lower():
            return False
        if not listed.has_parameters:
            return not declared
        if listed.is_relation or listed.keyword != "VALUES":
            return False
        try:
            targets = self._translator.template(self._values.with_nulls(), listed).targets
            for target, cells in zip(filter(None, targets), listed.cells, strict=True):
                if "::" in "".join(cells):
                    cast_type(set(cells), target.type, self._values.aliases)
        except DoubtfulError, Error:
            return False
        placed = {
            cell.partition("::")[0]: target.type
            for target, cells in zip(filter(None, targets), listed.cells, strict=True)
            for cell in cells
            if cell[0] in "$?"
        }
        marks = [
            f"${at + 1}" for at in range(sum(cell[0] in "$?" for cells in listed.cells for cell in cells))
        ]
        if placed.keys() != set(marks) or len(declared) > len(marks):
            return False
        pairs = list(zip(map(placed.__getitem__, marks), chain(declared, repeat(0)), strict=False))
        self.types = tuple(oid if duckdb_type(oid) else pg_type(kind).oid for kind, oid in pairs)
        # Decoding such a parameter depends on the type of its column.
        return not any("_NS" in kind or (duckdb_type(oid) == "VARCHAR" != kind) for kind, oid in set(pairs))

    @cached_property
    def sample(self) -> P | None:
        """Return a translated statement with the same RETURNING clause, or None if there is none."""
        if "returning" not in self._sql[self._listed.end :].lower():
            return None
        return self._whole if self._listed.is_relation else self._prepared(self._values.with_nulls(), ())

    @property
    def source(self) -> str:
        """Return DuckDB SQL with the same result columns."""
        return "" if self.sample is None else self.sample.text

    def run(self, parameters: Parameters = None) -> Result:
        """Write the values as Arrow if they mean the same there, and otherwise run the whole statement."""
        values = [] if parameters is None or isinstance(parameters, Mapping) else list(parameters)
        session, result = self._state.session, None
        if session.context.settings.dialect is self._values.dialect:
            session.set_aside()
            result = self._values.run(self._translator, values, rounds=self._state.rounds_numeric)
        return result or self._translator.run(self._whole, values or None)

    @cached_property
    def _whole(self) -> P:
        """Return the translation of the whole statement."""
        return self._prepared(self._sql, self.types)

    def _prepared(self, sql: str, types: Sequence[int]) -> P:
        """Translate SQL in the dialect of the statement."""
        with self._state.session.context.settings.in_dialect(self._values.dialect):
            return self._translator.prepare(sql, types, is_whole=True)


def template_of(context: Context, text: str, listed: ValueList) -> Template:
    """Split the translation of a statement at its two rows of NULLs. Raises DoubtfulError if they have changed."""
    row = _null_row(listed)
    head, found, tail = text.partition(last := f", {row} ")
    if not found or last in tail:
        raise DoubtfulError
    if listed.is_relation and (start := _VALUES.match(head)) is not None:
        head = start[0]
    elif not listed.is_relation and head.endswith(row):
        head = head.removesuffix(row)
    else:
        raise DoubtfulError
    return Template((head, tail), list_targets(context, listed, head, tail))


def _null_row(listed: ValueList) -> str:
    """Return a row of NULLs for a list."""
    width = len(listed.cells)
    return "NULL" if listed.keyword == "IN" and width == 1 else f"({', '.join(['NULL'] * width)})"


def _typed_null(column: ListedColumn, cells: Sequence[str]) -> str:
    """Return a NULL in the type of a relation's column, under the name that the client has used for it."""
    if column.texts is None:
        return "now()"
    name = next((cell.partition("::")[2] for cell in cells if "::" in cell), column.type)
    return f"NULL::{name.replace('<', '(').replace(';', ',').replace('>', ')')}"


def _are_arrays(kind: str, texts: Sequence[str | None]) -> bool:
    """Return whether a type is a list of scalars, and all texts are in PostgreSQL's syntax for arrays."""
    is_list = kind.endswith("[]") and not is_binary_or_nested(kind.removesuffix("[]"))
    return is_list and all(text is None or _FLAT_ARRAY(text) for text in texts)
