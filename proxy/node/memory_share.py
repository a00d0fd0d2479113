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


def with_machine_share(options: MemberOptions) -> MemberOptions:
    """Return a node's options with its share of the cores and memory in place of the limits that were not given."""
    if (nodes := options.nodes_per_machine) == 1:
        return options
    from duckraft.engine.node_api import available_cores, default_memory_limit

    return replace(
        options,
        threads=options.threads or max(1, ceil(available_cores() / nodes)),
        memory_limit=options.memory_limit or default_memory_limit(nodes),
    )


class MemoryShare:
    """This is the share of a process whose DuckDB opened with the whole limit of one of a machine's `nodes`.

    `processes` returns the current count.
    """

    def __init__(self, gateway: Gateway, processes: Callable[[], int], nodes: int = 1) -> None:
        from duckraft.engine.node_api import default_memory_limit

        self._gateway = gateway
        self._processes = processes
        self._divisor = 1
        memory = gateway.transactions.memory
        self._whole_bytes = whole_bytes = memory.limit_bytes
        # The default leaves each process room for what its limit does not cover.
        is_default = memory.setting == default_memory_limit(nodes)
        self._limit_of: Callable[[int], str] = lambda count: (
            default_memory_limit(nodes * count) if is_default else f"{(whole_bytes or 0) // count} bytes"
        )
        self.adjust()

    def adjust(self) -> None:
        """Set DuckDB's memory limit to its share among the node's current processes.

        If statements are using more, leave that to a later call.
        """
        divisor, gateway = self._processes(), self._gateway
        if divisor == self._divisor or self._whole_bytes is None:
            return
        try:
            with gateway.settings.changes:
                gateway.transactions.memory.set_limit(self._limit_of(divisor))
                gateway.settings.note_change()
        except OperationalError as error:
            if error.sqlstate != OUT_OF_MEMORY:
                raise
        else:
            self._divisor = divisor
