"""An `Inspector` answers the rewriter's questions about names, privileges and DuckDB's reading of a text.

The answers are cached by the shape of the text, for one version of the catalog. Its methods raise errors.Error.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Any, cast

from ..access.native import native_names
from ..access.principal import RolePrincipal
from ..access.privileges import Privilege
from ..access.roles import RELATION, Object
from ..adapter import duck
from ..cache import BoundedCache
from ..catalog.objects import Definition
from ..errors import NotSupportedError
from ..executor.context import Context
from ..executor.privileges.checker import temporary_view_texts
from ..executor.privileges.kinds import check_statement
from ..executor.privileges.object_checks import ObjectChecker
from ..executor.privileges.permission import shape_of
from ..executor.privileges.uses import Name, Trace, uses_of_query
from ..gateway.catalog_cache import per_catalog_version
from ..gateway.gateway import Gateway
from ..gateway.schema.columns import described_columns
from ..parser.bodies import qualified, view_query
from ..parser.edits import with_parameters_replaced
from ..parser.mentions import references_in
from ..parser.references import Reference
from ..parser.session_functions import with_session_values
from ..parser.statement import Statement
from ..types import fold, quote_identifier
from . import clauses
from .conditions import SessionParameters

_CACHE_CAPACITY = 8192
_MAX_KEY_LENGTH = 20_000


class _Findings(BoundedCache[Hashable, Any]):
    """This has the results of `Inspector.cached` by function, key and role, and the parameters that they name."""

    def __init__(self, gateway: Gateway) -> None:
        super().__init__(_CACHE_CAPACITY)
        self.parameters = SessionParameters(gateway)


@per_catalog_version
def _shared_findings(gateway: Gateway) -> _Findings:
    """Return the findings that all sessions without names of their own share."""
    return _Findings(gateway)


def table_sql(table: Object) -> str:
    """Return the quoted, schema-qualified name of a table, which no CTE can hide."""
    return f"{quote_identifier(table[1])}.{quote_identifier(table[2])}"


def without_session_values(condition: str) -> str:
    """Replace the settings and user names that a policy's condition reads by NULL, so that DuckDB can bind it."""
    return with_session_values(condition, lambda *_: "CAST(NULL AS VARCHAR)")


def qualified_in(gateway: Gateway, sql: str, schema: str = "main") -> str:
    """Qualify the relations of a definition in a schema, so that the CTEs of a statement cannot hide them."""
    objects, path = gateway.catalog.objects(), (fold(schema), "main")
    return qualified(
        sql, lambda name: next((schema for schema in path if (RELATION, schema, fold(name)) in objects), "")
    )


