"""A task sends requests to its *sites*: the metadata group and the groups that take part.

A request that may have arrived is never retried. `site/requests.py` serves the requests.
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

from ...transactions.distributed.steps import HOME
from ...wal.value_codec import read_value
from .site.requests import STEP, Site, packed

if TYPE_CHECKING:
    from collections.abc import Callable

    from ...executor.context import Context
    from ...gateway.results.result import Result
    from ...types import Parameters

_LOAD_TTL_S = 2.0
_MIN_IDLE_SHARE = 0.25
"""If less than this share of a machine's CPU is idle, statements have to wait for it."""


class Sites:
    """This is one thread's client for the sites of a task.

    `execute` runs a statement in the session of `context`, and `task` is 0 for a dry run. `epoch` identifies the
    current attempt. `checked_version` is the catalog version at which the tables' schema last matched their shadows.
    """

    def __init__(self, context: Context, execute: Callable[[str, Parameters], Result], task: int) -> None:
        self.context = context
        self.task = task
        self.epoch = 0
        self.checked_version = -1
        self._execute = execute
        self._clients_active_until = 0.0
        self._cpu_busy_until: dict[str, float] = {}
        self._remote_cpu_s = 0.0

    @property
    def are_busy(self) -> bool:
        """Return whether the groups being resharded have recently reported both active clients and a CPU shortage."""
        return time.monotonic() < min(
            self._clients_active_until, max(self._cpu_busy_until.values(), default=0.0)
        )

    @property
    def cpu_time_s(self) -> float:
        """Return the CPU time used so far by this thread and by its remote requests."""
        return time.thread_time() + self._remote_cpu_s

    def ask(self, site: str, name: str, *arguments: Any) -> Any:
        """Send a named resharding request to a group's primary, record its CPU load, and return its answer.

        `name` is a method of `Site`. Raises errors.Error.
        """
        # A dry run only reads, and its client may not send the internal statement.
        if site == HOME and not self.task:
            return getattr(Site(self.context, 0, 0), name)(*arguments)
        request = [packed((name, self.task, self.epoch, *arguments))]
        ((reply,),) = self.execute(site, STEP, request).fetchall()
        answer, worked_s, has_active_clients, idle_share = read_value(reply, 0)[0]
        self._remote_cpu_s += 0.0 if site == HOME else worked_s
        until = time.monotonic() + _LOAD_TTL_S
        if has_active_clients:
            self._clients_active_until = until
        self._cpu_busy_until[site] = until if idle_share < _MIN_IDLE_SHARE else 0.0
        return answer

    def execute(self, site: str, sql: str, parameters: Parameters = None) -> Result:
        """Run SQL on the primary of a replication group or of the metadata group. Raises errors.Error."""
        if site == HOME:
            return self._execute(sql, parameters)
        return self.context.nodes.in_groups().execute(site, sql, parameters)
