"""The directories of a stopped server, or of a cluster's stopped nodes, are salvaged into one new directory.

Each replication group is taken from the given node with its most recent Raft log, as an election would choose. The
result has the layout of a restore, from which a new cluster starts. `duckraft.engine.backup.salvage` replays the logs.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from duckraft.engine.api import CatalogStore, SalvageReport
from duckraft.engine.consensus.api import (
    HOME_NAME,
    OUTLINE_NAME,
    Outline,
    Persisted,
    WatchableKeySpace,
    group_in,
    read_copy,
    replay_log,
)
from duckraft.engine.data_api import CATALOG_NAME, JOURNAL_NAME, locked_for_reading, replace_file
from duckraft.engine.errors import DataError, OperationalError
from duckraft.engine.node_api import (
    DirectoryCopier,
    ReplayPolicy,
    groups_used,
    read_raft_log,
    salvage_into,
)

from .directory import COORDINATION_NAME, DATABASE_NAME, FILE_NAME, GROUPS_NAME, read_node_file
from .etcd import COPY_NAME

log = logging.getLogger("duckraft.salvage")


def salvage(
    sources: Sequence[Path], path: Path, *, threads: int | None = None, memory_limit: str | None = None
) -> SalvageReport:
    """Salvage into a missing or empty directory, without changing the sources. Raises errors.Error.

    `sources` is one database's directory, or those of nodes, or a local cluster's that contains them.
    """
    for source in sources:
        if path.resolve().is_relative_to(source.resolve()):
            raise DataError(
                f'cannot salvage "{source}" into itself',
                sqlstate="22023",
                hint="Specify a directory outside it.",
            )
    first, *others = sources
    is_server = not others and (first / CATALOG_NAME).exists() and not (first / JOURNAL_NAME).exists()
    nodes = [] if is_server else _nodes_in(sources)

    def copy(policy: ReplayPolicy) -> None:
        copier = DirectoryCopier(policy, threads, memory_limit)
        if is_server:
            copier.copy_server(first, path)
        else:
            _copy_cluster(copier, nodes, path)

    with ExitStack() as locks:
        for node in nodes:
            for directory in (node, *node.glob(f"{GROUPS_NAME}/*/")):
                locks.enter_context(locked_for_reading(directory))
        return salvage_into(path, copy, threads, memory_limit)[1]


def _nodes_in(sources: Sequence[Path]) -> list[Path]:
    """Return the node directories at or directly below these paths, which must be of one cluster."""
    nodes: set[Path] = set()
    for source in sources:
        files = [*source.glob(FILE_NAME)] or [*source.glob(f"*/{FILE_NAME}")]
        if not files:
            raise OperationalError(
                f'there is nothing to salvage in "{source}"',
                sqlstate="58P01",
                hint="Specify the directory of one database, or the --data directories of a cluster's nodes. "
                "For an archive, use `duckraft restore --salvage`.",
            )
        nodes.update(file.parent.resolve() for file in files)
    if len({read_node_file(node)[0].cluster for node in nodes} - {""}) > 1:
        raise DataError(
            "the directories belong to different clusters", sqlstate="22023", hint="Salvage one at a time."
        )
    return sorted(nodes)


def _copy_cluster(copier: DirectoryCopier, nodes: Sequence[Path], path: Path) -> None:
    """Copy the metadata group, the groups that store tables, and the cluster's settings."""
    node, journal = _most_recent(nodes, HOME_NAME, path)
    outline = _outline(node, nodes, path)
    home = path / HOME_NAME if outline.groups else path
    copier.copy_replica(node / DATABASE_NAME, journal, home, "")
    groups = {group.name.lower(): group for group in outline.groups}
    for name in sorted(groups_used(CatalogStore(home).load())):
        members = [each / GROUPS_NAME / groups[name].id for each in nodes if name in groups]
        member, journal = _most_recent(members, name, path)
        copier.copy_replica(member / DATABASE_NAME, journal, group_in(path, groups[name]), name)
    replace_file(path / OUTLINE_NAME, outline.encoded())


def _most_recent(members: Sequence[Path], group: str, scratch: Path) -> tuple[Path, Persisted]:
    """Return the member of a group with the most recent Raft log, and that log. Among equals, newer files win."""
    members = [member for member in members if (member / DATABASE_NAME / CATALOG_NAME).exists()]
    if not members:
        raise OperationalError(
            f'none of the directories has a replica of the group "{group}"',
            sqlstate="58P01",
            hint="Copy the data directories of all nodes to this machine, and specify them all.",
        )
    logs = ((member, _raft_log(member, Path(DATABASE_NAME, JOURNAL_NAME), scratch)) for member in members)
    member, journal = max(
        logs, key=lambda pair: (_end(pair[1]), CatalogStore(pair[0] / DATABASE_NAME).load().position)
    )
    if 2 * len(members) < (size := len(read_node_file(member)[1])):
        log.warning(
            'only %d of the %d replicas of the group "%s" were given: its latest commits may be missing',
            *(len(members), size, group),
        )
    return member, journal


def _outline(recent: Path, nodes: Sequence[Path], scratch: Path) -> Outline:
    """Read the settings and groups from the nodes' coordination store, or from the `recent` node's copy of etcd."""
    if read_node_file(recent)[2]:
        return Outline.in_store(read_copy(recent / COORDINATION_NAME / COPY_NAME))
    logs = (
        _raft_log(node, Path(COORDINATION_NAME), scratch) for node in nodes if read_node_file(node)[0].cluster
    )
    keys = WatchableKeySpace()
    replay_log(max(logs, key=_end), keys)
    return Outline.in_store(keys.list(b"").entries)


def _raft_log(node: Path, folder: Path, scratch: Path) -> Persisted:
    """Read one of the Raft logs in a node's directory."""
    identity = read_node_file(node)[0]
    return read_raft_log(node / folder, identity.cluster, identity.number, scratch)


def _end(journal: Persisted) -> tuple[int, int]:
    """Return the term and index at which a Raft log ends."""
    last = journal.entries[-1] if journal.entries else journal.snapshot
    return last.term, last.index
