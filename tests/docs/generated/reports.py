"""A `Report` is a benchmark's `--json` output in docs/benchmarks/, from which the manual's figures are generated."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

REPORTS = Path(__file__).parents[3] / "docs" / "benchmarks"
NAMES = {"server": "duckraft", "groups": "duckraft, two groups"}
"""The manual has these names for duckraft's contestants. Peers keep their own."""


def rounded(value: float) -> str:
    """Return a number with three significant digits, which is more than any two runs agree on."""
    value = float(f"{value:.3g}")
    return f"{value:,.0f}" if value >= 100 else f"{value:.{1 if value >= 10 else 2}f}"


@dataclass(frozen=True)
class Figure:
    """A `Figure` is the median of one contestant's samples, and their range."""

    median: float
    lowest: float
    highest: float
    unit: str

    def with_unit(self) -> str:
        return f"{rounded(self.median)} {self.unit}"

    def with_range(self) -> str:
        return f"{rounded(self.median)} ({rounded(self.lowest)} to {rounded(self.highest)})"


class Report:
    """A report is accepted only if its run had no faults."""

    def __init__(self, name: str) -> None:
        self._document = json.loads((REPORTS / f"{name}.json").read_text())
        assert self._document["faults"] == []
        self._figures = {
            (entry["figure"], entry["contestant"]): Figure(
                entry["median"], entry["min"], entry["max"], entry["unit"]
            )
            for entry in self._document["results"]
        }

    def figure(self, name: str, contestant: str) -> Figure:
        """Return a contestant's figure. Raises KeyError if the run lacks it."""
        return self._figures[name, contestant]

    def setup(self) -> list[str]:
        """Return the lines of a list with the machine, the versions and each contestant's settings."""
        machine, runs = self._document["hardware"], self._document["parameters"]["runs"]
        versions = ", ".join(f"{name} {version}" for name, version in self._document["versions"].items())
        return [
            f"- Machine: {machine['cores']} cores ({machine['cpu']}) and {machine['memory_gb']} GB, shared with the"
            f" clients. Each contestant ran {runs} times.",
            f"- Versions: {versions}.",
            *(
                f"- {NAMES.get(contestant, contestant)}: {', '.join(f'`{one}`' for one in settings)}."
                for contestant, settings in self._document["settings"].items()
            ),
        ]
