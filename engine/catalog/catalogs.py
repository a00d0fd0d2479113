"""The current catalog is tracked along with the last saved one, which is ahead while shards apply DDL.

Multi-shard DDL is saved before the first shard commits it. Until it is concluded, the saved catalog says how to finish
it (`Catalog.pending`), while statements still use the old one:

                  current       saved
    publish(c)    c             c
    note(c)       unchanged     c
    conclude(c)   c             c, or unchanged if saving fails
    amend(f)      f(current)    f(saved)

A catalog that cannot be saved does not become current, except through `conclude`, where recovery would reach the same
result. In a standby, only `keep` may change anything other than the archive settings.

Callers must hold the gateway's write lock. `store.py` writes the file.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from dataclasses import replace

from .. import interruption
from ..access.roles import COLUMN, NEW_SEQUENCES, NEW_TABLES, RELATION
from ..errors import Error
from ..types import fold
from .model import Catalog
from .rows_version import with_rows_versions
from .standby import standby_write_error
from .store import CatalogStore, MemoryCatalogStore

CREATOR_ROLE: ContextVar[str] = ContextVar("maker", default="")
"""This role owns the objects that the running statement creates. An empty name stands for the superusers."""


class Catalogs:
    """This holds a database's catalogs. All methods except `conclude` raise errors.Error if saving fails."""

    def __init__(self, store: CatalogStore | MemoryCatalogStore, catalog: Catalog) -> None:
        self._store = store
        self.current = catalog
        """Statements use this catalog. Only this class sets it."""
        self._saved_ahead: Catalog | None = None
        self.on_roles: Callable[[], None] = lambda: None
        """This is called when the roles change. Like the next three callbacks, it must not block."""
        self.on_archive: Callable[[], None] = lambda: None
        """This is called when the archive settings change."""
        self.on_options: Callable[[], None] = lambda: None
        """This is called when table options may have been changed or committed."""
        self.on_tables: Callable[[], None] = lambda: None
        """This is called when table definitions change."""
        self.saving: Callable[[Catalog], AbstractContextManager[object]] = nullcontext
        """This returns a context manager that is held while a catalog is saved."""
        self.check: Callable[[Catalog], None] = lambda _: None
        """This may refuse a catalog before it is saved."""
        self.uncommitted_version = 0
        """This is the version of the most recent catalog that contained uncommitted DDL."""
        self._watch: Callable[[Catalog], Catalog] | None = None

    @property
    def saved_ahead(self) -> Catalog | None:
        """Return the catalog that was saved for DDL in progress but is not current yet, or None."""
        return self._saved_ahead

    @contextmanager
    def watched(self, watch: Callable[[Catalog], Catalog]) -> Iterator[None]:
        """Within the block, pass each new catalog through the given function, and save what that returns."""
        self._watch = watch
        try:
            yield
        finally:
            self._watch = None

    def publish(self, catalog: Catalog) -> None:
        """Save a catalog and make it current, discarding any catalog that was saved ahead."""
        interruption.forbid_cancel()
        catalog = self._with_dependents(catalog)
        self._save(catalog)
        self.adopt(catalog)

    def note(self, catalog: Catalog) -> None:
        """Save a catalog ahead of the DDL that it describes, without making it current."""
        interruption.forbid_cancel()
        saved_ahead = self._with_dependents(catalog)
        self._save(saved_ahead)
        self._saved_ahead = saved_ahead

    def conclude(self, catalog: Catalog) -> None:
        """Make a catalog current and try to save it, once all shards have applied its DDL. This never raises."""
        self.adopt(self._with_dependents(catalog))
        with suppress(Error):
            self._save(self.current)

    def amend(self, amended: Callable[[Catalog], Catalog]) -> None:
        """Apply a function to both the current catalog and any saved for DDL in progress, and save the result.

        The change thus persists whether or not that DDL completes.
        """
        interruption.forbid_cancel()
        saved_ahead = None if self._saved_ahead is None else amended(self._saved_ahead)
        catalog = amended(self.current)
        self._save(saved_ahead or catalog)
        self.current, self._saved_ahead = catalog, saved_ahead

    def adopt(self, catalog: Catalog) -> None:
        """Make an already saved catalog current, and notify listeners of changed roles, settings and tables."""
        if catalog.uncommitted is not None:
            self.uncommitted_version = catalog.version
        before, self.current, self._saved_ahead = self.current, catalog, None
        if before.access is not catalog.access and before.access.roles != catalog.access.roles:
            self.on_roles()
        if before.archive != catalog.archive:
            self.on_archive()
        if before.options or catalog.options:
            self.on_options()
        if before.tables is not catalog.tables:
            self.on_tables()

    def keep(self, catalog: Catalog) -> None:
        """Write a catalog to the store as it is, even on a standby, without making it current.

        `saved_ahead` returns it until a catalog is adopted.
        """
        with self.saving(catalog):
            self._store.save(catalog)
        self.expect(catalog)

    def expect(self, catalog: Catalog) -> None:
        """Record that the shards are about to apply the DDL of an already saved catalog, as `saved_ahead`."""
        self._saved_ahead = catalog

    def _save(self, catalog: Catalog) -> None:
        """Write a catalog to the store. A standby rejects any change but that of the archive settings."""
        current = self.current
        if current.standby is not None and replace(catalog, archive=current.archive) != current:
            raise standby_write_error()
        self.check(catalog)
        with self.saving(catalog):
            self._store.save(catalog)

    def _with_dependents(self, catalog: Catalog) -> Catalog:
        """Return a new catalog with owners, grants and options adjusted for created, renamed and dropped objects.

        The result also passes through the hook that `watched` has installed, if any.
        """
        following = _with_dependents(catalog, self.current, CREATOR_ROLE.get())
        following = with_rows_versions(following, self.current)
        return following if self._watch is None else self._watch(following)


