"""A client's statements before they run: whose each is, what it takes, what it gives, how its rows look.

Leaves to others: running them (`backend.py`).
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import field, replace
from typing import TYPE_CHECKING, Any

from duckraft.engine.admin import console
from duckraft.engine.commands.describe import Described, parameter_count
from duckraft.engine.errors import NotSupportedError, OperationalError
from duckraft.engine.executor.translations import has_same_definitions, in_dialect
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.classify import DDL, DML, StatementKind, classify
from duckraft.engine.parser.declared_types import NUMERIC
from duckraft.engine.parser.dialect import Dialect
from duckraft.engine.parser.explain import parse_explain
from duckraft.engine.parser.literal_rows import LONG, with_first_row
from duckraft.engine.parser.literals import selects_literals
from duckraft.engine.parser.target import name_of_target
from duckraft.engine.postgres.ddl.recognition import (
    without_defaults,
)
from duckraft.engine.postgres.dialect.additions import goes_by_values, is_about_catalog, translated
from duckraft.engine.postgres.dialect.additions.time_offsets import ZONED
from duckraft.engine.postgres.dialect.additions.untyped import types_of_texts
from duckraft.engine.postgres.pg_catalog.types import (
    BPCHAR,
    TEXT,
    VARCHAR,
    as_in_catalog,
    duckdb_type,
    in_catalog,
    is_unbounded,
    pg_type,
)
from duckraft.engine.postgres.statement import Statement
from duckraft.engine.postgres.value_checks import KnownTexts, Written
from duckraft.engine.types import Column

from .long_inserts import find_long_insert
from .shapes import Shape, shape_of
from .state import ClientState
from .statements.copying import CopyIn, CopyOut
from .statements.finding import find
from .values import decode

if TYPE_CHECKING:
    from duckraft.engine.catalog.model import Catalog
    from duckraft.engine.dispatch.cached_plans import CachedPlan
    from duckraft.engine.parser.search_path import SearchPath
    from duckraft.engine.postgres.dialect.translation import Translation

_LEAVES_NOTHING = frozenset(
    {
        StatementKind.QUERY,
        StatementKind.SHOW_CATALOG,
        StatementKind.EXPLAIN_ROUTE,
        StatementKind.ADMIN,
        StatementKind.EMPTY,
    }
)
DEFINITIONS = DDL | {StatementKind.MATERIALIZED}
OUTSIDE = frozenset({StatementKind.FILES, StatementKind.ATTACHMENT, StatementKind.CHECKPOINT})
"""Kinds of statements that no transaction contains, and that give no rows."""
_MAY_WRITE = re.compile(
    r"(?is)\s*(?:/\*.*?\*/\s*)?(?:insert|update|merge|execute|copy|with\b.*\b(?:insert|update))\b"
)
_LONG_NUMBER = re.compile(r"[0-9]\.[0-9]{14}")
"""Has the engine leave a list of literals to DuckDB's parser."""
_TEXTS = frozenset({TEXT, VARCHAR, BPCHAR})
_SEEN_OFTEN = 2
"""From so many runs on, preparing for `cached_series.py` pays."""


