"""The catalog in force, and the one that was saved last, which is ahead of it while shards change.

A change that several shards make is noted before the first of them commits. Until it is concluded, what is saved says
how to finish it, and what is in force is still what was:

                  in force    saved
    publish(c)    c           c
    note(c)       as before   c
    conclude(c)   c           c, or what was noted if it cannot be saved
    amend(f)      f(it)       f(it), of each

Promises: what cannot be saved does not come into force, but with `conclude`: opening the database again comes to the
same. Of a standby's catalog nothing but the archive is changed, except by `keep`.
Leaves to others: the file (`store.py`), what is to be finished (`pending` of a `Catalog`), and that no two changes
overlap: whoever calls one of the methods holds the gateway's write lock.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from dataclasses import replace

from .. import interruption
from ..errors import Error
from .dependents import with_dependents
from .model import Catalog
from .standby import takes_no_changes
from .store import CatalogStore, MemoryCatalogStore

MAKER: ContextVar[str] = ContextVar("maker", default="")
"""The role that owns what the running statement makes; empty where that belongs to the superusers."""


class Catalogs:
    """Those of one database. All methods raise errors.Error if the catalog cannot be saved, but for `conclude`."""

    def __init__(self, store: CatalogStore | MemoryCatalogStore, catalog: Catalog) -> None:
        self._store = store
        self.in_force = catalog
        """What statements go by. Only this class sets it."""
        self._noted: Catalog | None = None
        self.on_roles: Callable[[], None] = lambda: None
        """Called when other roles have come into force than there were; must not block."""
        self.on_archive: Callable[[], None] = lambda: None
        """The same for other settings of the archive."""
        self.on_options: Callable[[], None] = lambda: None
        """The same for table options that may have been changed or committed."""
        self.on_tables: Callable[[], None] = lambda: None
        """The same for other definitions of tables."""
        self.saving: Callable[[Catalog], AbstractContextManager[object]] = nullcontext
        """Gives what is held while a catalog is saved."""
        self.uncommitted_version = 0
        """The version of the last catalog in force that had something uncommitted."""
        self._watch: Callable[[Catalog], Catalog] | None = None

    @property
    def noted(self) -> Catalog | None:
        """What was saved ahead of that."""
        return self._noted

    @contextmanager
    def watched(self, watch: Callable[[Catalog], Catalog]) -> Iterator[None]:
        """While the block runs, `watch` gets each new catalog before it is saved, and gives what is saved for it."""
        self._watch = watch
        try:
            yield
        finally:
            self._watch = None

    def publish(self, catalog: Catalog) -> None:
        """Save a catalog, then put it in force. What was noted is given up."""
        interruption.decide()
        catalog = self._following(catalog)
        self._save(catalog)
        self.adopt(catalog)

    def note(self, catalog: Catalog) -> None:
        """Save a catalog ahead of the change that it tells of."""
        interruption.decide()
        noted = self._following(catalog)
        self._save(noted)
        self._noted = noted

    def conclude(self, catalog: Catalog) -> None:
        """Put a catalog in force after the change that was noted for it, which all shards have made. Never raises."""
        self.adopt(self._following(catalog))
        with suppress(Error):
            self._save(self.in_force)

    def amend(self, amended: Callable[[Catalog], Catalog]) -> None:
        """Make a change that lasts whatever becomes of one that was noted."""
        interruption.decide()
        noted = None if self._noted is None else amended(self._noted)
        catalog = amended(self.in_force)
        self._save(noted or catalog)
        self.in_force, self._noted = catalog, noted

    def adopt(self, catalog: Catalog) -> None:
        """Put a catalog in force that is saved already."""
        if catalog.uncommitted is not None:
            self.uncommitted_version = catalog.version
        before, self.in_force, self._noted = self.in_force, catalog, None
        if before.access is not catalog.access and before.access.roles != catalog.access.roles:
            self.on_roles()
        if before.archive != catalog.archive:
            self.on_archive()
        if before.options or catalog.options:
            self.on_options()
        if before.tables is not catalog.tables:
            self.on_tables()

    def keep(self, catalog: Catalog) -> None:
        """Save a catalog just as it is, also in a standby. It counts as noted until one is adopted."""
        with self.saving(catalog):
            self._store.save(catalog)
        self._noted = catalog

    def _save(self, catalog: Catalog) -> None:
        known = self.in_force
        if known.standby is not None and replace(catalog, archive=known.archive) != known:
            raise takes_no_changes()
        with self.saving(catalog):
            self._store.save(catalog)

    def _following(self, catalog: Catalog) -> Catalog:
        """A catalog with the owners and grants that it takes over from the one in force."""
        following = with_dependents(catalog, self.in_force, MAKER.get())
        return following if self._watch is None else self._watch(following)
