"""Each row of the benchmark report has a metric, a benchmark that measures it, and a goal.

A row imports only its own benchmark, so that it can run on an older duckraft that lacks what other rows need.

`python -m tests.bench.report.rows NAME FILE` measures one row with the duckraft that Python finds. The benchmark prints
its usual output, and the result is written to the file as JSON.
"""

from __future__ import annotations

import json
import math
import os
import sys
from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.bench.tpch.run import Comparison

_THREADS = os.cpu_count() or 1
_SHARDS = 4


@dataclass(frozen=True, slots=True)
class Measurement:
    """This is a benchmark result. A lower `value` is better. If it is a mean, `worst` is its highest component."""

    value: float
    text: str
    worst: float = 0.0


@dataclass(frozen=True, slots=True)
class Row:
    """A `Row` is one benchmark in the report.

    `command` holds the equivalent arguments of `python -m tests.bench`. `goal` and `worst` are upper limits for its
    result, in `unit`. A row without a goal only has to avoid regressions.
    """

    what: str
    command: str
    measure: Callable[[], Measurement]
    goal: float | None = None
    worst: float = math.inf
    unit: str = "×"

    @property
    def goal_text(self) -> str:
        """Return the goal as the text of a table cell, or "" if there is none."""
        if self.goal is None:
            return ""
        return f"≤ {self.goal} {self.unit}" + (f", none over {self.worst}" if self.worst < math.inf else "")


def _from_comparison(comparison: Comparison) -> Measurement:
    if not comparison.agreed:
        raise RuntimeError("an answer differs from DuckDB's")
    ratios, (baseline, measured) = comparison.ratios, comparison.totals_s
    worst = max(ratios, key=ratios.__getitem__)
    text = f"{comparison.mean:.2f} × (in sum {measured / baseline:.2f}; worst {worst}, {ratios[worst]:.2f})"
    return Measurement(comparison.mean, text, ratios[worst])


def _from_ratio(baseline: float, measured: float, unit: str, digits: int) -> Measurement:
    return Measurement(
        measured / baseline,
        f"{measured / baseline:.2f} × ({measured:.{digits}f} against {baseline:.{digits}f} {unit})",
    )


def _snowflake() -> Measurement:
    from tests.bench.snowflake import run

    return _from_comparison(run.run(run.SCALE, _SHARDS, _THREADS, 3, ()))


def _cluster() -> Measurement:
    from tests.bench.tpch import clustered, data

    return _from_comparison(
        clustered.run(1, 3, _THREADS, 5, data.QUERY_NUMBERS, True, data.default_folder(1))
    )


def _load() -> Measurement:
    from tests.bench import load
    from tests.bench.tpch import data

    return _from_ratio(*load.run(1, _SHARDS, _THREADS, 3, data.default_folder(1)), "s", 1)


def _start() -> Measurement:
    from tests.bench import start

    baseline, measured = start.run(11)
    return Measurement(measured, f"{measured:.3f} s (`duckdb` {baseline:.3f} s)")


def _memory() -> Measurement:
    from tests.bench import memory

    baseline, measured = memory.run(3_000_000, 64, _THREADS, ["sort"])["sort"]
    return _from_ratio(baseline.limit_mb, measured.limit_mb, "MB", 0)


def _printing() -> Measurement:
    from tests.bench import output

    baseline, measured = output.run(7, ["table"])["table"]
    return _from_ratio(baseline * 1e3, measured * 1e3, "ms", 0)


def _tpch() -> Measurement:
    from tests.bench.tpch import data, run

    return _from_comparison(
        run.run(1, _SHARDS, _THREADS, 5, data.QUERY_NUMBERS, True, data.default_folder(1))
    )


def _point() -> Measurement:
    from tests.bench import point

    baseline, measured = point.run(_SHARDS, 100_000, 5000)
    return _from_ratio(baseline * 1e6, measured * 1e6, "µs", 0)


def _route() -> Measurement:
    from tests.bench import route

    took_us = route.run(_SHARDS, 1000) * 1e6
    return Measurement(took_us, f"{took_us:.1f} µs")


def _inserts() -> Measurement:
    from tests.bench import write

    baseline, measured = write.run(8, 1, 1000, 5)[1]
    return _from_ratio(1e6 / baseline, 1e6 / measured, "µs", 0)


ROWS = {
    "snowflake": Row("analytical queries on a snowflake schema", "snowflake --runs 3", _snowflake, 1.05),
    "cluster": Row("TPC-H, scale 1, on three nodes", "tpch --cluster 3", _cluster, 1.0, worst=1.3),
    "load": Row("`COPY` of TPC-H's largest table from Parquet", "load --runs 3", _load, 1.2),
    "start": Row("`duckraft -c 'select 1'`", "start", _start, 0.18, unit="s"),
    "memory": Row(
        "least `memory_limit` to sort 3 million rows of 64 shards", "memory sort --shards 64", _memory, 1.5
    ),
    "printing": Row("printing a table in the shell: CPU time", "output table --runs 7", _printing, 1.5),
    "tpch": Row("TPC-H, scale 1, embedded", "tpch", _tpch),
    "point": Row("point read, embedded", "point", _point),
    "route": Row("planning a point read with a new literal", "route --iterations 1000", _route),
    "inserts": Row("single-row insert, on disk, 8 shards", "write --sessions 1 --rows 1000", _inserts),
}


if __name__ == "__main__":
    Path(sys.argv[2]).write_text(json.dumps(asdict(ROWS[sys.argv[1]].measure())), encoding="utf-8")
