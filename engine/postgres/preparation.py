"""A `Preparer` turns the statements of a PostgreSQL client into those of the engine, and runs them.

It resolves names, translates the dialect, recognizes the statements that are emulated, and infers parameter types. A
statement is translated again when DDL or the search path has made its translation outdated.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from contextlib import nullcontext, suppress
from dataclasses import field, replace
from functools import partial
from itertools import takewhile
from typing import TYPE_CHECKING, Any

from ..admin import console
from ..cache import BoundedCache
from ..commands.describe import Described, parameter_count
from ..dml.default_columns import without_default_columns
from ..dml.listed_columns import DoubtfulError
from ..dml.repeated_writes import run_repeated
from ..errors import DataError, Error, NotSupportedError
from ..executor.fencing import ROW_STATEMENTS
from ..executor.handles import Handle
from ..executor.layout_changes import OutdatedTranslationError
from ..executor.translations import has_same_definitions
from ..gateway.results.result import Result
from ..lazy import dataclass
from ..parser.classify import DDL, DML, StatementKind, classify
from ..parser.declared_types import NUMERIC
from ..parser.dialect import Dialect
from ..parser.explain import parse_explain
from ..parser.literals import selects_literals
from ..parser.target import name_of_target
from ..parser.value_lists import LONG_INSERT_LENGTH, ValueList, find_value_list
from ..types import Column
from .client import PostgresClient
from .column_bounds import translate_guard_error
from .ddl.recognition import without_noise_words
from .dialect.additions import depends_on_values, translated, uses_pg_catalog
from .dialect.additions.escapes import without_escapes
from .dialect.additions.parameters import complex_parameter_types
from .listed_writes import ListedWrite, Template, template_of
from .pg_catalog.population import refresh
from .pg_catalog.types import (
    BPCHAR,
    TEXT,
    VARCHAR,
    catalog_type_name,
    duckdb_type,
    is_unbounded,
    nested_array_type,
    pg_type,
    with_catalog_types,
)
from .statement import Statement
from .value_checks import ValueCheckCache, ValueChecks, fit_numeric_casts

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..parser.search_path import SearchPath
    from .dialect.translation import Translation

_SIDE_EFFECT_FREE = frozenset(
    {
        StatementKind.QUERY,
        StatementKind.SHOW_CATALOG,
        StatementKind.EXPLAIN_ROUTE,
        StatementKind.ADMIN,
        StatementKind.EMPTY,
    }
)
DDL_KINDS = DDL | {StatementKind.MATERIALIZED}
NON_TRANSACTIONAL_KINDS = frozenset({StatementKind.FILES, StatementKind.ATTACHMENT, StatementKind.CHECKPOINT})
"""These kinds of statements run outside transactions and return no rows."""
_HEAD_CHARS = 256
"""A write usually names its table within so many characters, and lexing its rows would take long."""
_MAY_WRITE = re.compile(
    r"(?is)\s*(?:/\*.*?\*/\s*)?(?:insert|update|merge|execute|copy|with\b.*\b(?:insert|update))\b"
)
_NAMES_ROLE = re.compile(r"(?i)current_(?:user|role)|_privilege")
_MAX_TEMPLATES = 64
_TEXTS = frozenset({TEXT, VARCHAR, BPCHAR})


@dataclass(slots=True)
class Prepared:
    """A `Prepared` is a statement that the client has parsed.

    `sql` is its text, and `text` the DuckDB SQL that the engine runs. `translation` maps between them if the client
    uses another dialect. `types` holds the parameter OIDs, with 0 for unknown. `own` is the emulation of a PostgreSQL
    statement that the engine lacks. `written` holds the checks of values against column limits.

    `is_literal` means that it always returns the same row, and `is_catalog` that it reads PostgreSQL's catalog. Once
    `has_run` is set, those catalog tables must be refreshed before each run.
    """

    sql: str
    text: str
    kind: StatementKind
    types: tuple[int, ...]
    own: Statement | None = None
    described: Described | None = None
    is_literal: bool = False
    is_catalog: bool = False
    has_run: bool = False
    translation: Translation | None = None
    written: ValueChecks | None = None
    source: str = ""
    """This is the client's text, which `resolution` turned into `sql` under the search path `path`."""
    path: SearchPath | None = None
    resolution: Translation | None = None
    declared: tuple[int, ...] = ()
    """These are the parameter types that the client gave."""
    dialect: Dialect = Dialect.DUCKDB
    catalog: Catalog | None = None
    """The statement was translated for this catalog. None means that it depends on no catalog."""
    session_state: tuple[object, ...] = ()
    """The translation also depends on this session state."""
    has_positions: bool = True
    """This is false if `translation` and `written` are those of a shorter statement."""
    handle: Handle | None = field(default=None, init=False)
    """The session has prepared `text` as this."""
    stamp: tuple[object, str] | None = field(default=None, init=False)
    """Everything above was last found to be valid under this stamp of the session, for this role."""

    def client_error(self, error: Error) -> Error:
        """Return an error with its position mapped to the client's SQL, and a failed value check reworded."""
        if not self.has_positions:
            error.position = None
        if self.translation is not None:
            self.translation.relocate(error)
        if self.resolution is not None:
            self.resolution.relocate(error)
        if self.written is not None:
            return self.written.client_error(error)
        return (
            translate_guard_error(error)
            if self.kind in (StatementKind.PREPARED, StatementKind.EXPLAIN)
            else error
        )

    def is_current(self, state: PostgresClient) -> bool:
        """Return whether the translation is still valid for the schema and session state, ignoring the search path."""
        if self.catalog is None:
            return True
        catalog = state.session.context.gateway.catalog
        if not has_same_definitions(self.catalog, catalog) or self.session_state != _session_state(
            state, self.source
        ):
            return False
        self.catalog = catalog
        return True

    def is_fresh(self, state: PostgresClient) -> bool:
        """Return whether nothing that any part of the statement depends on has changed since it was validated."""
        session, stamp = state.session, self.stamp
        return stamp is not None and stamp[0] is session.stamp() and stamp[1] == session.context.client.role

    def is_reusable(self, state: PostgresClient) -> bool:
        """Return whether preparing the same text now would give the same statement.

        Unless it has a cached plan or is a change batch, it may depend on more than the stamp, as on a file's columns.
        """
        session, handle = state.session, self.handle
        return (
            handle is not None
            and session.stamp() in (handle.stamp, handle.plan and handle.plan.stamp)
            and self.dialect is session.context.settings.dialect
            and self.is_fresh(state)
        )

    def forget_columns(self) -> None:
        """Discard the cached result columns and inferred parameter types, so that the statement is described again."""
        self.described = None

    @property
    def is_value_independent(self) -> bool:
        """Return whether the translated SQL can be run as it is for any parameter values, without emulation."""
        return not (self.own or self.is_catalog or depends_on_values(self.sql) or NUMERIC in self.text)

    @property
    def query(self) -> str:
        """Return the SQL if the statement is a query, and an empty string otherwise."""
        return self.sql if self.kind is StatementKind.QUERY and self.own is None else ""


