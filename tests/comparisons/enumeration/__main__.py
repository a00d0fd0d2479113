"""This command compares PostgreSQL's signatures with duckraft's. It exits with 1 if a difference is not listed."""

from __future__ import annotations

import argparse
import re
import sys
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from functools import partial

import psycopg

from .comparison import Report, reference_server, servers
from .signatures import KINDS, Signature, signatures

_OUTCOMES = ("equal", "refused", "missing", "listed", "different")
_CASES = ("equal", "refused", "accepted", "listed", "different")


def _compare(address: str, every: int, chosen: list[Signature]) -> dict[Signature, Report]:
    with servers(address) as both:
        return {signature: both.compare(signature, every) for signature in chosen}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.comparisons.enumeration", description=__doc__)
    parser.add_argument("--only", default="", help="a regular expression for 'kind: signature'")
    parser.add_argument(
        "--every", type=int, default=1, help="run each n-th query that has constant arguments"
    )
    parser.add_argument(
        "--show", default="different", help="the outcomes whose cases are printed, with commas"
    )
    parser.add_argument("--cases", type=int, default=3, help="how many cases to print for each signature")
    parser.add_argument("--workers", type=int, default=2)
    options = parser.parse_args()
    with reference_server() as address, ProcessPoolExecutor(options.workers) as pool:
        with psycopg.connect(address) as reference:
            chosen = [one for one in signatures(reference) if re.search(options.only, f"{one.kind}: {one}")]
        parts = [chosen[at :: options.workers] for at in range(options.workers)]
        found = [*pool.map(partial(_compare, address, options.every), parts)]
    reports = {one: part[one] for one in chosen for part in found if one in part}
    for signature, report in reports.items():
        for outcome in options.show.split(","):
            lines = report.details[outcome]
            for line in lines[:: max(len(lines) // options.cases, 1)][: options.cases]:
                print(f"{outcome} ({len(lines)}): {signature}: {line}")
    counts = Counter((signature.kind, report.outcome) for signature, report in reports.items())
    print(f"{'signatures':10}", *(f"{outcome:>10}" for outcome in ("all", *_OUTCOMES)))
    for kind in (*KINDS, "all"):
        row = [sum(counts[one, outcome] for one in KINDS if kind in (one, "all")) for outcome in _OUTCOMES]
        print(f"{kind:10}", *(f"{count:10,}" for count in (sum(row), *row)))
    cases = sum((report.counts for report in reports.values()), Counter())
    print("cases:", ", ".join(f"{cases[outcome]:,} {outcome}" for outcome in _CASES))
    return int(bool(cases["different"]))


if __name__ == "__main__":
    sys.exit(main())
