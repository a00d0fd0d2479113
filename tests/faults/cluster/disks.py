"""Nodes can have small disks that a test can fill. Each is a tmpfs in its own mount namespace.

A disk outlives the processes that use it, until `close`. The only privilege needed is to create user namespaces.
`nemesis.py` decides when to fill a disk.
"""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

_UNSHARE = ("unshare", "--user", "--map-root-user", "--mount")
SIZE = "256m"
_MOUNT = 'mount -t tmpfs -o size="$0" none "$1" && echo mounted && exec cat'
_BLOCKS = (1 << 20, 1 << 12, 1)


def can_mount() -> bool:
    """Return whether this system allows the user and mount namespaces that a small disk needs."""
    return (
        shutil.which("unshare") is not None
        and not subprocess.run([*_UNSHARE, "true"], check=False).returncode
    )


class Disk:
    """A `Disk` is a tmpfs of `size`, mounted on `folder` for the commands that are wrapped with `inside`."""

    def __init__(self, folder: Path, size: str = SIZE) -> None:
        folder.mkdir(exist_ok=True)
        command = [*_UNSHARE, "sh", "-c", _MOUNT, size, str(folder)]
        self._keeper = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self._keeper.stdout is not None
        assert self._keeper.stdout.readline(), "no file system was mounted"
        self.seen_from_here = Path(f"/proc/{self._keeper.pid}/root{folder.absolute()}")
        """The test process reaches the mounted folder through this path."""
        self._filler = self.seen_from_here / "filler"

    def inside(self, command: Sequence[str]) -> list[str]:
        """Return the command wrapped in `nsenter`, so that it runs in the disk's mount namespace."""
        target = ("--target", str(self._keeper.pid), "--user", "--mount", "--preserve-credentials")
        return ["nsenter", *target, *command]

    def fill(self) -> None:
        """Fill the disk to the last byte with a filler file."""
        with self._filler.open("ab", buffering=0) as file:
            for size in _BLOCKS:
                try:
                    while file.write(bytes(size)) == size:
                        pass
                except OSError:
                    continue

    def free(self) -> None:
        """Delete the filler file to free the disk's space."""
        self._filler.unlink(missing_ok=True)

    def close(self) -> None:
        """Stop the process that holds the mount. The file system disappears with the last process that uses it."""
        self._keeper.communicate()
