"""Each archive benchmark runs in its own temporary directory."""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path

from . import cost, large, loss

PARTS = ("inserts", "transfers", "loads", "large", "loss")


def run(parts: Sequence[str], runs: int, seconds: float, megabytes: int, rounds: int) -> bool:
    """Run the named archive benchmarks, and return whether all goals were met."""
    works: dict[str, Callable[[Path], bool]] = {
        "inserts": lambda folder: cost.inserts(folder, runs, seconds),
        "transfers": lambda folder: cost.transfers(folder, runs, seconds),
        "loads": lambda folder: cost.loads(folder, runs, seconds),
        "large": lambda folder: large.run(folder, megabytes),
        "loss": lambda folder: loss.run(folder, rounds),
    }
    is_fine = True
    for part in parts:
        with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as folder:
            is_fine &= works[part](Path(folder))
    return is_fine
