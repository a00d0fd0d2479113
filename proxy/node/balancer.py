"""The balancer runs on the primary. It measures the cluster and, with `balancing = 'on'`, applies the advice.

It applies one recommendation at a time, using the statement that SHOW ADVICE shows, and records each as an event. A
replica move is recorded in the coordination store while it runs, so that the next primary can finish it, or revert it
if a new node is lost. Rows are moved by resharding tasks, which survive a failover by themselves. The balancer starts
nothing while any such task is active.

While nothing changes, it measures once per interval. With `'advise'` it measures every tenth interval, to follow
trends. `duckraft.engine.sharding.rebalancing` computes and schedules the advice, and
`duckraft.engine.admin.measurements` takes the measurements.
"""

from __future__ import annotations

import logging
import math
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from duckraft.engine.consensus.api import GroupRecords, begin_move, end_move, move_in_progress
from duckraft.engine.errors import Error, ProgrammingError, QueryCanceledError
from duckraft.engine.node_api import AdviceScheduler, Move, Stage, advise, cluster_of
from duckraft.engine.parser.api import milliseconds

from .periodic_task import PeriodicTask

if TYPE_CHECKING:
    from duckraft.engine.api import Database
    from duckraft.engine.node_api import State, Task

_POLL_S = 1.0
_DEBOUNCE_S = 2.0
"""The balancer waits this long after a change, because nodes often join or are drained several at a time."""
_FAST_POLL_WINDOW_S, _FAST_POLL_S = 60.0, 2.0
"""After a change, groups start and primaries move, so measurements are this frequent for this long."""
_TREND_INTERVALS = 10
"""In `'advise'` mode, this many intervals pass between measurements."""

log = logging.getLogger("duckraft.node")


