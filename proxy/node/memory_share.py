"""A machine is divided equally between its nodes, and a node's `--memory-limit` between its processes.

The shares follow the number of processes, and a `SET memory_limit` lasts until that number changes.
`groups/supervisor.py` counts the processes, and `groups/child.py` passes the count to each.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from math import ceil

from duckraft.engine.api import Gateway
from duckraft.engine.data_api import OUT_OF_MEMORY
from duckraft.engine.errors import OperationalError

from .options import MemberOptions

_DEFAULT_FRACTION = 0.8
"""DuckDB takes this part of the machine's memory by default."""


def with_machine_share(options: MemberOptions) -> MemberOptions:
    """Return a node's options with its share of the cores and memory in place of the limits that were not given."""
    if (nodes := options.nodes_per_machine) == 1:
        return options
    from duckraft.engine.node_api import available_cores, total_memory_bytes

    return replace(
        options,
        threads=options.threads or max(1, ceil(available_cores() / nodes)),
        memory_limit=options.memory_limit or f"{int(total_memory_bytes() * _DEFAULT_FRACTION / nodes)} bytes",
    )


class MemoryShare:
    """This is the share of a process whose DuckDB opened with the whole limit.

    `processes` returns the current count.
    """

    def __init__(self, gateway: Gateway, processes: Callable[[], int]) -> None:
        self._gateway = gateway
        self._processes = processes
        self._divisor = 1
        self._whole_bytes = gateway.transactions.memory.limit_bytes
        self.adjust()

    def adjust(self) -> None:
        """Set DuckDB's memory limit to the node's limit divided by its current number of processes.

        If statements are using more, leave that to a later call.
        """
        divisor, gateway = self._processes(), self._gateway
        if divisor == self._divisor or self._whole_bytes is None:
            return
        try:
            with gateway.settings.changes:
                gateway.transactions.memory.set_limit(f"{self._whole_bytes // divisor} bytes")
                gateway.settings.note_change()
        except OperationalError as error:
            if error.sqlstate != OUT_OF_MEMORY:
                raise
        else:
            self._divisor = divisor
