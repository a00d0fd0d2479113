"""Defines the tables, with generated names, that store the cores of incremental views.

The names are digests of a core, its sort key, its tables' versions, and the settings that it is evaluated with. The
state's also covers the versions of the delta tables, and is given to it only when it is complete. If a table of that
name exists, then it and the deltas add up to the core's query.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Hashable, Mapping, Sequence
from contextlib import suppress
from dataclasses import astuple, replace
from typing import TYPE_CHECKING

from ..adapter import duck
from ..adapter.settings import Settings, without_time
from ..cache import BoundedCache
from ..catalog.capture import Key, delta_name, digest
from ..catalog.objects import SCHEMA
from ..errors import NotSupportedError, ProgrammingError
from ..gateway.catalog_cache import while_unchanged
from ..lazy import dataclass
from ..parser.lexer import Kind, significant
from ..parser.mentions import identifiers
from ..parser.sort_keys import SortKey
from ..types import quote_identifier
from .analysis import OWN_FUNCTIONS, analyze
from .definition import Core, ViewDefinition
from .delta_merge import DeltaMerge, full_compute_sql
from .inlining import view_of
from .matching import Match
from .syntax import unsupported_error

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..catalog.objects import Table
    from ..gateway.gateway import Gateway

_CACHED_MATCHES = 512


class CoreStorage:
    """This has the names that are due for the `deltas` and the `state` of a core, whether such tables exist or not."""

    def __init__(self, catalog: Catalog, core: Core, settings: Settings, sort_key: SortKey) -> None:
        self.core, self.slot = core, core.slot
        self.settings = self.relevant_settings(settings)
        self.sort_key = sort_key
        self.in_any_zone = core.keys_in_any_zone and replace(core, keys=core.keys_in_any_zone)
        lexemes = significant(
            " ".join(
                [
                    core.condition,
                    *(source.condition for source in core.sources),
                    *(key.sql for key in core.keys),
                ]
            )
        )
        self.literals = frozenset(
            lexeme.text for lexeme in lexemes if lexeme.kind in (Kind.STRING, Kind.NUMBER)
        )
        """A query's match may depend on whether its conditions have these literals."""
        self.pending: dict[str, int] = {}
        """The last fold has left so many deltas in each group, or in the database "" itself."""
        self.was_read = False
        """This is true if a statement on this node has merged the deltas since the last fold began."""
        self._texts: dict[bool, str] = {}
        self._versions = {source.table.key: source.table.rows_version for source in core.sources}
        names = identifiers(full_compute_sql(core))
        types = [
            definition.sql
            for definition in catalog.definitions
            if definition.kind == "TYPE" and definition.key[2] in names
        ]
        meaning = core, self._versions, types, self.settings, duck.VERSION * core.has_states
        owner = digest((catalog.database_id, meaning, *map(astuple, sort_key)))
        self.deltas = {key: delta_name(owner, key) for key in self._versions}
        deltas = [catalog.listed_table(SCHEMA, name) for name in self.deltas.values()]
        grouped = catalog.grouped.get(core.sources[0].table.key) if core.is_by_shard_key else None
        self.groups = () if grouped is None else tuple(sorted(set(grouped.groups)))
        """If the state is co-located with a distributed table, each of these groups has that of its own rows."""
        self.state = f"state_{digest((owner, [delta and delta.version for delta in deltas], *self.groups))}"
        self.unfinished = f"{self.state}_new"
        self._versions |= {delta.key: delta.version for delta in deltas if delta is not None}
        state = catalog.listed_table(SCHEMA, self.state)
        self.version = None if state is None else state.version
        """This is the version of the catalog that first had the state, or None until it is built."""

    def is_captured(self, catalog: Catalog) -> bool:
        """Return whether the delta tables still capture every write: no DDL has changed them or what they capture."""
        if any(catalog.grouped[key].change for key in self.deltas.keys() & catalog.grouped.keys()):
            return False
        return all(
            (table := catalog.listed_table(*key)) is not None and table.rows_version == version
            for key, version in self._versions.items()
        )

    def relevant_settings(self, settings: Settings) -> Settings:
        """Return the settings that may change a view's stored rows, without those for time if it uses no zone."""
        return settings if self.core.is_zoned else without_time(settings)

    def core_for(self, settings: Settings) -> Core | None:
        """Return the core as a session with these settings must evaluate it, or None if it cannot."""
        if (relevant := self.relevant_settings(settings)) == self.settings:
            return self.core
        differing = {name for name, _ in {*relevant} ^ {*self.settings}}
        return (self.in_any_zone or None) if differing == {"TimeZone"} else None

    def merge(self, state: str) -> DeltaMerge:
        """Return the `DeltaMerge` that generates SQL to merge the pending deltas with the named state table."""
        return DeltaMerge(
            self.core, full_name(state), {key: full_name(name) for key, name in self.deltas.items()}
        )

    def read_sql(self, *, may_fail: bool) -> str:
        """Return cached SQL that reads a view's state table merged with its pending deltas.

        `may_fail` selects a faster form, which fails for a group that needs recomputing, and may for a deleted row.
        """
        if may_fail not in self._texts:
            self._texts[may_fail] = replace(self.merge(self.state), is_netted=not may_fail).read(
                is_guarded=may_fail
            )
        return self._texts[may_fail]


