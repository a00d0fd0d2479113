"""The frontend turns a client's SQL into DuckDB's, with resolved names, and hands it to the pipeline.

Lower layers see neither a dialect nor a search path.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Protocol

from ..cache import BoundedCache
from ..commands import prepared_statements
from ..dml import on_commit
from ..dml.listed_rows import listed_parameters
from ..dml.uploaded_rows import with_received_rows
from ..executor import last_value
from ..executor.context import Context
from ..executor.handles import Stamp
from ..executor.queries import fragments
from ..gateway.results.result import Result
from ..parser.dialect import Dialect
from ..parser.show import UNRESERVED_LISTS
from ..parser.statement import Statement
from ..parser.value_lists import find_value_list
from ..types import Parameters
from . import invalidation, pipeline

if TYPE_CHECKING:
    import pyarrow as pa

    from ..postgres.dialect.translation import Translation
    from ..postgres.listed_writes import Template
    from .name_resolution.resolver import Resolver

_SESSION_FUNCTIONS = re.compile(r"(?i)current_s(?:chemas|etting)")
"""This matches calls whose answer may differ between the session and its DuckDB connections."""
_NAMES_BY_STRING = re.compile(
    r"(?i)\s*(?:create|drop|alter|insert|update|delete|copy|truncate)\s[a-z\s]{0,40}+'"
    rf"|\s*show\s+(?:{'|'.join(UNRESERVED_LISTS)})\b"
)
"""This matches statements that may name a table by a string literal, or by the keyword of a SHOW list."""
_SCAN_LIMIT_CHARS = 20_000
"""Text beyond this many characters is assumed to contain only values."""
_MAX_TEMPLATES = 64


class Owner(Protocol):
    """This is the session, whose connections must be up and idle before names and types are looked up."""

    context: Context

    def resume(self) -> None:
        """Wait for any pending restart of DuckDB and reconnect."""

    def catch_up(self) -> None:
        """Wait until the local replica has applied everything that the session must see."""

    def set_aside(self) -> None:
        """Detach the previous result from the session's connections."""


def may_need_resolution(context: Context, sql: str, *, only_names: bool = False) -> bool:
    """Return whether SQL may depend on the session's search path or, unless `only_names` is set, on its settings."""
    settings = context.settings
    return not context.client.node and (
        settings.search_path is not None
        or bool(settings.emulated)
        or _NAMES_BY_STRING.match(sql) is not None
        or (not only_names and _SESSION_FUNCTIONS.search(sql, 0, _SCAN_LIMIT_CHARS) is not None)
    )


