"""This module divides a node's `--memory-limit` equally between its main process and its group processes.

The shares follow the number of processes, and a `SET memory_limit` lasts until that number changes.
`groups/supervisor.py` counts the processes, and `groups/child.py` passes the count to each.
"""

from __future__ import annotations

from collections.abc import Callable

from duckraft.engine.api import Gateway
from duckraft.engine.errors import OperationalError
from duckraft.engine.storage.api import OUT_OF_MEMORY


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