class Balancer:
    """A `Balancer` runs on one node until `close`. `note` records its actions, and `clock` returns seconds."""

    def __init__(
        self,
        database: Database,
        note: Callable[[str], None],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._database = database
        self._cluster = cluster_of(database.gateway)
        self._note = note
        self._clock = clock
        self._scheduler = AdviceScheduler()
        self._seen: object = None
        """These are the nodes, groups and settings of the last round, or None if this node was not balancing."""
        self._changed_s = self._measured_s = self._acted_s = -math.inf
        self._is_closed = False
        self._task = PeriodicTask("balancer", self.tick, _POLL_S)

    def close(self) -> None:
        """Stop the balancer and cancel its running statement. This is idempotent."""
        self._is_closed = True
        self._task.close()

    def tick(self) -> None:
        """On the primary, measure or rebalance as `balancing` says, and wait for any statement that starts."""
        settings, now_s = self._cluster.configuration(), self._clock()
        if not self._database.gateway.accepts_writes or settings["balancing"] == "off":
            self._seen, self._scheduler = None, AdviceScheduler()
            return
        interval_s = milliseconds(settings["balancing_interval"], "balancing_interval") / 1000
        try:
            if settings["balancing"] == "on":
                self._balance(now_s, interval_s)
            else:
                self._measure_trends(now_s, interval_s)
        except Error as error:  # The store or a group may lack a leader. The next round retries.
            log.debug("balancer is waiting: %s", error.message)

    def _measure_trends(self, now_s: float, interval_s: float) -> None:
        """Measure the cluster every tenth interval without acting, so that `'advise'` mode can see trends."""
        if self._seen != "advise":
            self._seen, self._measured_s = "advise", now_s
        if now_s - self._measured_s >= _TREND_INTERVALS * interval_s:
            self._measure(now_s)

    def _balance(self, now_s: float, interval_s: float) -> None:
        """Measure the cluster if due, and finish an interrupted replica move or apply one recommendation."""
        groups = self._database.gateway.groups
        nodes = [(node.name, node.state, node.is_present) for node in self._cluster.nodes()]
        seen = nodes, None if groups is None else groups.names(), self._cluster.configuration()
        if seen != self._seen:
            self._seen, self._changed_s = seen, now_s
        has_recent_change = now_s - max(self._changed_s, self._acted_s) < _FAST_POLL_WINDOW_S
        every_s = min(interval_s, _FAST_POLL_S) if has_recent_change else interval_s
        if now_s - self._changed_s < _DEBOUNCE_S or now_s - self._measured_s < every_s:
            return
        state = self._measure(now_s)
        if (begun := move_in_progress(self._cluster.store)) is not None:
            self._finish(begun)
        elif any(map(_is_moving_rows, self._tasks())):
            self._acted_s = now_s
        elif (advice := self._scheduler.choose(advise(state), now_s, interval_s)) is not None:
            self._note(f"{advice.about}: {advice.why}; runs {advice.statement}")
            try:
                if advice.move is None:
                    self._run(advice.statement)
                else:
                    begin_move(self._cluster.store, advice.move)
                    self._move(advice.move)
                self._measured_s = -math.inf  # There may be more to do.
            finally:
                self._acted_s = self._clock()
                self._scheduler.followed(advice, self._acted_s)

    def _measure(self, now_s: float) -> State:
        """Survey the cluster and return its state for rebalancing advice, noting the time of the measurement."""
        # Imported lazily: a node starts faster without the parser.
        from duckraft.engine.node_api import survey

        self._measured_s = now_s
        return survey(self._database.gateway).state

    def _tasks(self) -> list[Task]:
        """Return the resharding tasks that have not finished."""
        return self._database.gateway.catalog.resharding.unfinished

    def _finish(self, move: Move) -> None:
        """Finish an interrupted replica move, or revert it if a new node is missing. Raises errors.Error."""
        group = GroupRecords(self._cluster.store).read().find(move.group)
        if group is None or set(group.nodes) != {*move.before, *move.after}:
            end_move(
                self._cluster.store
            )  # The move never began, has ended, or was overridden by an operator.
            return
        members = {node.name for node in self._cluster.nodes()}
        nodes = move.before if self._lacks_nodes(move) else move.after
        nodes = tuple(node for node in nodes if node in members)
        move = replace(move, after=nodes)
        self._note(f"group {move.group}: replica move is incomplete; running {move.statement}")
        self._move(move)

    def _move(self, move: Move) -> None:
        """Run the statement that moves a group's replicas, and clear the move from the coordination store.

        On errors.Error it stays recorded, unless it can never succeed.
        """
        with suppress(ProgrammingError):  # The group was dropped meanwhile.
            self._run(move.statement, move)
        end_move(self._cluster.store)

    def _lacks_nodes(self, move: Move) -> bool:
        """Return whether a node that should receive a replica is absent."""
        present = {node.name for node in self._cluster.nodes() if node.is_present}
        return not present.issuperset(set(move.after) - set(move.before))

    def _run(self, statement: str, move: Move | None = None) -> None:
        """Run a statement, and cancel it if it is stuck or this node loses leadership. Raises errors.Error."""
        began_s, before = self._clock(), {task.number for task in self._tasks()}
        with self._database.session() as session:
            session.is_counted = False

            def guard() -> None:
                is_paused = any(task.is_paused for task in self._tasks() if task.number not in before)
                is_stuck = is_paused if move is None else self._lacks_nodes(move)
                if self._is_closed or not self._cluster.is_primary or is_stuck:
                    session.cancel()

            guarding = PeriodicTask("balancer's guard", guard, _POLL_S / 4)
            try:
                session.execute(statement).close()
            except Error as error:
                is_canceled = isinstance(error, QueryCanceledError)
                self._note(
                    f"{statement} {'is not waited for' if is_canceled else 'has failed'}: {error.message}"
                )
                raise
            finally:
                guarding.close()
            notices = "".join(f"; {notice.message}" for notice in session.take_notices())
        self._note(f"{statement} finished in {self._clock() - began_s:.1f} s{notices}")


def _is_moving_rows(task: Task) -> bool:
    """Return whether a resharding task is moving rows, as opposed to waiting for an operator."""
    return not task.is_paused and (task.stage is not Stage.REVERSIBLE or task.is_reversing)
