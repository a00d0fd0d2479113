"""Network file systems are detected because they are unsafe for a database.

Their locks may not work, an fsync may return before the data is durable, and an unreachable server blocks everything.
"""

from __future__ import annotations

import os
from pathlib import Path

from ..lazy import logger

_MOUNTS = Path("/proc/self/mountinfo")
_NETWORK_FILE_SYSTEMS = frozenset(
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


def warn_if_network_mount(path: Path) -> None:
    """Log a warning if a directory is on a network file system."""
    kind = _kind_of(path)
    if kind in _NETWORK_FILE_SYSTEMS:
        log.warning(
            'data directory "%s" is on a network file system (%s): file locks and fsync may be unreliable, '
            "and committed data may be lost; use a local disk",
            path,
            kind,
        )


def _kind_of(path: Path) -> str:
    """Return the type of a directory's file system, or an empty string if it is unknown."""
    try:
        device = path.stat().st_dev
        place = f"{os.major(device)}:{os.minor(device)}"
        for line in _MOUNTS.read_text(errors="replace").splitlines():
            mount, _, rest = line.partition(" - ")
            if mount.split()[2] == place:
                return rest.split()[0]
    except OSError, IndexError:
        pass
    return ""
