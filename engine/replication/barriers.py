"""Reads that must include whatever was committed anywhere when they began.

Who leads tells the index that a read has to wait for (ReadIndex); reads that come while a question is on its way share
the next one. On the primary the answer also serves for a moment: followers that have just heard their leader elect no
other, so until their patience is over nobody else can have committed anything. How patient they are is a setting of the
cluster, of which some nodes hear later than others; so the primary relies on the least that can be set.

Promises: `index` gives an index that is not less than that of any commit acknowledged before the call.
Leaves to others: waiting until that index is applied (`journal.py`).
"""

from __future__ import annotations

import math
import secrets
import threading
import time
from collections.abc import Iterable
from functools import partial

from .. import interruption
from ..consensus.coordination.lease_keeper import since_boot_s
from ..consensus.raft.core import Raft
from ..consensus.raft.driver import Driver, Status
from ..consensus.raft.state import ReadState, Refused
from ..errors import OperationalError
from ..settings import FAILURE_TIMEOUT_LEAST_MS

_ATTEMPT_S = 0.5
"""After how long without an answer a question is asked once more. An answer to the first time is as good."""
_BUSY_S = 2.0
"""How long a primary that is known may take to answer, though whoever asks would wait for less without one."""
_LOOK_S = 0.05
_PAUSE_S = 0.02
"""Between questions that were refused at once, as they are while leaders change."""
LEASE_S = 0.75 * FAILURE_TIMEOUT_LEAST_MS / 1000
"""For how long an answer serves. Followers count ticks, of which the first may come at once, and clocks differ."""


class _Question:
    """Asked by many together, perhaps several times. index: the answer; None if there was none."""

    __slots__ = ("asked_s", "index", "over", "tried_s")

    def __init__(self) -> None:
        self.asked_s = self.tried_s = since_boot_s()
        self.index: int | None = None
        self.over = threading.Event()


class Barriers:
    """Safe for threads; `answered`, `ticked` and `ended` are called by the driver's."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._guard = threading.Lock()
        self._next: _Question | None = None
        self._asked: dict[int, _Question] = {}
        # Random, so that an answer to a question from before a restart is not taken for one to a question of today.
        self._context = secrets.randbits(62)
        self._lease_term = 0
        self._lease_until_s = -math.inf

    def index(self, timeout_s: float) -> int:
        """What a read that begins now must wait for. Raises OperationalError (57P03) if nobody can tell in time.

        timeout_s: 0 for who cannot wait at all.
        """
        begun_s = time.monotonic()
        question: _Question | None = None
        primary: tuple[int, int | None] | None = None
        while (waited_s := time.monotonic() - begun_s) < timeout_s or self._may_come(timeout_s, waited_s):
            status = self._driver.status()
            before, primary = primary, (status.term, status.leader)
            if question is None:
                question = self._ask()
            elif primary != before or since_boot_s() - question.tried_s > _ATTEMPT_S:
                question.tried_s = since_boot_s()
                self._driver.call(partial(self._put_question, question))
            if question.over.wait(_LOOK_S):
                if question.index is not None:
                    return question.index
                question = None
                time.sleep(_PAUSE_S)
        raise OperationalError(
            "could not get the commit position from a primary: a majority of nodes are unreachable",
            sqlstate="57P03",
            hint="Wait until they are reachable, or use SET consistency = 'weak' to read this node's possibly "
            "stale data.",
            retryable=True,
        )

    def _may_come(self, timeout_s: float, waited_s: float) -> bool:
        """Whether an answer is worth waiting for that is late: asked anew each time, a busy primary never gives one."""
        is_led = self._driver.status().leader is not None
        return timeout_s > 0 and waited_s < _BUSY_S and is_led and not interruption.is_asked_to_stop()

    def leads_for_sure(self) -> bool:
        """Whether this node leads, and nobody else can before this was asked. It may not have applied yet what others
        committed before it led."""
        left_s = self._lease_until_s - since_boot_s()
        if left_s <= 0 or self._lease_term != self._driver.status().term:
            return False
        if left_s < LEASE_S * 2 / 3 and not self._asked:
            self._ask()  # So that the next reads need not wait.
        return True

    def give_up_lease(self) -> None:
        """The node is about to hand over. As long as it leads in this term, it asks for each read from now on."""
        self._lease_until_s = -math.inf
        self._lease_term = -1

    def _ask(self) -> _Question:
        """The question that will be asked next."""
        with self._guard:
            question, is_new = self._next, self._next is None
            if question is None:
                question = self._next = _Question()
        if is_new and not self._driver.call(self._put):
            question.over.set()
        return question

    def _put(self, raft: Raft) -> None:
        with self._guard:
            question, self._next = self._next, None
        if question is not None:
            question.asked_s = question.tried_s = since_boot_s()
            self._put_question(question, raft)

    def _put_question(self, question: _Question, raft: Raft) -> None:
        with self._guard:
            self._context += 1
            context = self._context
            self._asked[context] = question
        try:
            raft.read_index(context)
        except Refused:
            del self._asked[context]
            question.over.set()

    def answered(self, reads: Iterable[ReadState]) -> None:
        """The leader has told indexes."""
        for read in reads:
            question = self._asked.pop(read.context, None)
            if question is None:
                continue
            status = self._driver.status()
            if status.leads and self._lease_term >= 0:
                self._lease_term = status.term
                self._lease_until_s = question.asked_s + LEASE_S
            question.index = read.index
            question.over.set()

    def ticked(self, status: Status) -> None:
        """Give up questions that were lost; once another node leads, rely on the next lease again."""
        if not status.leads:
            self._lease_term = 0
        long_ago_s = since_boot_s() - 2 * _BUSY_S
        for context in [one for one, question in self._asked.items() if question.asked_s < long_ago_s]:
            self._asked.pop(context).over.set()

    def ended(self) -> None:
        """There will be no more answers."""
        with self._guard:
            left = [*self._asked.values(), *([self._next] if self._next else [])]
            self._asked.clear()
            self._next = None
        for question in left:
            question.over.set()