class SqlFrontend:
    """This implements `executor.context.Frontend` for one session. Its methods raise errors.Error."""

    def __init__(self, session: Owner) -> None:
        self._session = session
        self._resolver: Resolver | None = None
        self._protocol: Callable[[str], str] | None = None
        self._templates: tuple[object, dict[str, Template]] = None, {}

    @property
    def translates(self) -> bool:
        """Return whether statements arrive in another dialect than DuckDB's. Another node has translated its own."""
        context = self._session.context
        return context.settings.dialect is not Dialect.DUCKDB and not context.security.client.node

    @property
    def resolver(self) -> Resolver:
        """Return the session's name resolver, creating it on first use."""
        if self._resolver is None:
            from .name_resolution.resolver import Resolver  # Imported lazily: rarely needed.

            self._resolver = Resolver(self._session.context, self._prepare_lookup)
        return self._resolver

    def _prepare_lookup(self) -> None:
        """Let the replica catch up and detach the open result, so that a name can be looked up."""
        self._session.catch_up()
        self._session.set_aside()

    def run(self, context: Context, statement: Statement, parameters: Parameters, /) -> Result:
        """Run a statement through the pipeline."""
        return pipeline.run(context, statement, parameters)

    def translate_with(self, protocol: Callable[[str], str]) -> None:
        """Leave `in_duckdb` to a protocol that translates its client's statements itself."""
        self._protocol = protocol

    def translation(self, sql: str, parameters: Parameters = None) -> Translation | None:
        """Translate SQL from the session's dialect to DuckDB's. None means unchanged."""
        if not self.translates:
            return None
        from ..postgres.dialect.translator import translation  # Imported lazily: rarely needed.

        self._session.resume()
        return translation(self._session.context, sql, parameters)

    def run_listed(self, context: Context, sql: str, parameters: Parameters, stamp: Stamp) -> Result | None:
        """Run a write in PostgreSQL's dialect without translating its long list, or return None without an effect."""
        if self._protocol is not None or (listed := find_value_list(sql)) is None:
            return None
        if (given := listed_parameters(sql, listed, parameters)) is None or (parameters and not given):
            return None
        context.execution.value_list = listed
        from ..postgres.listed_writes import ListedValues, SessionTemplates  # Imported lazily: rarely needed.

        def resolve(text: str) -> str:
            return text if (resolved := self.resolution(text, only_names=True)) is None else resolved.text

        if self._templates[0] != (state := (stamp, context.client.role)):
            self._templates = state, BoundedCache(_MAX_TEMPLATES)
        templates = SessionTemplates(
            context,
            self._templates[1],
            resolve,
            lambda text: self.resolve_and_run(context, text, None, None)[1],
        )
        return ListedValues(context, sql, listed).run(templates, given, rounds=False)

    def resolution(self, sql: str, *, only_names: bool = False) -> Translation | None:
        """Rewrite SQL to need no session search path or settings. None means unchanged."""
        if not may_need_resolution(self._session.context, sql, only_names=only_names):
            return None
        self._session.resume()
        return self.resolver.resolved(sql, only_names=only_names)

    def in_duckdb(self, sql: str) -> str:
        """Translate a client's statement to DuckDB's dialect, as its protocol does."""
        return self._translated(sql) if self._protocol is None else self._protocol(sql)

    def _translated(self, sql: str) -> str:
        """Return SQL translated from the session's dialect to DuckDB's, or unchanged if it needs no translation."""
        return sql if (translation := self.translation(sql)) is None else translation.text

    def resolved(self, sql: str) -> str:
        """Rewrite SQL so that it does not depend on the session's search path or settings."""
        return sql if (resolved := self.resolution(sql)) is None else resolved.text

    def translate_nested(self, sql: str) -> str:
        """Translate SQL that is nested in a client's statement, and resolve its names."""
        return self.resolved(self._translated(sql))

    def to_bind(self, sql: str) -> str:
        """Finish translating SQL whose types the dialect asks for, so that DuckDB can bind it."""
        from ..postgres.dialect.translation import in_duckdb  # Imported lazily: rarely needed.

        context = self._session.context
        if context.temporaries.has_state:
            self._session.set_aside()  # Binding needs the connection that the open result reads from.
        return self.resolved(sql if (made := in_duckdb(sql, context.settings.dialect)) is None else made.text)

    def resolve_and_run(
        self,
        context: Context,
        sql: str,
        parameters: Parameters,
        rows: pa.RecordBatchReader | pa.RecordBatch | None,
    ) -> tuple[str, Result]:
        """Run a client's statement in DuckDB's dialect, and return its resolved text and its result."""
        if context.temporaries.on_commit:
            on_commit.run_pending_actions(context)
        if last_value.PLACEHOLDER in sql:
            sql = last_value.with_value(context, sql)
        resolved = self.resolution(sql)
        if context.session.prepared:
            prepared_statements.translate_again(context, sql)
            if self._resolver is not None:
                self._resolver.renew_prepared(sql)
        if resolved is None:
            return sql, _run_resolved(context, sql, parameters, rows)
        with resolved.positions():
            result = _run_resolved(context, resolved.text, parameters, rows)
        self.resolver.record_prepared(sql)
        return resolved.text, result


def _run_resolved(
    context: Context, sql: str, parameters: Parameters, rows: pa.RecordBatchReader | pa.RecordBatch | None
) -> Result:
    """Run resolved SQL through the pipeline, with any uploaded `rows` readable as a table."""
    if rows is None and not context.settings.emulated:
        return context.run(sql, parameters)
    if rows is not None and context.client.node:
        if isinstance(received := fragments.receive_rows(context, sql, rows), Result):
            return received
        rows = received
    run = partial(context.run, sql, parameters)
    return invalidation.run_by_policy(
        context, sql, run if rows is None else partial(with_received_rows, context, sql, rows, run)
    )
