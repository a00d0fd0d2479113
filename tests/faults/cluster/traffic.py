"""Network traffic between a cluster's nodes is measured from the system's counters (`ss`)."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Mapping

_CONNECTION = re.compile(
    r"^ESTAB\s+\d+\s+\d+\s+(\S+)\s+(\S+)\s+.*?pid=(\d+).*\n.*?\bbytes_sent:(\d+)", re.MULTILINE
)

Sent = Mapping[tuple[str, str], int]
"""This maps (sender address, receiver address) to the bytes sent. Closed connections are not included."""


def sent(node_of: Mapping[int, str]) -> Sent:
    """Return the bytes sent so far on each open connection between nodes. `node_of` maps process ids to nodes."""
    text = subprocess.run(["ss", "-tinp"], capture_output=True, text=True, check=True).stdout
    found = {(one[1], one[2]): (node_of.get(int(one[3])), int(one[4])) for one in _CONNECTION.finditer(text)}
    return {
        (here, there): count
        for (here, there), (node, count) in found.items()
        if node is not None and found.get((there, here), (node, 0))[0] not in (node, None)
    }


def bytes_between(before: Sent, after: Sent) -> int:
    """Return the bytes that nodes sent each other between two samples of the traffic counters."""
    return sum(count - before.get(ends, 0) for ends, count in after.items())