@dataclass(slots=True)
class Prepared:
    """A statement that the client has parsed.

    sql: its text. text: what the engine runs for it, whose SQL is DuckDB's. translation: how it came to that, if the
    client speaks another dialect. types: OIDs of its parameters, 0 for one that is not known yet.
    own: one of PostgreSQL's that the engine lacks. is_literal: it gives the same row each time. is_catalog: it is about
    PostgreSQL's catalog. has_run: what it reads of that must be filled anew. shapes: of its rows, by the formats that
    were asked for and the style of intervals.
    runs: how often it was run. cached: the session's plan for it, as of its last run.
    written: what it writes into columns that take less than DuckDB would say. may_repeat: False once it is known that
    its runs cannot be put together (`repeated_inserts.py`).
    """

    sql: str
    text: str
    kind: StatementKind
    types: tuple[int, ...]
    own: Statement | CopyIn | CopyOut | None = None
    described: Described | None = None
    is_literal: bool = False
    is_catalog: bool = False
    has_run: bool = False
    shapes: dict[tuple[tuple[int, ...], bool], Shape] = field(default_factory=dict)
    last_shape: tuple[object, Shape] | None = None
    """The shape of its last run, after all that it was derived from."""
    runs: int = 0
    cached: CachedPlan | None = None
    translation: Translation | None = None
    written: Written | None = None
    source: str = ""
    """The client's text. `resolution` has made `sql` of it, when the session's search path was `path`."""
    path: SearchPath | None = None
    resolution: Translation | None = None
    may_repeat: bool = True
    declared: tuple[int, ...] = ()
    """The parameter types that the client gave."""
    dialect: Dialect = Dialect.DUCKDB
    catalog: Catalog | None = None
    """The catalog that it was translated for; None if it depends on none."""
    session_state: tuple[object, ...] = ()
    """What else the translation depends on."""

    def is_current(self, state: ClientState) -> bool:
        """Returns whether translating it again would give the same result, apart from the search path."""
        if self.catalog is None:
            return True
        catalog = state.session.context.gateway.catalog
        if not has_same_definitions(self.catalog, catalog) or self.session_state != _session_state(state):
            return False
        self.catalog = catalog
        return True

    @property
    def query(self) -> str:
        """The text of a query, and nothing of any other statement."""
        return self.sql if self.kind is StatementKind.QUERY and self.own is None else ""


