"""Node faults can be injected and healed: kills, pauses, network partitions and full disks.

`Nemesis` does so continuously while a workload runs.
"""

from __future__ import annotations

import os
import random
import signal
import threading
import time
from collections import Counter
from collections.abc import Callable, Sequence
from enum import StrEnum

from .groups import Groups
from .processes import Cluster, Node

type Report = Callable[[str], None]

_MAX_INTERVAL_S = 1.0
_MAX_FAULT_S = 3.0
"""These are the longest interval between two faults, and the longest duration of one."""
_PRIMARY_SHARE = 0.6
"""This fraction of the faults targets a primary, of the cluster or of a replication group."""
_PROCESS_ONLY_SHARE = 0.5
"""This fraction of the kills and pauses of a group's primary hits only its process, and not its node."""


class Fault(StrEnum):
    """A `Fault` is a kind of node failure.

    KILL sends SIGKILL, and PAUSE sends SIGSTOP. CUT partitions the node from its peers, but not from its clients. FILL
    fills its disk.
    """

    KILL = "kill"
    PAUSE = "pause"
    CUT = "cut"
    FILL = "fill"


PROCESS_FAULTS = (Fault.KILL, Fault.PAUSE)
"""These faults can target a single group process. A fault of a node always affects its group processes too."""


def inject_fault(cluster: Cluster, node: Node, fault: Fault, process: int | None = None) -> None:
    """Inject a fault into a node, or only into its group process with the PID `process`.

    The fault is in effect on return. CUT needs a cluster that is `relayed`, and FILL one with `small_disks`.
    """
    match fault:
        case _ if process is not None:
            os.kill(process, {Fault.KILL: signal.SIGKILL, Fault.PAUSE: signal.SIGSTOP}[fault])
        case Fault.KILL:
            node.kill()
        case Fault.PAUSE:
            node.pause()
        case Fault.CUT:
            assert cluster.links is not None, "the cluster has no relays"
            cluster.links.cut(node.name)
        case Fault.FILL:
            assert node.disk is not None, "the node has no disk of its own"
            node.disk.fill()


def heal_fault(cluster: Cluster, node: Node, fault: Fault, process: int | None = None) -> None:
    """Heal an injected fault, without waiting for the node to recover."""
    match fault:
        case Fault.KILL if process is not None:
            pass  # The node restarts its group process.
        case Fault.KILL:
            node.start()
        case Fault.PAUSE:
            node.resume()
        case Fault.CUT:
            assert cluster.links is not None, "the cluster has no relays"
            cluster.links.heal()
        case Fault.FILL:
            assert node.disk is not None, "the node has no disk of its own"
            node.disk.free()


class Nemesis:
    """This context manager injects one fault after another. When its block ends, all nodes are up and healthy.

    A round injects and heals one fault, and is reported to `report`. The event `over` is set after `rounds` rounds,
    unless that is None. Another thread may set it to stop earlier.
    """

    def __init__(
        self,
        cluster: Cluster,
        groups: Groups,
        faults: Sequence[Fault],
        seed: int,
        rounds: int | None = None,
        report: Report = lambda _: None,
    ) -> None:
        self.over = threading.Event()
        self._cluster = cluster
        self._groups = groups
        self._faults = faults
        self._random = random.Random(seed)
        self._rounds = rounds
        self._report = report
        self._healed: Counter[Fault] = Counter()
        self._error: BaseException | None = None
        self._thread = threading.Thread(target=self._work, name="trouble")

    def __enter__(self) -> Nemesis:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.over.set()
        self._thread.join()
        if self._error is not None:
            raise self._error

    def __str__(self) -> str:
        return ", ".join([f"{self.count} rounds", *(f"{n} × {fault}" for fault, n in self._healed.items())])

    @property
    def count(self) -> int:
        """Return the number of faults that have been injected and healed."""
        return self._healed.total()

    def _work(self) -> None:
        try:
            while self._faults and not self.over.wait(self._random.uniform(0, _MAX_INTERVAL_S)):
                self._round(self._random.choice(self._faults))
                if self.count == self._rounds:
                    self.over.set()
        except BaseException as error:
            self._error = error
            self.over.set()

    def _round(self, fault: Fault) -> None:
        began_s = time.monotonic()
        node, process, description = self._choose_target(fault)
        inject_fault(self._cluster, node, fault, process)
        try:
            self.over.wait(self._random.uniform(0, _MAX_FAULT_S))
        finally:
            heal_fault(self._cluster, node, fault, process)
        self._cluster.wait_until_healthy()
        self._groups.primaries()
        self._healed[fault] += 1
        self._report(f"{self.count:4}  {time.monotonic() - began_s:4.1f} s  {fault} {description}")

    def _choose_target(self, fault: Fault) -> tuple[Node, int | None, str]:
        """Choose a fault's target. Return the node, a group process's PID or None for all, and a description."""
        if self._random.random() > _PRIMARY_SHARE:
            node = self._random.choice(list(self._cluster.nodes.values()))
            return node, None, node.name
        group = self._random.choice([None, *self._groups.nodes])
        if group is None:
            node = self._cluster.primary()
            return node, None, f"{node.name}, the primary"
        node = self._groups.primaries()[group]
        if fault in PROCESS_FAULTS and self._random.random() < _PROCESS_ONLY_SHARE:
            return (
                node,
                self._groups.process(group, node),
                f"the primary of {group} alone, beside {node.name}",
            )
        return node, None, f"{node.name}, with the primary of {group}"