class Preparer[P: Prepared]:
    """A `Preparer` prepares and runs the statements of one client.

    `make` is the class of its statements, and `find` recognizes emulated ones. `is_console` is set for the database
    `admin`.
    """

    def __init__(
        self,
        state: PostgresClient,
        make: type[P],
        find: Callable[[str], Statement | None],
        *,
        is_console: bool,
    ) -> None:
        self._make, self._find = make, find
        self._state = state
        self._is_console = is_console
        state.session.translate_with(self.in_duckdb)
        self._value_checks = ValueCheckCache()
        self._templates: BoundedCache[tuple[str, Dialect], tuple[P, Template]] = BoundedCache(_MAX_TEMPLATES)
        self.has_caught_up = False
        """This is set once this node has all DDL that was committed before the current series of messages."""

    def prepare(
        self,
        sql: str,
        declared: Sequence[int],
        values: Sequence[Any] = (),
        *,
        guards_all: bool = False,
        is_whole: bool = False,
    ) -> P:
        """Resolve a statement's names, translate it to DuckDB's SQL, and infer its parameter types.

        `values` are the parameter values, for a translation that depends on them. `guards_all` makes DuckDB check the
        parameters against column limits. `is_whole` has even a long list of values translated. Raises errors.Error if
        parameter types must be inferred and the statement is invalid.
        """
        sql = without_escapes(sql)
        if self._is_console:
            return self._prepare_admin(sql)
        context = self._state.session.context
        self.catch_up(sql)
        catalog, session_state = context.gateway.catalog, _session_state(self._state, sql)
        path, resolution = context.settings.search_path, None
        text = without_default_columns(context, sql)
        listed = None if is_whole or guards_all else find_value_list(text)
        if listed is not None and (write := ListedWrite(self._state, self, text, listed)).accepts(declared):
            prepared = self._make(text, text, write.kind, write.types, write)
        else:
            resolution = self._state.session.resolution(text, only_names=True)
            with nullcontext() if resolution is None else resolution.positions():
                text = text if resolution is None else resolution.text
                prepared = self._prepare(text, declared, values, guards_all=guards_all)
        prepared.source, prepared.path, prepared.resolution = sql, path, resolution
        prepared.declared, prepared.dialect = tuple(declared), context.settings.dialect
        if not (prepared.is_literal or prepared.kind is StatementKind.TRANSACTION):
            prepared.catalog, prepared.session_state = catalog, session_state
        return prepared

    def catch_up(self, sql: str) -> None:
        """On a replica, wait for committed DDL before translating a write, as the primary will not check it again.

        Writes to distributed tables do not wait for the metadata group, since their replication groups reject outdated
        ones.
        """
        session = self._state.session
        gateway = session.context.gateway
        if self.has_caught_up or gateway.cluster is None or gateway.cluster.is_primary:
            return
        if _MAY_WRITE.match(sql) and not gateway.find_distributed(
            name_of_target(sql[:_HEAD_CHARS]) or name_of_target(sql[:LONG_INSERT_LENGTH]) or ("",)
        ):
            session.catch_up()
            self.has_caught_up = True

    def revalidate(self, prepared: P) -> P:
        """Return the statement, prepared again if the schema, session state or search path has outdated it.

        Raises errors.Error, for example if its result types have changed.
        """
        if self._is_console:
            return prepared
        self.catch_up(prepared.source)
        if prepared.is_fresh(self._state):
            return prepared
        session = self._state.session
        stamp = session.stamp(), session.context.client.role
        if prepared.is_current(self._state) and self._has_same_names(prepared):
            prepared.stamp = stamp
            return prepared
        fresh = self._prepare_again(prepared, prepared.declared)
        if fresh.types != prepared.types:  # The client encodes values for the types it was given.
            fresh = replace(self._prepare_again(prepared, prepared.types), types=prepared.types)
        if (
            prepared.described is not None
            and prepared.described.columns
            and _is_described_by_engine(prepared)
        ):
            self.describe(fresh)
            check_columns(prepared, self.known_columns(fresh) or ())
        return fresh

    def _prepare_again(
        self,
        prepared: P,
        declared: Sequence[int],
        values: Sequence[Any] = (),
        *,
        guards_all: bool = False,
    ) -> P:
        """Return a fresh preparation of the client's original text, in the dialect in which it was first prepared."""
        with self._state.session.context.settings.in_dialect(prepared.dialect):
            is_whole = not isinstance(prepared.own, ListedWrite)
            return self.prepare(prepared.source, declared, values, guards_all=guards_all, is_whole=is_whole)

    def _has_same_names(self, prepared: P) -> bool:
        """Return whether the statement's names resolve as before under the current search path. If so, record it."""
        session = self._state.session
        if prepared.path is None and session.context.settings.search_path is None:
            return True
        if isinstance(prepared.own, ListedWrite):
            return prepared.path is session.context.settings.search_path
        text = without_default_columns(session.context, prepared.source)
        if session.resolution(text, only_names=True) != prepared.resolution:
            return False
        prepared.path = session.context.settings.search_path
        return True

    def _prepare(
        self, sql: str, declared: Sequence[int], values: Sequence[Any] = (), *, guards_all: bool = False
    ) -> P:
        """Prepare SQL whose names are resolved: find its emulation, or translate it and add value checks and types."""
        sql = without_noise_words(sql)
        emulation = self._find(sql)
        if emulation is not None:
            types = self._types(emulation.query, declared)[0] if emulation.query else ()
            return self._make(sql, sql, emulation.kind, types, emulation)
        if selects_literals(sql) and not declared:
            return self._make(sql, sql, StatementKind.QUERY, (), is_literal=True)
        kind = classify(sql).kind
        if kind is StatementKind.TRANSACTION:
            return self._make(sql, sql, kind, ())
        text = translated(
            self._state.session.context,
            sql,
            {str(number): known for number, oid in enumerate(declared, 1) if (known := duckdb_type(oid))},
            {str(number): value for number, value in enumerate(values, 1)},
        )
        is_catalog = text is not sql and uses_pg_catalog(text)
        bounded = self._value_checks.written(self._state, text, kind, guards_all=guards_all)
        if bounded is not None:
            text = bounded.text
        translation = self._state.session.translation(text)
        if translation is None:
            types, described = self._types(text, declared, is_catalog)
        else:
            with translation.positions():
                types, described = self._types(text := translation.text, declared, is_catalog)
        text = described.sql if described else text
        return self._make(
            sql,
            text,
            kind,
            types,
            None,
            described,
            is_catalog=is_catalog,
            translation=translation,
            written=bounded,
        )

    def run(self, prepared: P, values: list[Any] | None) -> Result:
        """Run a prepared statement and return its result, translating it again whenever DDL has outdated it.

        It must not be transaction control. Raises errors.Error.
        """
        while True:
            with suppress(OutdatedTranslationError):
                return self._attempt(self._prepare_for_values(prepared, values), values)

    def run_repeated(self, prepared: P, sets: Sequence[Sequence[Any]]) -> list[int | None]:
        """Run a write for the first of these sets of parameters at once, and return the row count of each.

        Those without a count must run one by one. Raises errors.Error.
        """
        context = self._state.session.context
        if not (prepared.is_value_independent and prepared.is_current(self._state) and prepared.catalog):
            return []
        if prepared.written is not None:
            sets = list(takewhile(partial(_fits, prepared.written), sets))

        def run(text: str) -> Result:
            return self._attempt(replace(prepared, text=text, has_positions=False), None)

        try:
            return run_repeated(context, prepared.text, sets, run)
        except OutdatedTranslationError:
            return []

    def template(self, sql: str, listed: ValueList) -> Template:
        """Return the cached translation of a write with NULLs for its list. Raises DoubtfulError or errors.Error."""
        context = self._state.session.context
        earlier, template = self._templates.get((sql, context.settings.dialect), (None, None))
        prepared = self.prepare(sql, (), is_whole=True) if earlier is None else self.revalidate(earlier)
        if template is None or prepared is not earlier:
            if prepared.own or prepared.is_catalog:
                raise DoubtfulError
            template = template_of(context, prepared.text, listed)
            self._templates[sql, context.settings.dialect] = prepared, template
        return template

    def run_template(self, sql: str, text: str, written: str) -> Result:
        """Run DuckDB SQL that was made of the template for `sql`, on behalf of the statement `written`."""
        prepared, _ = self._templates[sql, self._state.session.context.settings.dialect]
        return self._attempt(replace(prepared, sql=written, text=text, has_positions=False), None)

    def _attempt(self, prepared: P, values: list[Any] | None) -> Result:
        """Run a prepared statement once, and map any error back to the client's SQL."""
        try:
            return self._run_translated(prepared, values)
        except Error as error:
            if (reported := prepared.client_error(error)) is error:
                raise
            raise reported from None

    def _run_translated(self, prepared: P, values: list[Any] | None) -> Result:
        """Execute the translated SQL or its emulation. A repeated catalog query first refreshes its catalog tables."""
        emulation = prepared.own
        text = fit_numeric_casts(prepared.text, values)
        is_as_written = prepared.translation is None and prepared.kind is not StatementKind.PREPARED
        written = text if is_as_written and prepared.has_positions else prepared.sql
        if emulation is None and not prepared.is_catalog:
            self._state.uses_tables = self._state.uses_tables or prepared.kind not in DDL_KINDS
            session = self._state.session
            if (handle := prepared.handle) is None or handle.sql is not text:
                catalog = prepared.catalog if prepared.kind in ROW_STATEMENTS else None
                handle = prepared.handle = session.prepare(text, written=written, translated_for=catalog)
            return session.run(handle, values, arrow=self._state.takes_arrow)
        if emulation is None:
            if prepared.has_run:
                self._state.session.catch_up()
                context = self._state.session.context
                refresh(context.gateway, prepared.sql, context.connections.transactions.session)
            result = self._state.session.execute(text, values, written=written)
            prepared.has_run, result.columns = True, with_catalog_types(result.columns)
            return result
        return emulation.run(values)

    def _prepare_for_values(self, prepared: P, values: Sequence[Any] | None) -> P:
        """Return the statement to run, prepared again if it is outdated or these values need another translation.

        Raises errors.Error, for example if a value exceeds its column's limit.
        """
        if not (prepared.is_fresh(self._state) or prepared.is_current(self._state)):
            prepared = self.revalidate(prepared)
        if values and prepared.written is not None and not prepared.written.fits(values):
            return self._prepare_again(prepared, prepared.types, values, guards_all=True)
        is_of_session = prepared.is_catalog and self._state.session.context.temporaries.has_state
        # Only strings are inlined in a translation, so other values of the declared types cannot change it.
        may_differ = (
            values
            and prepared.own is None
            and depends_on_values(prepared.sql)
            and (prepared.declared != prepared.types or any(isinstance(value, str) for value in values))
        )
        if is_of_session or may_differ:
            return self._prepare_again(prepared, prepared.types, values or ())
        return prepared

    def in_duckdb(self, sql: str) -> str:
        """Return the DuckDB SQL for a statement without parameters. Raises errors.Error."""
        return self.prepare(sql, (), is_whole=True).text

    def _prepare_admin(self, sql: str) -> P:
        """Prepare a statement in the database `admin`. Raises errors.Error for all but admin statements."""
        text = console.translated(sql) if sql else sql
        return self._make(sql, text, classify(text).kind, ())

    def _types(
        self, text: str, declared: Sequence[int], is_catalog: bool = False
    ) -> tuple[tuple[int, ...], Described | None]:
        """Return a statement's parameter OIDs, and its description if one was needed to infer them."""
        count = max(parameter_count(text), len(declared)) if "$" in text or declared else 0
        types = tuple(declared) + (0,) * (count - len(declared))
        if all(duckdb_type(oid) is not None for oid in types):
            return self._with_inferred_types(text, types), None
        described = self._state.session.describe(text, [duckdb_type(oid) if oid else None for oid in types])
        reported = zip(types, described.parameters, strict=False)
        named = catalog_type_name if is_catalog else str
        return tuple(oid if duckdb_type(oid) else self._oid(named(kind)) for oid, kind in reported), described

    def _with_inferred_types(self, text: str, types: tuple[int, ...]) -> tuple[int, ...]:
        """Replace declared string types by the types that the parameters' positions require, such as `bytea`."""
        if not _TEXTS.isdisjoint(types):
            places = complex_parameter_types(self._state.session.context, text)
            return tuple(
                self._oid(places[number]) if number in places and oid in _TEXTS else oid
                for number, oid in enumerate(types, start=1)
            )
        return types

    def _oid(self, kind: str) -> int:
        """Return the OID that a parameter of a DuckDB type has in the session's dialect."""
        is_postgresql = self._state.session.context.settings.dialect is Dialect.POSTGRESQL
        return ((is_postgresql and nested_array_type(kind)) or pg_type(kind)).oid

    def known_columns(self, prepared: P) -> tuple[Column, ...] | None:
        """Return the result columns if they are known without execution, or else None. DML is described on demand."""
        if prepared.own is not None and not _is_described_by_engine(prepared):
            return prepared.own.describe()
        if prepared.described is None and prepared.kind in DML:
            self.describe(prepared)
        if prepared.described is None:
            return None
        columns = prepared.described.columns
        return with_catalog_types(columns) if prepared.is_catalog and columns else columns

    def describe(self, prepared: P) -> None:
        """Ask the engine for the statement's parameter types and result columns, and store them in `prepared`."""
        if isinstance(prepared.own, ListedWrite) and (sample := prepared.own.sample) is not None:
            self.describe(sample)
            prepared.described = sample.described
            return
        declared = [duckdb_type(oid) for oid in prepared.types]
        prepared.described = self._state.session.describe(prepared.text, declared)
        prepared.text = prepared.described.sql


