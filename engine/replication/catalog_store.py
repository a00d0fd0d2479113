"""The catalog of a node: a change is in the cluster's log before it is in this node's file.

Promises: what `save` has returned for is committed in the cluster and durable here.
Leaves to others: the file (`catalog/store.py`), other nodes' changes (`replica.py` calls `keep` with them).
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from ..catalog.model import Catalog
from ..catalog.store import CatalogStore, encode
from ..errors import OperationalError
from .journal import Journal
from .records import PROGRESS, Kind, Record


class ClusterCatalogStore(CatalogStore):
    """position: up to where in the cluster's log the file has all changes."""

    def __init__(self, directory: Path, journal: Journal) -> None:
        super().__init__(directory)
        self.position = 0
        self._journal = journal
        self._kept: Catalog | None = None

    def load(self) -> Catalog:
        """As `CatalogStore.load`."""
        catalog = super().load()
        self.position = catalog.position
        return catalog

    def save(self, catalog: Catalog) -> None:
        """Have a change committed, and keep it. Raises errors.Error; NotPrimaryError where it cannot be made."""
        is_progress = self._kept is not None and _without_tasks(self._kept) == _without_tasks(catalog)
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
        """Keep a change that was committed at an index. Raises as `CatalogStore.save`."""
        super().save(replace(catalog, position=index))
        self.position, self._kept = index, catalog


def _without_tasks(catalog: Catalog) -> Catalog:
    return replace(catalog, position=0, resharding=replace(catalog.resharding, tasks=(), epoch=0))