@dataclass(frozen=True, slots=True)
class StoredView:
    """This is a view with the storage of each of its cores, in one catalog."""

    definition: ViewDefinition
    cores: tuple[CoreStorage, ...]

    @property
    def is_built(self) -> bool:
        """Return whether all state and delta tables of the incremental view exist and can be read."""
        return all(storage.version is not None for storage in self.cores)


class IncrementalViews:
    """This caches the analysis of a database's views, across DDL that does not affect them. It is thread-safe."""

    def __init__(self, gateway: Gateway) -> None:
        self.matches: BoundedCache[Hashable, Sequence[Match | str]] = BoundedCache(_CACHED_MATCHES)
        """This caches the results of `matching.match`."""
        self._gateway = gateway
        self._analyzed: dict[Key, tuple[object, ViewDefinition]] = {}
        self._stored: tuple[int, dict[Key, StoredView]] = (-1, {})
        self._all: tuple[int, dict[Key, StoredView]] = (-1, {})

    def get(self, key: Key) -> StoredView:
        """Return an incremental view of the current catalog. Raises errors.Error if it cannot be maintained."""
        while True:
            catalog, (version, known) = self._gateway.catalog, self._stored
            if version != catalog.version:
                self._stored = _, known = catalog.version, {}
            if key in known:
                return known[key]
            view = self._load(catalog, key)
            if self._gateway.catalog.version == catalog.version:
                return known.setdefault(key, view)
            self._analyzed.pop(key, None)  # DuckDB may have described a later catalog.

    def known(self) -> Mapping[Key, StoredView] | None:
        """Return what `all` would, or None if that would have to block."""
        version, views = self._all
        return views if version == self._gateway.catalog.version else None

    def all(self) -> Mapping[Key, StoredView]:
        """Return the incremental views by key, except those that cannot be maintained, whose jobs report why."""
        catalog, (version, views) = self._gateway.catalog, self._all
        if version != catalog.version:
            views, turns = {}, self._gateway.write_lock.turns.count
            keys = sorted(key for key, options in catalog.options.items() if options.is_incremental)
            for key in keys:
                with suppress(NotSupportedError, ProgrammingError):
                    views[key] = self.get(key)
            # During DDL, DuckDB and the catalog disagree, so a view may have failed only for the moment.
            if len(views) == len(keys) or (
                turns is not None and turns == self._gateway.write_lock.turns.count
            ):
                self._all = catalog.version, views
        return views

    def _load(self, catalog: Catalog, key: Key) -> StoredView:
        """Build a view's `StoredView` for a catalog, analyzing its query again only if a dependency changed."""
        view, options = view_of(catalog, key), catalog.options.get(key)
        if view is None or options is None:
            raise ProgrammingError(f'materialized view "{key[1]}" does not exist', sqlstate="42P01")
        if shadowed := sorted(filter(self._gateway.has_macro, OWN_FUNCTIONS)):
            raise unsupported_error(f"DuckDB's {shadowed[0]}(), which a macro hides")
        settings = tuple(map(tuple, json.loads(options.built_with)))
        basis, definition = self._analyzed.get(key, (None, None))
        if definition is None or basis != (view, settings, _dependency_versions(catalog, definition.names)):
            definition = analyze(self._gateway, view, settings)
            self._analyzed[key] = (
                (view, settings, _dependency_versions(catalog, definition.names)),
                definition,
            )
        sort_key = definition.state_sort_key(options.sort_key)
        cores = (
            CoreStorage(catalog, core, settings, () if at else sort_key)
            for at, core in enumerate(definition.cores)
        )
        return StoredView(definition, tuple(cores))


@while_unchanged(lambda gateway: gateway.instance_in_any_state)
def incremental_views(gateway: Gateway) -> IncrementalViews:
    """Return the analyses that a database's sessions share."""
    return IncrementalViews(gateway)


def full_name(name: str) -> str:
    """Return the qualified name of a state or delta table."""
    return f"{SCHEMA}.{quote_identifier(name)}"


def stored_tables(catalog: Catalog) -> list[Table]:
    """Return the state and delta tables of all incremental views, ordered by name."""
    return [table for table in catalog.listed_tables() if table.schema == SCHEMA]


def _dependency_versions(catalog: Catalog, names: Collection[str]) -> object:
    """Return the table versions and definitions of the objects with these names, to detect DDL on them."""
    tables = [(table.key, table.version) for table in catalog.listed_tables() if table.key[1] in names]
    return tables, [definition for definition in catalog.definitions if definition.key[2] in names]
