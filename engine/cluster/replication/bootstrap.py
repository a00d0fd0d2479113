"""A cluster's first node can be bootstrapped from an embedded database, such as a restored one.

The shard files record their positions in a WAL that the node does not have. The Raft log therefore starts after the
highest position, so that no entry is mistaken for one already applied.

The source is only read, and is locked during the copy. The copy has all of its committed data. `base_backup.py` handles
empty databases and joining nodes.
"""

from __future__ import annotations

import logging
import shutil
from dataclasses import replace
from functools import partial
from pathlib import Path

from ...catalog.store import CatalogStore
from ...consensus.coordination.outline import Outline, group_in, home_in
from ...consensus.raft.disk_log import DiskLog
from ...consensus.raft.membership import Membership
from ...consensus.raft.messages import Snapshot
from ...disk.directory import (
    CATALOG_NAME,
    DATABASES_NAME,
    JOURNAL_NAME,
    LOGS_NAME,
    SHARDS_NAME,
    DataDirectory,
    file_error,
    sync_tree,
)
from ...errors import OperationalError, invariant
from ...gateway.instance import open_instance
from ...gateway.services.groups import groups_used
from ...startup import open_gateway
from .base_backup import create_staging_directory, install_directory

log = logging.getLogger("duckraft.replica")


def check_source(source: Path) -> None:
    """Raise errors.Error unless a directory, possibly a restored cluster's, can bootstrap a cluster now."""
    with _open(home_in(source)) as home:
        used = groups_used(CatalogStore(home.path).load())
    there = {
        group.name.lower()
        for group in Outline.in_directory(source).groups
        if group_in(source, group).exists()
    }
    if missing := sorted(used - there):
        raise OperationalError(
            f'"{source}" is missing replication groups that store some of its tables: {", ".join(missing)}',
            sqlstate="58P01",
            hint="Specify the whole directory that `duckraft restore` created.",
        )


def bootstrap_from(
    source: Path,
    path: Path,
    cluster: str,
    number: int,
    *,
    shards: int | None = None,
    threads: int | None = None,
    memory_limit: str | None = None,
) -> None:
    """Create the files of a cluster's first node from a copy of a database. Raises errors.Error.

    `shards` is the default shard count for new tables; None keeps that of the source.
    """
    new = create_staging_directory(path)
    try:
        _copy(source, new)
        _clear_source_state(new)
        gateway = open_gateway(new, shards, partial(open_instance, threads, memory_limit))
        try:
            stores = list(gateway.transactions.stores.values())
            for store in stores:
                invariant(store.checkpoint(), "no transaction blocks the checkpoint")
            index = max((store.applied for store in stores), default=0)
        finally:
            gateway.close()
        shutil.rmtree(new / LOGS_NAME)
        first = Snapshot(index, 1 if index else 0, Membership(frozenset({number})), b"")
        DiskLog.open(new / JOURNAL_NAME, cluster=cluster, server=number, first=first).close()
        sync_tree(new)
    except BaseException as error:
        shutil.rmtree(new, ignore_errors=True)
        if isinstance(error, OSError):
            raise file_error(error, f'cannot copy "{source}" to "{new}"') from None
        raise
    install_directory(new, path)


def _open(source: Path) -> DataDirectory:
    """Open and lock the source database's directory. Raises OperationalError if it belongs to a cluster node."""
    if (source / JOURNAL_NAME).exists():
        raise OperationalError(
            f'"{source}" belongs to a cluster node and may be missing committed data',
            sqlstate="58P01",
            hint="Use `duckraft restore` to copy a cluster from its archive.",
        )
    return DataDirectory.open(source, create=False)


def _copy(source: Path, new: Path) -> None:
    """Copy the catalog, the shards and the WAL. Raises errors.Error or OSError."""
    with _open(source):
        shutil.copy(source / CATALOG_NAME, new)
        for name in (SHARDS_NAME, LOGS_NAME):
            shutil.copytree(source / name, new / name, dirs_exist_ok=True, copy_function=_copy_file)
    if others := sorted(path.parent.name for path in (source / DATABASES_NAME).glob(f"*/{CATALOG_NAME}")):
        log.warning(
            'a cluster has a single database; skipping these databases in "%s": %s', source, ", ".join(others)
        )


def _copy_file(source: str, target: str) -> None:
    """Copy a file. Raises OperationalError, since `copytree` would continue after an OSError and lose its errno."""
    try:
        shutil.copy(source, target)
    except OSError as error:
        raise file_error(error, f'cannot copy "{source}" to "{target}"') from None


def _clear_source_state(new: Path) -> None:
    """Clear the log position and archive in a copy's catalog. The copy must not write to the source's archive."""
    store = CatalogStore(new)
    catalog = store.load()
    if catalog.archive.location:
        log.warning("the new cluster has no archive; use SET GLOBAL archive to start a timeline for it")
    if catalog.position or catalog.archive.location:
        store.save(
            replace(
                catalog, position=0, archive=replace(catalog.archive, location="", timeline="", capture="")
            )
        )
