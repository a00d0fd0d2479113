"""A node's `--memory-limit`, divided equally among its processes: its own, and one for each of its groups.

Promises: the shares follow the number of processes. A `SET memory_limit` holds until that number changes.
Leaves to others: counting the processes (`groups/supervisor.py`), telling each the number (`groups/child.py`).
"""

from __future__ import annotations

from collections.abc import Callable

from duckraft.engine.errors import OperationalError
from duckraft.engine.gateway.gateway import Gateway
from duckraft.engine.storage.error_monitor import OUT_OF_MEMORY


class MemoryShare:
    """That of this process, whose DuckDB was opened with the whole limit. processes: how many share it now."""

    def __init__(self, gateway: Gateway, processes: Callable[[], int]) -> None:
        self._gateway = gateway
        self._processes = processes
        self._divisor = 1
        self._whole_bytes = gateway.transactions.memory.limit_bytes
        self.adjust()

    def adjust(self) -> None:
        """Give DuckDB its share. While statements use more than that, it is left to a later call."""
        divisor, gateway = self._processes(), self._gateway
        if divisor == self._divisor or self._whole_bytes is None:
            return
        try:
            with gateway.settings_changes:
                gateway.transactions.memory.set_limit(f"{self._whole_bytes // divisor} bytes")
                gateway.settings_version += 1
        except OperationalError as error:
            if error.sqlstate != OUT_OF_MEMORY:
                raise
        else:
            self._divisor = divisor