def _is_described_by_engine(prepared: Prepared) -> bool:
    """Return whether the engine describes a statement's result columns, rather than its emulation."""
    return prepared.own is None or (isinstance(prepared.own, ListedWrite) and prepared.own.sample is not None)


def _fits(checks: ValueChecks, values: Sequence[Any]) -> bool:
    """Return whether parameter values fit the limits of their columns unchanged."""
    try:
        return checks.fits(values)
    except DataError:
        return False


def _session_state(state: PostgresClient, sql: str) -> tuple[object, ...]:
    """Return the session state on which a translation depends: role, settings and temporary tables.

    Temporary tables count because they are not in the catalog.
    """
    context = state.session.context
    role = context.client.role if context.client.role and _NAMES_ROLE.search(sql) else ""
    return (
        role,
        state.rounds_numeric,
        context.settings.date_order,
        context.session.time_zone_settings,
        context.temporaries.names and context.names_epoch,
    )


def returns_no_rows(prepared: Prepared) -> bool:
    """Return whether a statement is unemulated DDL, transaction control or a utility such as CHECKPOINT."""
    return prepared.own is None and prepared.kind in (
        *NON_TRANSACTIONAL_KINDS,
        *DDL_KINDS,
        StatementKind.TRANSACTION,
    )


def is_side_effect_free(prepared: Prepared) -> bool:
    """Return whether a statement only reads, and holds nothing until the end of the transaction."""
    if prepared.own is not None:
        return False
    if prepared.kind is StatementKind.EXPLAIN:
        return not parse_explain(prepared.text).analyze
    return prepared.kind in _SIDE_EFFECT_FREE


def check_columns(prepared: Prepared, columns: Sequence[Column]) -> None:
    """Raise NotSupportedError if the result types differ from those reported when the statement was prepared."""
    reported = prepared.described.columns if prepared.described is not None else None
    if reported is None or prepared.is_catalog or types_of(reported) == types_of(columns):
        return
    prepared.forget_columns()
    raise NotSupportedError("cached plan must not change result type", hint="Prepare the statement again.")


def types_of(columns: Sequence[Column]) -> list[str]:
    """Return the column types, treating every NUMERIC without a precision as the same type."""
    return ["NUMERIC" if is_unbounded(column.type) else column.type for column in columns]