def _with_dependents(catalog: Catalog, before: Catalog, creator: str = "") -> Catalog:
    """Return a new catalog whose owners, grants, options and subscriptions follow the DDL that produced it.

    `before` is its predecessor. A change that removes one object and adds another of the same kind is a rename. The
    role `creator` owns new objects and supplies their default privileges; it is empty if no statement created them.
    """
    access = catalog.access
    if not (
        access.owners
        or access.grants
        or access.row_security
        or creator
        or catalog.options
        or catalog.subscriptions
    ):
        return catalog
    columns = (target for target in access.grants if target[0].startswith(COLUMN))
    for key in {target[1:] for target in (*columns, *access.row_security)}:
        if (was := before.listed_table(*key)) and (now := catalog.listed_table(*key)):
            names = ([fold(column.name) for column in table.columns] for table in (was, now))
            access = access.with_columns((RELATION, *key), *names)
    old, new = before.objects(), catalog.objects()
    gone, added = old - new, new - old
    options = {key: options for key, options in catalog.options.items() if (RELATION, *key) not in gone}
    if len(gone) == len(added) == 1 and next(iter(gone))[0] == next(iter(added))[0]:
        options |= {next(iter(added))[1:]: catalog.options[key] for key in catalog.options.keys() - options}
        mirrors = tuple(
            subscription.with_renamed(min(gone)[1:], min(added)[2]) for subscription in catalog.subscriptions
        )
        return replace(
            catalog, access=access.with_renamed(*gone, *added), options=options, subscriptions=mirrors
        )
    access = access.without_objects(gone) if gone else access
    if creator and access.find(creator) is not None:
        access = access.with_owners(added, creator)
    for target in added if creator else ():
        kind = NEW_TABLES if catalog.sequence(*target[1:]) is None else NEW_SEQUENCES
        access = access.with_defaults(target, kind, creator) if target[0] == RELATION else access
    is_same = access == catalog.access and options == catalog.options
    return catalog if is_same else replace(catalog, access=access, options=options)
