"""Substitutes the slots of cores into a query wherever its session can read their stored rows.

That is where it reads an incremental view, also through other views, and where a core answers one of its SELECTs.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ..access.roles import RELATION
from ..catalog.capture import Key
from ..catalog.objects import DistributedTable
from ..executor.uncommitted_ddl import used_names
from ..gateway.catalog_cache import ShapePart
from ..parser.bodies import qualified, view_query
from ..parser.isolation import Isolation
from ..parser.lexer import Lexeme
from ..parser.references import Reference, ReferenceKind
from ..parser.statement import Statement
from ..parser.text_cache import cached_by_text
from ..planner.mergeable import AGGREGATES
from ..settings import VIEW_REWRITE
from ..transactions.lock_resources import tables_of
from ..types import Parameters, fold, quote_identifier
from .choice import Choice, Chooser
from .costs import estimate
from .definition import ViewDefinition, fill_slots
from .inlining import view_of
from .storage import CoreStorage, incremental_views

if TYPE_CHECKING:
    from ..executor.context import Context

cached_statement = cached_by_text(Statement)

_READ = ShapePart[set[str]]()
"""These are the names of the views' tables that a query may read. They only select the candidates for a match."""
_QUERY_STARTS = frozenset({"SELECT", "FROM", "WITH", "TABLE", "("})
_AGGREGATING_WORDS = frozenset({"group", "distinct", "percentile_cont", "percentile_disc", *AGGREGATES})
_WORD = re.compile(r"nulls\s+(?:first|last)|[a-z_]\w+")
"""A sort order counts as one word, since `first` and `last` are also aggregates."""
_MAX_MATCH_CHARS = 10_000
_MAX_EXPANSIONS = 64


def may_aggregate(sql: str) -> bool:
    """Return whether SQL mentions GROUP, DISTINCT or an aggregate, and is short enough to match to a view."""
    return len(sql) <= _MAX_MATCH_CHARS and not _AGGREGATING_WORDS.isdisjoint(_WORD.findall(fold(sql)))


def may_match(context: Context, query: str, parameters: Parameters) -> bool:
    """Return False if `Substitution.with_matches` would leave a query as it is. This never blocks."""
    mode, gateway, text = context.settings.own.get(VIEW_REWRITE), context.gateway, fold(query)
    if mode == "off":
        return False
    if mode == "always" or (views := incremental_views(gateway).known()) is None:
        return True
    return any(
        (found := estimate(gateway, storage, query, parameters, may_block=False)) is None
        or found.saving() > 0
        for view in views.values()
        for storage in view.cores
        if storage.core.is_grouped
        and storage.version is not None
        and all(name in text for _, name in storage.deltas)
    )


