"""`Results` collects a benchmark's samples, and formats them as a table or as JSON.

The spread is the range of the samples. Ratios are ratios of medians: to the contestant that reported a figure first,
and to the same contestant at the earlier commit.
"""

from __future__ import annotations

import os
import platform
import re
import shutil
import statistics
import subprocess
from dataclasses import dataclass, field
from importlib.metadata import version
from pathlib import Path

from .contestants import ROOT, Contestant


@dataclass(frozen=True)
class Series:
    """One contestant's samples of one figure."""

    figure: str
    unit: str
    contestant: Contestant
    samples: list[float] = field(default_factory=list)

    @property
    def median(self) -> float:
        return statistics.median(self.samples)


class Results:
    """Figures and contestants keep the order in which they were first recorded."""

    def __init__(self) -> None:
        self._figures: dict[str, dict[Contestant, Series]] = {}

    def record(self, figure: str, contestant: Contestant, value: float, unit: str) -> None:
        by_contestant = self._figures.setdefault(figure, {})
        by_contestant.setdefault(contestant, Series(figure, unit, contestant)).samples.append(float(value))

    def as_json(self) -> list[dict]:
        """Return an entry for each figure and contestant."""
        return [
            {
                "figure": series.figure,
                "unit": series.unit,
                "contestant": str(series.contestant),
                "median": series.median,
                "min": min(series.samples),
                "max": max(series.samples),
                "ratios": self._ratios(series),
                "samples": series.samples,
            }
            for by_contestant in self._figures.values()
            for series in by_contestant.values()
        ]

    def as_table(self) -> str:
        """Return a line for each figure and contestant, in aligned columns."""
        rows, previous = [("figure", "contestant", "median", "spread", "ratio")], None
        for entry in self.as_json():
            spread = f"{_number(entry['min'])} to {_number(entry['max'])}"
            rows.append(
                (
                    "" if entry["figure"] == previous else entry["figure"],
                    entry["contestant"],
                    f"{_number(entry['median'])} {entry['unit']}",
                    spread if len(entry["samples"]) > 1 else "",
                    ", ".join(f"{_number(ratio)} × {other}" for other, ratio in entry["ratios"].items()),
                )
            )
            previous = entry["figure"]
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        return "\n".join("  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in rows)

    def _ratios(self, series: Series) -> dict[str, float]:
        own, all_series = series.contestant, self._figures[series.figure].values()
        # Without a peer, each version of duckraft is its own baseline.
        first = next(
            one for one in all_series if one.contestant.is_peer or one.contestant.commit == own.commit
        )
        earlier = [one for one in all_series if one.contestant.commit and one.contestant.label == own.label]
        return {
            str(other.contestant): series.median / other.median
            for other in (first, *earlier)
            if other is not series and other.median
        }


def _number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def hardware() -> dict:
    """Describe this machine."""
    cpuinfo = Path("/proc/cpuinfo")
    model = re.search(r"^model name\s*: (.+)", cpuinfo.read_text() if cpuinfo.exists() else "", re.MULTILINE)
    return {
        "cpu": model[1] if model else platform.machine(),
        "cores": os.cpu_count(),
        "memory_gb": round(os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30),
        "system": platform.platform(),
    }


def versions() -> dict[str, str]:
    """Return the versions of the software. That of duckraft is its commit, if the source is a git checkout."""
    commit = ""
    if shutil.which("git"):
        command = ["git", "describe", "--always", "--dirty"]
        commit = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()
    return {
        "duckraft": commit or version("duckraft"),
        "DuckDB": version("duckdb"),
        "Python": platform.python_version(),
    }
