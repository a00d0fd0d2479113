"""This module starts and kills `workload.py` processes, and checks the sums that they find against their commits."""

from __future__ import annotations

import itertools
import json
import random
import subprocess
import sys
from collections import Counter
from pathlib import Path


class Ledger:
    """A `Ledger` tracks the expected sum across all workload processes. `faults` lists the violations found."""

    def __init__(self):
        self.counts = Counter()
        self.faults = []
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
                if found - self._total not in map(sum, itertools.product(*self._in_doubt.values())):
                    self.faults.append(f"the sum is off by {found - self._total}; in doubt: {self._in_doubt}")
                self._total, self._in_doubt = found, {}
                self.counts["audits"] += 1
            case ["count", counts]:
                self.counts.update(counts)
            case ["fault", text]:
                self.faults.append(text)


def run(folder, seed, statements, life_statements, burst, progress=lambda _: None):
    """Restart and kill the workload until it has run `statements` statements or has a fault. Return the ledger."""
    ledger, rng = Ledger(), random.Random(seed)
    for round_number in itertools.count():
        done = ledger.counts["statements"]
        _run_round(
            [folder, f"{seed}.{round_number}", burst],
            ledger,
            min(done + rng.randint(1, 2 * life_statements), statements),
        )
        if ledger.faults or done >= statements:  # The last process is started only for its audit.
            break
        ledger.counts["SIGKILLs"] += 1
        progress(ledger)
    return ledger


def _run_round(arguments, ledger, statements):
    """Run one workload process, and kill it after a fault or once the ledger has counted `statements` statements."""
    audits = ledger.counts["audits"]
    command = [sys.executable, "-m", "tests.keys.workload", *map(str, arguments)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, cwd=Path(__file__).parents[2]) as process:
        try:
            for line in process.stdout:  # After the kill, the pipe still holds acknowledged commits.
                ledger.note(json.loads(line))
                if ledger.faults or ledger.counts["statements"] >= statements:
                    process.kill()
        finally:
            process.kill()
    if not ledger.faults and (ledger.counts["audits"] == audits or ledger.counts["statements"] < statements):
        ledger.faults.append(f"the process has crashed or hung (status {process.returncode})")
