"""Starts and kills the processes of `workload.py`, and compares their sums with what they have committed."""

from __future__ import annotations

import itertools
import json
import random
import subprocess
import sys
from collections import Counter
from pathlib import Path


class Ledger:
    """The events of all lives. faults: what was wrong."""

    def __init__(self):
        self.counts = Counter()
        self.faults = []
        self._total = 0
        self._doubts = {}

    def note(self, event):
        match event:
            case ["doubt", session, amounts]:
                self._doubts[session] = amounts
            case ["done", session, added, counts]:
                self._doubts.pop(session, None)
                self._total += added
                self.counts.update(counts)
            case ["sum", found]:
                if found - self._total not in map(sum, itertools.product(*self._doubts.values())):
                    self.faults.append(f"the sum is off by {found - self._total}; in doubt: {self._doubts}")
                self._total, self._doubts = found, {}
                self.counts["audits"] += 1
            case ["count", counts]:
                self.counts.update(counts)
            case ["fault", text]:
                self.faults.append(text)


def run(folder, seed, statements, life_statements, burst, progress=lambda _: None):
    """Returns the ledger after so many statements, or after the first fault."""
    ledger, rng = Ledger(), random.Random(seed)
    for life in itertools.count():
        done = ledger.counts["statements"]
        _live(
            [folder, f"{seed}.{life}", burst],
            ledger,
            min(done + rng.randint(1, 2 * life_statements), statements),
        )
        if ledger.faults or done >= statements:  # The last life is only for its audit.
            break
        ledger.counts["SIGKILLs"] += 1
        progress(ledger)
    return ledger


def _live(arguments, ledger, statements):
    audits = ledger.counts["audits"]
    command = [sys.executable, "-m", "tests.keys.workload", *map(str, arguments)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, cwd=Path(__file__).parents[2]) as process:
        try:
            for line in process.stdout:  # After the kill, it still has what was acknowledged.
                ledger.note(json.loads(line))
                if ledger.faults or ledger.counts["statements"] >= statements:
                    process.kill()
        finally:
            process.kill()
    if not ledger.faults and (ledger.counts["audits"] == audits or ledger.counts["statements"] < statements):
        ledger.faults.append(f"the process has crashed or hung (status {process.returncode})")