class Substitution:
    """A substitution rewrites one query, and collects the `cores` by slot and the `views` that it then reads.

    `reasons` says why the other views of the query's tables are not read.
    """

    def __init__(self, context: Context) -> None:
        self.cores: dict[str, CoreStorage] = {}
        self.reasons: dict[Key, str] = {}
        self._choice: Choice | None = None
        self.views: set[Key] = set()
        self._named: dict[Key, ViewDefinition] = {}
        self._context = context
        self._catalog = context.gateway.catalog
        self._shared = incremental_views(context.gateway)
        self._expansions = 0

    @property
    def has_edges(self) -> bool:
        """Return whether the query reads some time ranges from a view's tables."""
        return self._choice is not None and any(split.edges for _, _, split in self._choice.reads)

    def colocated_views(self) -> Iterator[DistributedTable]:
        """Yield the views that the query names and that can be routed like distributed tables."""
        for key, definition in self._named.items():
            source = self._catalog.grouped.get(definition.cores[0].sources[0].table.key)
            if source is not None and (table := definition.as_table(*key, source.table)) is not None:
                yield replace(source, table=table)

    def filled(self, sql: str, *, may_fail: bool) -> str:
        """Return a rewritten query with SQL in its slots. `may_fail` is as in `CoreStorage.read_sql`."""
        for read, storage, split in self._choice.reads if self._choice else ():
            sql = fill_slots(
                sql, {read.slot: read.sql(storage.merge(storage.state), split, may_fail=may_fail)}
            )
        return fill_slots(
            sql, {slot: storage.read_sql(may_fail=may_fail) for slot, storage in self.cores.items()}
        )

    def with_matches(
        self, query: str, parameters: Parameters, obstacle: str = "", *, is_explained: bool = False
    ) -> str:
        """Return a query's SQL, with each SELECT that a view answers more cheaply reading its stored rows.

        `obstacle` is the caller's reason why no view may be used.
        """
        context, settings = self._context, self._context.connections.transactions.nondefault_settings()
        if context.settings.own.get(VIEW_REWRITE) == "off":
            obstacle = f"{VIEW_REWRITE} is off"
        elif not may_aggregate(query):
            obstacle = "the query does not aggregate, or is too long"
        if obstacle and not is_explained:
            return query
        owners = {storage: key for key, view in self._shared.all().items() for storage in view.cores}
        captured = {name for storage in owners for _, name in storage.deltas}
        read = _READ.cached(
            context.gateway, query, lambda: {*used_names(context, cached_statement(query), captured)}
        )
        usable = {}
        for storage, key in owners.items():
            names, core = {name for _, name in storage.deltas}, storage.core_for(settings)
            if read.isdisjoint(names):
                continue
            if not storage.core.is_grouped or not names <= read:
                self.reasons[key] = (
                    "it joins other tables" if storage.core.is_grouped else "it does not aggregate"
                )
            elif core is None:
                self.reasons[key] = "it depends on a setting, such as TimeZone, that differs in this session"
            elif reason := obstacle or self._obstacle(storage):
                self.reasons[key] = reason
            else:
                usable[storage] = core
        chooser = Chooser(context, query, parameters)
        self._choice = chooser.choose(usable, is_explained=is_explained) if usable else None
        self.reasons |= {owners[storage]: reason for storage, reason in chooser.reasons.items()}
        for _, storage, _ in self._choice.reads if self._choice else ():
            self._use(owners[storage], [storage])
        return self._choice.sql if self._choice else query

    def with_views(self, query: str) -> str:
        """Return a query's SQL with CTEs that redirect the incremental views that it names to their stored rows.

        An ordinary view that reads an incremental one gets a CTE too.
        """
        lexemes = cached_statement(query).lexemes
        if not lexemes or (lexemes[0].upper or lexemes[0].text) not in _QUERY_STARTS:
            return query
        relations = self._relations(query)
        bodies = {
            key: body
            for key in relations
            if _is_unambiguous(key, relations, lexemes) and (body := self._body(key))
        }
        if not bodies:
            return query
        for reference in sorted(
            (reference for key in bodies for reference in relations[key]),
            key=lambda reference: -reference.start,
        ):
            if reference.name[1:]:
                query = (
                    query[: reference.start] + quote_identifier(reference.name[-1]) + query[reference.end :]
                )
        ctes = ", ".join(f"{quote_identifier(key[1])} AS ({body}\n)" for key, body in bodies.items())
        if lexemes[0].upper != "WITH":
            return f"WITH {ctes} {query}"
        end = lexemes[lexemes[1].upper == "RECURSIVE"].end
        return f"{query[:end]} {ctes},{query[end:]}"

    def _body(self, key: Key) -> str | None:
        """Return a view's SQL rewritten to read the stored rows of incremental views, or None if it cannot be."""
        gateway, view = self._context.gateway, view_of(self._catalog, key)
        if view is None or self._expansions == _MAX_EXPANSIONS:
            return None
        if (stored := self._shared.all().get(key)) is not None:
            if self._is_hidden(stored.definition) or not all(map(self._can_read, stored.cores)):
                return None
            self._use(key, stored.cores)
            self._named[key] = stored.definition
            return stored.definition.sql
        self._expansions += 1
        query, objects = view_query(view.sql), self._catalog.objects()
        references = cached_statement(query).references
        for reference in references.names:  # Each name must mean the same outside of the view.
            name = fold(reference.name[-1])
            schemas = {schema for _, schema, other in objects if other == name and schema in ("main", key[0])}
            is_known = reference.name[1:] or (
                len(schemas) == 1 if reference.sort is ReferenceKind.RELATION else schemas <= {"main"}
            )
            if (
                not is_known
                or reference.in_string
                or gateway.has_macro(name)
                or name in self._context.temporaries.names
            ):
                return None
        if references.queries or references.computes_names:
            return None
        query = qualified(query, lambda name: key[0] if (RELATION, key[0], fold(name)) in objects else "main")
        return None if (body := self.with_views(query)) == query else body

    def _use(self, view: Key, cores: Collection[CoreStorage]) -> None:
        """Record that the rewritten query reads this incremental view, through these stored subqueries."""
        self.views.add(view)
        self.cores |= {storage.slot: storage for storage in cores}

    def _relations(self, query: str) -> dict[Key, list[Reference]]:
        """Return where a query names each relation. One that is not in the database gets an empty schema."""
        context, found = self._context, dict[Key, list[Reference]]()
        for reference in cached_statement(query).references.names:
            if reference.sort is ReferenceKind.RELATION:
                schema, name = (fold(part) for part in context.gateway.schema_and_name(reference.name))
                is_other = (
                    reference.in_string
                    or name in context.temporaries.names
                    or context.gateway.is_elsewhere(reference.name)
                )
                found.setdefault(("" if is_other else schema, name), []).append(reference)
        return found

    def _is_hidden(self, definition: ViewDefinition) -> bool:
        """Return whether a temporary object of the session shadows a name that the definition uses."""
        return not definition.names.isdisjoint(self._context.temporaries.names)

    def _can_read(self, storage: CoreStorage) -> bool:
        """Return whether the session's settings, snapshot and own writes let it read a view's stored rows."""
        settings = self._context.connections.transactions.nondefault_settings()
        return storage.core_for(settings) is storage.core and not self._obstacle(storage)

    def _obstacle(self, storage: CoreStorage) -> str:
        """Return why the session's snapshot or its own writes keep it from a view's stored rows, or ""."""
        transactions, sessions = self._context.connections.transactions, self._context.nodes.groups
        if storage.version is None:
            return "it has not been built yet"
        if (transaction := transactions.explicit) is None:
            return ""
        if (
            transaction.isolation is Isolation.SERIALIZABLE
        ):  # Locks on the delta tables would block no writer.
            return "the transaction is SERIALIZABLE"
        has_snapshot = not transaction.isolation.has_statement_snapshots or transactions.snapshots.is_held
        if (
            has_snapshot or (sessions and sessions.holds_snapshot)
        ) and storage.version > transaction.catalog_version:
            return "it is newer than the snapshot"
        # Joining a table that the transaction has changed would copy it.
        written = tables_of(whole for whole, _ in transaction.locked)
        reads_tables = storage.core.may_be_dirty or len(storage.core.sources) > 1
        has_written = written & storage.deltas.keys() or (sessions and sessions.changed)
        return "the transaction has written" if reads_tables and has_written else ""


def _is_unambiguous(key: Key, relations: Mapping[Key, object], lexemes: Sequence[Lexeme]) -> bool:
    """Return whether a CTE of the view's bare name would stand for it, and for nothing else."""
    words = [lexeme.upper or lexeme.text for lexeme in lexemes]
    for at, lexeme in enumerate(lexemes):
        if fold(lexeme.identifier) == key[1]:
            before, after = words[at - 1], words[at + 1 : at + 3]
            may_be_cte = after[:1] in (["("], ["USING"]) or after in (
                ["AS", "("],
                ["AS", "NOT"],
                ["AS", "MATERIALIZED"],
            )
            if (may_be_cte and before in ("WITH", "RECURSIVE", ",")) or (
                before == "." and after[:1] == ["."]
            ):
                return False
    return not any(other != key and other[1] == key[1] for other in relations)