class Inspector:
    """An `Inspector` resolves names and checks privileges for the rewrite of one statement that runs as `role`."""

    def __init__(self, context: Context, role: str) -> None:
        self._context = context
        self._gateway = gateway = context.gateway
        self._catalog = gateway.catalog
        self.access = self._catalog.access
        self.role = role
        has_own_names = context.temporaries.names or context.temporaries.has_macros
        self._cache = _Findings(gateway) if has_own_names else _shared_findings(gateway)
        self.parameters = self._cache.parameters
        self._ctes: set[str] = set()

    def cached[T](self, key: Hashable, compute: Callable[..., T], *arguments: Any) -> T:
        """Return `compute(*arguments)`, cached by the key, role and catalog version. It must depend on nothing else."""
        if isinstance(key, str) and len(key) > _MAX_KEY_LENGTH:
            return compute(*arguments)
        full_key = compute.__name__, key, self.role, self._catalog.version
        if (known := self._cache.get(full_key)) is None:
            known = (compute(*arguments),)
            if self.is_current:
                self._cache[full_key] = known
        return cast("T", known[0])

    @property
    def is_current(self) -> bool:
        """Return whether the catalog is unchanged since the inspector was created."""
        return self._gateway.catalog.version == self._catalog.version

    def trace(self, statement: Statement) -> Trace:
        """Check the role's privileges for a statement, and return the relations and functions it uses (cached)."""
        trace = self.cached(shape_of(statement.text), self._trace, statement)
        self._ctes |= trace.ctes
        return trace

    def _trace(self, statement: Statement) -> Trace:
        """Check the role's privileges for a statement, and return what it uses, bypassing the cache."""
        principal, trace = (
            RolePrincipal(self.access, self.role, self._gateway.access.allow_files),
            Trace(self.role),
        )
        check_statement(self._context, principal, statement, trace)
        return trace

    def body_trace(self, role: str, query: str) -> Trace:
        """Check the privileges of `role` for a view's, macro's or policy's body, and return the objects it uses."""
        trace = self.cached((role, query), self._body_trace, role, query)
        self._ctes |= trace.ctes
        if trace.protected:
            self._check_not_shadowed(trace, set())
        return trace

    def _body_trace(self, role: str, query: str) -> Trace:
        """Check the privileges of `role` for an inlined query, and return what it uses, bypassing the cache."""
        principal, trace = RolePrincipal(self.access, self.role), Trace(self.role)
        with self._gateway.internal_connection() as connection:
            checker = ObjectChecker(
                self._gateway, connection, native_names(), principal, lambda _: Privilege.MONITOR, trace=trace
            )
            checker.check_as(role, uses_of_query(connection, query))
        return trace

    def policy_trace(self, role: str, table: Object, condition: str) -> Trace:
        """Check the privileges for a policy's condition, and return the relations and functions that it uses.

        Raises NotSupportedError if a temporary object or CTE shadows one of them.
        """
        trace, names = self.cached((role, table, condition), self._policy_trace, role, table, condition)
        self._check_not_shadowed(trace, names)
        return trace

    def _policy_trace(self, role: str, table: Object, condition: str) -> tuple[Trace, set[str]]:
        """Check that a policy's condition binds and is permitted, and return its trace and the names it uses."""
        sql = without_session_values(condition)
        # A column that the table lacks would bind to one of the user's query.
        self._describe(f"SELECT 1 FROM {table_sql(table)} WHERE {sql}")
        names = {table[2], *(fold(reference.name[-1]) for reference in references_in(f"SELECT {sql}").names)}
        return self._body_trace(role, f"SELECT {sql}"), names

    def _check_not_shadowed(self, trace: Trace, names: set[str]) -> None:
        """Raise NotSupportedError if a temporary object or CTE shadows a name that row-level security needs."""
        context = self._context
        own = {*context.temporaries.names, *context.connections.transactions.definitions.temporary_texts}
        relations = {table[2] for _, table, _ in trace.relations}
        hidden = {fold(name) for name in own} & (relations | names)
        if self.calls_macro(trace):  # DuckDB binds a macro's body at the call site.
            hidden |= self._ctes & relations
        if hidden:
            raise NotSupportedError(
                f'a temporary object or CTE hides "{min(hidden)}", which row-level security needs',
                hint="Give it another name.",
            )

    def is_simple(self, sql: str, verb: str) -> bool:
        """Return whether a statement is on one table and filters only by a placeholder for policies. This is cached."""
        return self.cached(shape_of(sql), self._is_simple, sql, verb)

    def _is_simple(self, sql: str, verb: str) -> bool:
        """Ask DuckDB's parser whether a statement is on one table and filters only by a placeholder for policies."""
        with self._gateway.internal_connection() as connection:
            return clauses.is_simple(connection, sql, verb)

    def only_filters(self, query: str) -> bool:
        """Return whether a view's query selects stored columns of a single table. This is cached."""
        return self.cached(query, self._only_filters, query)

    def _only_filters(self, query: str) -> bool:
        """Ask DuckDB's parser whether a query selects stored columns of a single table."""
        with self._gateway.internal_connection() as connection:
            name = clauses.projected_table(connection, query)
        table = self._gateway.find_placed(name) if name else None
        return table is not None and not described_columns(self._gateway, table).generated

    def calls_macro(self, trace: Trace) -> bool:
        """Return whether a text calls a macro of the database."""
        return any(map(self._gateway.has_macro, trace.functions))

    def relation(self, name: Name) -> Object | None:
        """Return the table or view that a name would mean, or None if it is temporary or in another database."""
        if self._is_temporary(name) or self._gateway.is_elsewhere(name):
            return None
        schema, last = self._gateway.schema_and_name(name)
        return RELATION, fold(schema), fold(last)

    def _is_temporary(self, name: Name) -> bool:
        """Return whether a name resolves to a temporary table or view of the session."""
        return fold(name[-1]) in self._context.temporaries.names and (
            len(name) == 1 or fold(name[0]) == "temp"
        )

    def temporary_view(self, name: Name) -> str | None:
        """Return the query of the session's temporary view that a name means, unless it uses other temporaries."""
        texts = temporary_view_texts(self._context, name[-1]) if self._is_temporary(name) else []
        query = view_query(texts[0]) if len(texts) == 1 else None
        if query is None or any(
            self._is_temporary(reference.name) for reference in references_in(query).names
        ):
            return None
        return self.qualified(query, "main")

    def view(self, relation: Object) -> Definition | None:
        """Return the catalog's definition of a view, or None if the relation is not a view."""
        return self._definition("VIEW", *relation[1:])

    def macro(self, call: Reference) -> Definition | None:
        """Return the definition of the macro that is called, or None if the function is not a macro."""
        if not self._gateway.has_macro(fold(call.name[-1])):
            return None
        schema, name = ("main", *call.name)[-2:]
        return self._definition("MACRO TABLE" if call.is_source else "MACRO", fold(schema), fold(name))

    def _definition(self, *key: str) -> Definition | None:
        """Return the catalog's definition with this kind, schema and name, or None if there is none."""
        return next((definition for definition in self._catalog.definitions if definition.key == key), None)

    def qualified(self, query: str, schema: str) -> str:
        """Return a query with its relations schema-qualified, so that no CTE can hide them. This is cached."""
        return self.cached((query, schema), qualified_in, self._gateway, query, schema)

    def column_types(self, relation: Object) -> dict[str, str]:
        """Return the types of a relation's columns, by lowercase name."""
        return self.cached(relation, self._describe, f"FROM {table_sql(relation)}")

    def check_binds(self, query: str) -> None:
        """Raise unless a view's or macro's body binds on its own, since inlined it could capture an outer column."""
        sql = with_parameters_replaced(query, lambda _: "NULL")
        self.cached(sql, self._describe, sql)

    def _describe(self, query: str) -> dict[str, str]:
        """Bind a query in DuckDB, and return its column types by lowercase name."""
        with self._gateway.internal_connection() as connection:
            return {fold(name): kind for name, kind, *_ in duck.rows(connection, f"DESCRIBE {query}")}