class Preparer:
    """Looks at the statements of one client. is_console: it is in the database `admin`."""

    def __init__(self, state: ClientState, *, is_console: bool) -> None:
        self._state = state
        self._is_console = is_console
        self._texts = KnownTexts()
        self.has_caught_up = False
        """Whether this node is known to have all DDL that was committed before the current series of messages."""

    def prepare(
        self, sql: str, declared: Sequence[int], values: Sequence[Any] = (), *, guards_all: bool = False
    ) -> Prepared:
        """Look at one statement. values: as for `translated`. guards_all: as for `written`.

        Raises errors.Error if parameters are open and it could not run.
        """
        if self._is_console:
            return self._prepare_admin(sql)
        context = self._state.session.context
        context.in_duckdb = self.in_duckdb
        self._catch_up(sql)
        catalog, session_state = context.gateway.catalog, _session_state(self._state)
        path, resolution = context.search_path, self._state.session.resolution(sql, only_names=True)
        with nullcontext() if resolution is None else resolution.positions():
            text = sql if resolution is None else resolution.text
            prepared = self._prepare(text, declared, values, guards_all=guards_all)
        prepared.source, prepared.path, prepared.resolution = sql, path, resolution
        prepared.declared, prepared.dialect = tuple(declared), context.dialect
        if not (prepared.is_literal or prepared.kind is StatementKind.TRANSACTION):
            prepared.catalog, prepared.session_state = catalog, session_state
        return prepared

    def _catch_up(self, sql: str) -> None:
        """Waits for the primary's DDL before a write that this node translates and the primary runs unchecked.

        Replication groups reject an outdated write themselves, so it need not depend on the metadata group.
        """
        session = self._state.session
        gateway = session.context.gateway
        if self.has_caught_up or gateway.cluster is None or gateway.cluster.is_primary:
            return
        if _MAY_WRITE.match(sql) and not gateway.find_grouped(name_of_target(sql[:LONG]) or ("",)):
            session.catch_up()
            self.has_caught_up = True

    def renewed(self, prepared: Prepared) -> Prepared:
        """Returns the statement translated for the current definitions and search path. Raises errors.Error."""
        if self._is_console:
            return prepared
        self._catch_up(prepared.source)
        if prepared.is_current(self._state) and self._has_same_names(prepared):
            return prepared
        anew = self._again(prepared, prepared.declared)
        if anew.types != prepared.types:  # The client encodes its values for the types that it was told.
            anew = replace(self._again(prepared, prepared.types), types=prepared.types)
        if prepared.described is not None and prepared.described.columns and prepared.own is None:
            self.describe(anew)
            check_columns(prepared, self.known_columns(anew) or ())
        return anew

    def _again(
        self,
        prepared: Prepared,
        declared: Sequence[int],
        values: Sequence[Any] = (),
        *,
        guards_all: bool = False,
    ) -> Prepared:
        with in_dialect(self._state.session.context, prepared.dialect):
            return self.prepare(prepared.source, declared, values, guards_all=guards_all)

    def _has_same_names(self, prepared: Prepared) -> bool:
        session = self._state.session
        if prepared.path is None and session.context.search_path is None:
            return True
        if session.resolution(prepared.source, only_names=True) != prepared.resolution:
            return False
        prepared.path = session.context.search_path
        return True

    def _prepare(
        self, sql: str, declared: Sequence[int], values: Sequence[Any] = (), *, guards_all: bool = False
    ) -> Prepared:
        short = with_first_row(sql)
        if len(sql) >= LONG and (short is None or _LONG_NUMBER.search(sql)):
            listed = find_long_insert(self._state, sql, declared, self.in_duckdb)
            if listed is not None:
                return Prepared(sql, sql, listed.kind, listed.types, listed)
        if short is not None and ZONED.search(sql) is None:
            # What other rows of literals can change is looked at in the whole text, and nothing else.
            one = self._prepare(short, declared)
            is_as_written = one.text is short and not (one.own or one.described or one.translation)
            if is_as_written and self._texts.written(self._state, sql, one.kind) is None:
                return replace(one, sql=sql, text=sql)
        sql = without_defaults(sql)
        own = find(self._state, sql)
        if own is not None:
            query = getattr(own, "query", "")
            types = self._types(query, declared)[0] if query else ()
            kind = own.kind if isinstance(own, Statement) else StatementKind.SETTING
            return Prepared(sql, sql, kind, types, own)
        if selects_literals(sql) and not declared:
            return Prepared(sql, sql, StatementKind.QUERY, (), is_literal=True)
        kind = classify(sql).kind
        if kind is StatementKind.TRANSACTION:
            return Prepared(sql, sql, kind, ())
        text = translated(
            self._state.session.context,
            sql,
            {str(number): known for number, oid in enumerate(declared, 1) if (known := duckdb_type(oid))},
            {str(number): value for number, value in enumerate(values, 1)},
        )
        is_catalog = text is not sql and is_about_catalog(text)
        bounded = self._texts.written(self._state, text, kind, guards_all=guards_all)
        if bounded is not None:
            text = bounded.text
        translation = self._state.session.translation(text)
        if translation is None:
            types, described = self._types(text, declared, is_catalog)
        else:
            with translation.positions():
                types, described = self._types(text := translation.text, declared, is_catalog)
        text = described.sql if described else text
        return Prepared(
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

    def for_this_run(self, prepared: Prepared, values: Sequence[Any] | None) -> Prepared:
        """Returns the statement to run for these values, which are checked against their columns.

        Raises errors.Error.
        """
        if not prepared.is_current(self._state):
            prepared = self.renewed(prepared)
        if values and prepared.written is not None and not prepared.written.fits(values):
            return self._again(prepared, prepared.types, values, guards_all=True)
        is_of_session = prepared.is_catalog and self._state.session.context.has_own_state
        if is_of_session or (values and prepared.own is None and goes_by_values(prepared.sql)):
            return self._again(prepared, prepared.types, values or ())
        return prepared

    def in_duckdb(self, sql: str) -> str:
        """The text that is run for a statement without parameters. Raises errors.Error."""
        return self.prepare(sql, ()).text

    def _prepare_admin(self, sql: str) -> Prepared:
        """A statement in the database `admin`. Raises errors.Error for all but admin statements."""
        text = console.translated(sql) if sql else sql
        return Prepared(sql, text, classify(text).kind, ())

    def _types(
        self, text: str, declared: Sequence[int], is_catalog: bool = False
    ) -> tuple[tuple[int, ...], Described | None]:
        """The types of a statement's parameters; and what is known of it, if its text alone did not tell."""
        count = max(parameter_count(text), len(declared)) if "$" in text or declared else 0
        types = tuple(declared) + (0,) * (count - len(declared))
        if all(duckdb_type(one) is not None for one in types):
            return self._with_places(text, types), None
        described = self._state.session.describe(text, [duckdb_type(one) if one else None for one in types])
        told = zip(types, described.parameters, strict=False)
        named = in_catalog if is_catalog else str
        return tuple(oid if duckdb_type(oid) else pg_type(named(kind)).oid for oid, kind in told), described

    def _with_places(self, text: str, types: tuple[int, ...]) -> tuple[int, ...]:
        """The types, but those of the places where texts were declared for what is read from them, such as bytes."""
        if not _TEXTS.isdisjoint(types):
            places = types_of_texts(self._state.session.context, text)
            return tuple(
                pg_type(places[number]).oid if number in places and oid in _TEXTS else oid
                for number, oid in enumerate(types, start=1)
            )
        return types

    def known_columns(self, prepared: Prepared) -> tuple[Column, ...] | None:
        """The columns of a statement, if they are known without running it or may be told only so."""
        if isinstance(prepared.own, CopyIn | CopyOut):
            return ()
        if prepared.own is not None:
            return prepared.own.describe()
        if prepared.described is None and prepared.kind in DML:
            self.describe(prepared)
        if prepared.described is None:
            return None
        columns = prepared.described.columns
        return as_in_catalog(columns) if prepared.is_catalog and columns else columns

    def notice_run(self, prepared: Prepared, formats: tuple[int, ...]) -> None:
        """A statement has run. If the session has a cached plan for it, note what `cached_series.py` needs."""
        session = self._state.session
        plan = session.cached_plans.get(prepared.text)
        prepared.runs += 1
        if (
            plan is None
            or plan is prepared.cached
            or prepared.runs < _SEEN_OFTEN
            or not _has_one_text(prepared)
        ):
            return
        prepared.cached = None
        if plan.columns and not plan.is_query:
            return  # Encoding a row may fail, and the write could not be left to `Backend.handle` then.
        if plan.columns:
            if prepared.described is None:
                self.describe(prepared)
            columns = self.known_columns(prepared) or ()
            if _types_of(columns) != _types_of(plan.columns):
                return
            shape_of(self._state, prepared, columns, formats, keeps=True)
        prepared.cached = plan

    def describe(self, prepared: Prepared) -> None:
        declared = [duckdb_type(oid) for oid in prepared.types]
        prepared.described = self._state.session.describe(prepared.text, declared)
        prepared.text = prepared.described.sql


def _session_state(state: ClientState) -> tuple[object, ...]:
    """Returns what a translation depends on in the session. Temporary tables are not in the catalog."""
    context = state.session.context
    return state.rounds_numeric, context.temporaries and context.gateway.names_epoch


def _has_one_text(prepared: Prepared) -> bool:
    """Whether the engine gets `text` each time, whatever the values."""
    is_own = prepared.own is not None or prepared.is_catalog
    return not (is_own or goes_by_values(prepared.sql) or NUMERIC in prepared.text)


def is_silent(prepared: Prepared) -> bool:
    return prepared.own is None and prepared.kind in (*OUTSIDE, *DEFINITIONS, StatementKind.TRANSACTION)


def leaves_nothing(prepared: Prepared) -> bool:
    """Whether a statement only reads, and nothing of it lasts until the end of a transaction."""
    if prepared.own is not None:
        return False
    if prepared.kind is StatementKind.EXPLAIN:
        return not parse_explain(prepared.text).analyze
    return prepared.kind in _LEAVES_NOTHING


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


def check_columns(prepared: Prepared, columns: Sequence[Column]) -> None:
    """Raise NotSupportedError if a statement gives other columns than the client was told when it was prepared."""
    told = prepared.described.columns if prepared.described is not None else None
    if told is None or prepared.is_catalog or _types_of(told) == _types_of(columns):
        return
    prepared.described = None
    prepared.shapes.clear()
    raise NotSupportedError("cached plan must not change result type", hint="Prepare the statement again.")


def _types_of(columns: Sequence[Column]) -> list[str]:
    """Their types; a NUMERIC without a precision is one, whatever digits it has."""
    return ["NUMERIC" if is_unbounded(one.type) else one.type for one in columns]
