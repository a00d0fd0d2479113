"""Asks the databases that take part in a task, the home database like those of groups.

Promises: a request that may have arrived is never sent again.
Leaves to others: what they do (`site/requests.py`).
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

from ...executor.remote.group_sessions import sessions_of
from ...storage.value_codec import read_value
from ...transactions.distributed.steps import HOME
from .site.requests import STEP, Site, packed

if TYPE_CHECKING:
    from collections.abc import Callable

    from ...executor.context import Context
    from ...gateway.results.result import Result
    from ...types import Parameters

_LATELY_S = 2.0
_ROOM_SHARE = 0.25
"""With less of its processors idle, a machine has statements wait for them."""


class Sites:
    """For one thread. execute: runs a statement of the session whose context this is. task: 0 for a dry run.

    epoch: of the attempt that is under way. checked_version: of the home's catalog when the definitions of the tables
    were last found to be those of the shadows.
    """

    def __init__(self, context: Context, execute: Callable[[str, Parameters], Result], task: int) -> None:
        self.context = context
        self.task = task
        self.epoch = 0
        self.checked_version = -1
        self._execute = execute
        self._at_work_until = 0.0
        self._crowded_until: dict[str, float] = {}
        self._elsewhere_s = 0.0

    @property
    def are_needed(self) -> bool:
        """Whether one of them has lately said that clients are at work, and one that its machine has little room."""
        return time.monotonic() < min(self._at_work_until, max(self._crowded_until.values(), default=0.0))

    @property
    def worked_s(self) -> float:
        """The processor time of this thread so far, and of those that have answered it."""
        return time.thread_time() + self._elsewhere_s

    def ask(self, site: str, name: str, *arguments: Any) -> Any:
        """What the method of this name of `Site` gives there. Raises errors.Error."""
        if site == HOME and not self.task:  # It only looks, for a client who may not send the statement.
            return getattr(Site(self.context, 0, 0), name)(*arguments)
        request = [packed((name, self.task, self.epoch, *arguments))]
        ((told,),) = self.execute(site, STEP, request).fetchall()
        answer, worked_s, is_at_work, idle_share = read_value(told, 0)[0]
        self._elsewhere_s += 0.0 if site == HOME else worked_s
        until = time.monotonic() + _LATELY_S
        if is_at_work:
            self._at_work_until = until
        self._crowded_until[site] = until if idle_share < _ROOM_SHARE else 0.0
        return answer

    def execute(self, site: str, sql: str, parameters: Parameters = None) -> Result:
        """Run a statement at the primary of a site. Raises errors.Error."""
        if site == HOME:
            return self._execute(sql, parameters)
        return sessions_of(self.context).execute(site, sql, parameters)
