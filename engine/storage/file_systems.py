"""Which file systems a database should not lie on.

Over a network, locks may not hold, a sync may come back before the data is safe, and a server that is away stops all.
"""

from __future__ import annotations

import os
from pathlib import Path

from ..lazy import logger

_MOUNTS = Path("/proc/self/mountinfo")
_OF_NETWORKS = frozenset(
    {
        *("nfs", "nfs4", "cifs", "smb3", "smbfs", "afs", "ceph", "lustre", "gpfs", "beegfs", "ocfs2", "gfs2"),
        *(
            "fuse.sshfs",
            "fuse.glusterfs",
            "fuse.ceph",
            "fuse.s3fs",
            "fuse.gcsfuse",
            "fuse.rclone",
            "fuse.juicefs",
        ),
    }
)

log = logger("duckraft.storage")


def warn_of_network(path: Path) -> None:
    """Say so in the log if a directory is on another machine."""
    kind = _kind_of(path)
    if kind in _OF_NETWORKS:
        log.warning(
            'data directory "%s" is on a network file system (%s): file locks and fsync may be unreliable, '
            "and committed data may be lost; use a local disk",
            path,
            kind,
        )


def _kind_of(path: Path) -> str:
    """The kind of the file system that a directory is on; empty if the system does not say."""
    try:
        device = path.stat().st_dev
        place = f"{os.major(device)}:{os.minor(device)}"
        for line in _MOUNTS.read_text(errors="replace").splitlines():
            mount, _, rest = line.partition(" - ")
            if mount.split()[2] == place:
                return rest.split()[0]
    except (OSError, IndexError):
        pass
    return ""
