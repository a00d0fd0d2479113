"""A node's catalog store commits each change to the Raft log before the change reaches the file.

When `save` returns, the change is committed in the cluster and durable on this node. `catalog/store.py` writes the
file, and `replica.py` passes other nodes' changes to `keep`.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from ...catalog.model import Catalog
from ...catalog.store import CatalogStore, encode
from ...errors import OperationalError
from .journal import Journal
from .records import PROGRESS, Kind, Record


class ClusterCatalogStore(CatalogStore):
    """This store replicates the catalog. The file has all changes up to the Raft log index `position`."""

    def __init__(self, directory: Path, journal: Journal) -> None:
        super().__init__(directory)
        self.position = 0
        self._journal = journal
        self._stored: Catalog | None = None

    def load(self) -> Catalog:
        """Read the catalog from its file, and record the Raft log index up to which it is current."""
        catalog = super().load()
        self.position = catalog.position
        return catalog

    def save(self, catalog: Catalog) -> None:
        """Commit a catalog to the Raft log and store it. Raises errors.Error, or NotPrimaryError on a replica."""
        is_progress = self._stored is not None and _without_tasks(self._stored) == _without_tasks(catalog)
        record = Record(Kind.CATALOG, PROGRESS if is_progress else "", data=encode(catalog))
        index = self._journal.append(record)
        self._journal.wait(index)
        try:
            self.keep(catalog, index)
        except OperationalError as error:
            self._journal.leave(index, record)
            raise OperationalError(
                f"the outcome of the change is unknown: {error.message}",
                sqlstate=error.sqlstate,
                hint="Check whether the change was applied before retrying.",
                outcome_known=False,
            ) from error
        self._journal.applied(index)
        self._journal.acknowledge(index)

    def keep(self, catalog: Catalog, index: int) -> None:
        """Write a catalog that Raft committed at `index` to the local file. Raises OperationalError."""
        super().save(replace(catalog, position=index))
        self.position, self._stored = index, catalog


def _without_tasks(catalog: Catalog) -> Catalog:
    """Return a catalog without its log position and resharding tasks, to detect changes that are only progress."""
    return replace(catalog, position=0, resharding=replace(catalog.resharding, tasks=(), epoch=0))
