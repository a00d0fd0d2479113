"""This command counts the values that equal PostgreSQL's, are refused, or differ. It exits with 1 if any differs."""

from __future__ import annotations

import argparse
import re
import sys

from .comparison import SESSIONS, WAYS, Report, compare, servers
from .spellings import spellings

_OUTCOMES = ("equal", "invalid", "refused", "different")


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.comparisons.values", description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="the same seed composes the same spellings")
    parser.add_argument("--composed", type=int, default=150, help="the number of random spellings")
    parser.add_argument("--only", default="", help="a regular expression for 'type: text'")
    parser.add_argument("--sessions", type=int, default=len(SESSIONS), help="the number of time zones")
    parser.add_argument("--dsn", default="", help="a running duckraft to use, such as a cluster")
    parser.add_argument("--all", action="store_true", help="also list what is refused")
    options = parser.parse_args()
    chosen = [
        spelling
        for spelling in spellings(options.seed, options.composed)
        if re.search(options.only, ": ".join(spelling))
    ]
    report, sessions = Report(), SESSIONS[: options.sessions]
    with servers(options.dsn) as connections:
        for session in sessions:
            compare(connections, chosen, session, report)
    for outcome in _OUTCOMES[2:] if options.all else ["different"]:
        for case, ways in report.details[outcome].items():
            print(f"{outcome}: {case} ({'every way' if len(ways) == len(WAYS) else '; '.join(ways)})")
    print(f"{len(chosen)} spellings, {len(WAYS)} ways, {len(sessions)} time zones")
    for names in (dict.fromkeys(spelling.kind for spelling in chosen), WAYS):
        print(f"{'':16}", *(f"{outcome:>10}" for outcome in _OUTCOMES))
        for name in names:
            print(f"{name:16}", *(f"{report.counts[name, outcome]:10,}" for outcome in _OUTCOMES))
    return int(bool(report.details["different"]))


sys.exit(main())
