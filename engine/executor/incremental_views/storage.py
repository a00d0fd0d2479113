"""Which tables store an incremental view now.

Their names are digests of the view's definition and sort key, its tables' versions, and the settings that it is
evaluated with. The state's also covers the versions of the delta tables, and is given to it only when it is complete.
Promises: if a table of that name exists, then it and the deltas add up to the view's query.
"""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import astuple, replace
from typing import TYPE_CHECKING

from ...catalog.capture import SCHEMA, Key, delta_name, digest
from ...errors import Error, ProgrammingError
from ...storage.settings import Settings, without_time
from ...types import quote_identifier
from .analysis import OWN_FUNCTIONS, analyze, refusal
from .definition import ViewDefinition
from .delta_merge import Merging

if TYPE_CHECKING:
    from ...catalog.model import Catalog, Definition, Table
    from ...catalog.table_options import TableOptions
    from ...gateway.gateway import Gateway


class ViewStorage:
    """That of a view in one catalog.

    deltas, state: the names that are due, whether such tables exist or not. version: of the catalog that first had the
    state; None until then.
    """

    def __init__(self, catalog: Catalog, view: ViewDefinition, basis: object, options: TableOptions) -> None:
        self.view = view
        self._texts: dict[tuple[bool, bool], str] = {}
        self.settings = self.relevant(tuple(map(tuple, json.loads(options.built_with))))
        self.sort_key = view.state_sort_key(options.sort_key)
        owner = digest((catalog.database_id, basis, self.settings, *map(astuple, self.sort_key)))
        self.deltas = {one.table.key: delta_name(owner, one.table.key) for one in view.sources}
        deltas = [catalog.listed_table(SCHEMA, name) for name in self.deltas.values()]
        self.state = f"state_{digest((owner, [one and one.version for one in deltas]))}"
        self.unfinished = f"{self.state}_new"
        is_changing = any(catalog.grouped[key].change for key in self.deltas.keys() & catalog.grouped.keys())
        state = catalog.listed_table(SCHEMA, self.state)
        self.version = None if state is None or is_changing else state.version

    def relevant(self, settings: Settings) -> Settings:
        """Those of a session's settings that may change the view's rows."""
        return settings if self.view.is_zoned else without_time(settings)

    def merging(self, state: str) -> Merging:
        """The SQL for a state table of this name."""
        return Merging(
            self.view, full_name(state), {key: full_name(name) for key, name in self.deltas.items()}
        )

    def read_sql(self, *, is_guarded: bool = False, is_netted: bool = False) -> str:
        """As `Merging.read`."""
        if (form := (is_guarded, is_netted)) not in self._texts:
            self._texts[form] = replace(self.merging(self.state), is_netted=is_netted).read(
                is_guarded=is_guarded
            )
        return self._texts[form]


class IncrementalViews:
    """Those of a database: `gateway.shared(IncrementalViews)`. Safe for threads."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._analyzed: dict[Key, tuple[object, ViewDefinition]] = {}
        self._known: tuple[int, dict[Key, ViewStorage]] = (-1, {})

    def storage(self, key: Key) -> ViewStorage:
        """That of an incremental view in the catalog in force. Raises errors.Error if it cannot be maintained."""
        while True:
            catalog, (version, known) = self._gateway.catalog, self._known
            if version != catalog.version:
                self._known = _, known = catalog.version, {}
            if key in known:
                return known[key]
            storage = self._storage(catalog, key)
            if (
                self._gateway.catalog.version == catalog.version
            ):  # Else DuckDB may have described a later one.
                return known.setdefault(key, storage)
            self._analyzed.pop(key, None)

    def built(self, key: Key) -> ViewStorage | None:
        """As `storage`, if its tables can be read."""
        with suppress(Error):
            storage = self.storage(key)
            return None if storage.version is None else storage
        return None

    def _storage(self, catalog: Catalog, key: Key) -> ViewStorage:
        definition, options = view_of(catalog, key), catalog.options.get(key)
        if definition is None or options is None:
            raise ProgrammingError(f'materialized view "{key[1]}" does not exist', sqlstate="42P01")
        if shadowed := sorted(filter(self._gateway.has_macro, OWN_FUNCTIONS)):
            raise refusal(f"DuckDB's {shadowed[0]}(), which a macro hides")
        basis, view = self._analyzed.get(key, (None, None))
        if view is None or basis != _basis(catalog, definition, view):
            view = analyze(self._gateway, definition)
            self._analyzed[key] = basis, _ = _basis(catalog, definition, view), view
        return ViewStorage(catalog, view, basis, options)


def view_of(catalog: Catalog, key: Key) -> Definition | None:
    """The view of this folded schema and name."""
    return next((one for one in catalog.definitions if one.key == ("VIEW", *key)), None)


def full_name(name: str) -> str:
    """That of a state or delta table."""
    return f"{SCHEMA}.{quote_identifier(name)}"


def stored_tables(catalog: Catalog) -> list[Table]:
    """All state and delta tables, by name."""
    return [table for table in catalog.listed_tables() if table.schema == SCHEMA]


def _basis(catalog: Catalog, definition: Definition, view: ViewDefinition) -> object:
    """All in the catalog that the rows of a view depend on, but for the rows of its tables."""
    text, names = definition.sql.lower(), {one.table.key[1] for one in view.sources}
    tables = [(table.key, table.version) for table in catalog.listed_tables() if table.key[1] in names]
    used = [
        one.sql
        for one in catalog.definitions
        if (
            one.key[2] in text
            if one.kind in ("TYPE", "MACRO")
            else one.kind == "VIEW" and one.key[2] in names
        )
    ]
    return definition.schema, definition.sql, tables, used
