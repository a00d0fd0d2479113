"""This command counts results that equal PostgreSQL's, are refused, or differ. It exits with 1 if any differs."""

from __future__ import annotations

import argparse
import re
import sys

from .comparison import Report, compare, expressions, servers
from .samples import FAMILIES

_OUTCOMES = ("equal", "refused", "accepted", "different")


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.comparisons.operators", description=__doc__)
    parser.add_argument("--only", default="", help="a regular expression for 'family: left template right'")
    parser.add_argument("--every", type=int, default=1, help="use each n-th sample as an untyped operand")
    parser.add_argument("--all", action="store_true", help="also list what is refused or accepted")
    options = parser.parse_args()
    report = Report()
    with servers() as connections:
        for one in expressions(connections[0]):
            if re.search(options.only, f"{one.family}: {one.left} {one.template} {one.right}"):
                compare(connections, one, report, options.every)
    for outcome in _OUTCOMES[1:] if options.all else ["different"]:
        print(*(f"{outcome}: {line}" for line in report.details[outcome]), sep="\n")
    print(f"{'':8}", *(f"{outcome:>10}" for outcome in _OUTCOMES))
    for family in FAMILIES:
        print(f"{family:8}", *(f"{report.counts[family, outcome]:10,}" for outcome in _OUTCOMES))
    return int(bool(report.details["different"]))


sys.exit(main())
