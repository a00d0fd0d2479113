"""A cluster's first node is bootstrapped with an empty database, or a copy with its settings and groups.

All groups of a restored cluster start on this node, with new IDs. Every step can be repeated until the node is a
member, after which the source is no longer needed.

`duckraft.engine.cluster.replication.bootstrap` creates the database files, and `groups/restore_placement.py` replicates
the groups to the nodes that join.
"""

from __future__ import annotations

import hashlib
import logging
import shutil
from pathlib import Path

from duckraft.engine.consensus.api import (
    ClusterConfiguration,
    Group,
    GroupOutline,
    GroupRecords,
    Outline,
    Store,
    group_in,
    home_in,
)
from duckraft.engine.data_api import replace_file
from duckraft.engine.errors import ProgrammingError, StoreUnavailableError
from duckraft.engine.node_api import base_backup, bootstrap_from, check_source

from .directory import COORDINATION_NAME, DATABASE_NAME, GROUPS_NAME, make_directory
from .groups.restore_placement import begin_spreading
from .links.identity import NodeIdentity
from .options import MemberOptions

_PREPARED = "prepared"

log = logging.getLogger("duckraft.node")


def check(directory: Path, source: Path | None) -> None:
    """Raise errors.Error unless a node in `directory` can bootstrap a cluster from `source`."""
    if source is None:
        return
    check_source(source)
    for name in (COORDINATION_NAME, DATABASE_NAME, f"{DATABASE_NAME}.new", f"{DATABASE_NAME}.old"):
        if source.resolve().is_relative_to(directory.resolve() / name):
            raise ProgrammingError(
                f'cannot copy from "{source}": the node stores its own files there',
                sqlstate="22023",
                hint="Move the database elsewhere first.",
            )


def remove_copied_groups(directory: Path) -> None:
    """Delete the group directories that a failed bootstrap attempt copied."""
    for mark in list(directory.glob(f"{GROUPS_NAME}/*/{_PREPARED}")):
        shutil.rmtree(mark.parent, ignore_errors=True)


def has_files(directory: Path) -> bool:
    """Return whether a node directory belongs to a restored group, whose database is already in place."""
    return (directory / _PREPARED).exists()


def make_files(directory: Path, me: NodeIdentity, options: MemberOptions) -> Outline:
    """Create the first node's database files, empty or copied, and return the initial settings and groups.

    Raises errors.Error.
    """
    source = options.source
    if source is None:
        if not has_files(directory):
            base_backup.bootstrap_empty(directory / DATABASE_NAME, me.cluster, me.number, options.shards)
        return Outline()

    def copy(database: Path, folder: Path, cluster: str) -> None:
        log.info('copying the database from "%s"', database)
        bootstrap_from(
            *(database, folder / DATABASE_NAME, cluster, me.number),
            shards=options.shards,
            threads=options.threads,
            memory_limit=options.memory_limit,
        )

    outline = Outline.in_directory(source)
    copy(home_in(source), directory, me.cluster)
    for group in outline.groups:
        if group_in(source, group).exists():
            folder = directory / GROUPS_NAME / _new_id(group, me)
            make_directory(folder.parent)
            make_directory(folder)
            replace_file(folder / _PREPARED, b"")
            copy(group_in(source, group), folder, folder.name)
    return outline


def apply_outline(outline: Outline, store: Store, me: NodeIdentity) -> None:
    """Write a new cluster's initial groups and settings to its coordination store, retrying until it works."""
    groups = [
        Group(group.name, _new_id(group, me), (me.name,), is_formed=group.is_formed)
        for group in outline.groups
    ]
    while True:
        try:
            if groups:
                begin_spreading(store, {group.name: group.replicas for group in outline.groups})
                GroupRecords(store).begin_with(groups)
            for name, value in outline.settings.items():
                ClusterConfiguration(store).set(name, value)
            return
        except StoreUnavailableError as error:
            log.warning("could not apply the initial cluster settings yet: %s", error.message)


def _new_id(group: GroupOutline, me: NodeIdentity) -> str:
    """Derive a group ID that is stable across attempts, and differs from the source cluster's, which may still run."""
    return hashlib.sha256(f"{me.cluster}/{group.id}".encode()).hexdigest()[:32]
