"""The runner of `faults.keys` starts and kills the workload, and a ledger keeps its stamps across the kills."""

from __future__ import annotations

import math

from tests.faults.keys import runner


class Ledger(runner.Ledger):
    """A `Ledger` checks that each new workload process finds the stamps that earlier ones have acknowledged."""

    workload = "tests.faults.sums.workload"

    def __init__(self):
        super().__init__()
        self._stamps = {}

    def note(self, event):
        match event:
            case ["acknowledged", writer, tenants, stamp, form]:
                self._stamps |= {(tenant, writer): stamp for tenant in tenants}
                self.counts.update(["statements", form])
            case ["stamps", listed]:
                found = {(tenant, writer): stamp for tenant, writer, stamp in listed}
                if lost := {key: stamp for key, stamp in self._stamps.items() if found[key] < stamp}:
                    self.faults.append(f"stale read after a SIGKILL: (tenant, writer) lack the stamps {lost}")
                self._stamps = found
                self.counts["audits"] += 1
            case _:
                super().note(event)


def run(
    folder, seed, kill_every, readers, layout, *, commits=math.inf, seconds=math.inf, progress=lambda _: None
):
    """Restart and kill the workload until it has made `commits` commits, or for `seconds`. Return the ledger."""
    return runner.run(folder, seed, commits, kill_every, readers, progress, layout, seconds, Ledger)
