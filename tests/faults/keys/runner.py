"""The runner starts and kills `workload.py` processes and their servers.

It checks the sums that the workloads find against the commits that they have reported.
"""

from __future__ import annotations

import itertools
import json
import math
import random
import subprocess
import sys
import threading
import time
from collections import Counter
from contextlib import nullcontext
from pathlib import Path

from tests.support import zygote

from .servers import NODES, running

LAYOUTS = ("embedded", *NODES)


def _sums(choices):
    return set(map(sum, itertools.product(*choices)))


def _is_sum_of(amount, choices):
    """Return whether one amount from each list adds up to `amount`. The lists are too long to try every combination."""
    return not _sums(choices[::2]).isdisjoint(amount - one for one in _sums(choices[1::2]))


class Ledger:
    """A `Ledger` tracks the expected sum across all workload processes. `faults` lists the violations found."""

    workload = "tests.faults.keys.workload"
    """This module is the program whose events the ledger understands."""

    def __init__(self):
        self.counts = Counter()
        self.faults = []
        self.expects_outages = False
        self._total = 0
        self._in_doubt = {}

    def note(self, event):
        """Account for one event of the workload.

        Record a fault if no outcome of the in-doubt commits explains a sum.
        """
        match event:
            case ["doubt", session, amounts]:
                self._in_doubt[session] = amounts
            case ["done", session, added, counts]:
                self._in_doubt.pop(session, None)
                self._total += added
                self.counts.update(counts)
            case ["sum", found]:
                if not _is_sum_of(found - self._total, list(self._in_doubt.values())):
                    self.faults.append(f"the sum is off by {found - self._total}; in doubt: {self._in_doubt}")
                self._total, self._in_doubt = found, {}
                self.counts["audits"] += 1
            case ["count", counts]:
                self.counts.update(counts)
            case ["outage", _] if self.expects_outages:
                self.counts["lost sessions"] += 1
            case ["fault" | "outage", text]:
                self.faults.append(text)


def run(
    folder,
    seed,
    statements,
    life_statements,
    burst,
    progress=lambda _: None,
    layout="embedded",
    seconds=math.inf,
    ledger_class=Ledger,
):
    """Restart and kill the workload until it has run `statements` statements or has a fault. Return the ledger.

    It also ends with the first kill after `seconds`.
    """
    ends_at_s = time.monotonic() + seconds
    ledger, rng = ledger_class(), random.Random(seed)
    with nullcontext() if layout == "embedded" else running(folder, layout) as servers:
        for round_number in itertools.count():
            done = ledger.counts["statements"]
            if time.monotonic() > ends_at_s:
                statements = done
            is_last = done >= statements  # The last process is started only for its audit.
            _run_round(
                [folder, f"{seed}.{round_number}", burst, json.dumps(servers and servers.describe())],
                ledger,
                min(done + rng.randint(1, 2 * life_statements), statements),
                (lambda: servers.kill(rng)) if servers and not is_last else lambda: 0.0,
            )
            if servers:
                ledger.faults += servers.bugs()
            if ledger.faults or is_last:
                break
            ledger.counts["SIGKILLs"] += 1
            progress(ledger)
            if servers:
                servers.restart()
    return ledger


def _run_round(arguments, ledger, statements, kill_nodes):
    """Run one workload process, and kill it after a fault or once the ledger has counted `statements` statements.

    In the second case `kill_nodes` is called first, and returns for how many seconds the workload may go on.
    """
    audits, timer = ledger.counts["audits"], None
    ledger.expects_outages = False
    command = [sys.executable, "-m", ledger.workload, *map(str, arguments)]
    with zygote.Popen(command, stdout=subprocess.PIPE, cwd=Path(__file__).parents[3]) as process:
        try:
            for line in process.stdout:  # After the kill, the pipe still holds acknowledged commits.
                ledger.note(json.loads(line))
                if ledger.faults:
                    process.kill()
                elif (
                    timer is None
                    and ledger.counts["audits"] > audits
                    and ledger.counts["statements"] >= statements
                ):
                    ledger.expects_outages = True
                    timer = threading.Timer(kill_nodes(), process.kill)
                    timer.start()
        finally:
            if timer:
                timer.cancel()
            process.kill()
    if not ledger.faults and (ledger.counts["audits"] == audits or ledger.counts["statements"] < statements):
        ledger.faults.append(f"the process has crashed or hung (status {process.returncode})")
