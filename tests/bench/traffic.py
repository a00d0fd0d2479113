"""The bytes that processes of a cluster have sent to those of other nodes, as the system counts them (`ss`)."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Mapping
from pathlib import Path

_CONNECTION = re.compile(
    r"^ESTAB\s+\d+\s+\d+\s+(\S+)\s+(\S+)\s+.*?pid=(\d+).*\n.*?\bbytes_sent:(\d+)", re.MULTILINE
)

Sent = Mapping[tuple[str, str], int]
"""By the addresses of the sender and the receiver. What is closed is counted no longer."""


def sent(node_of: Mapping[int, str]) -> Sent:
    """Now, between processes of different nodes. node_of: by the ids of their processes."""
    text = subprocess.run(["ss", "-tinp"], capture_output=True, text=True, check=True).stdout
    found = {(one[1], one[2]): (node_of.get(int(one[3])), int(one[4])) for one in _CONNECTION.finditer(text)}
    return {
        (here, there): count
        for (here, there), (node, count) in found.items()
        if node is not None and found.get((there, here), (node, 0))[0] not in (node, None)
    }


def over_loopback() -> int:
    """All bytes that the processes of this machine have sent each other so far, by closed connections, too."""
    lines = Path("/proc/net/dev").read_text().splitlines()
    return next(int(line.split(":")[1].split()[0]) for line in lines if line.strip().startswith("lo:"))


def between(before: Sent, after: Sent) -> int:
    """How many bytes went from node to node meanwhile."""
    return sum(count - before.get(ends, 0) for ends, count in after.items())
