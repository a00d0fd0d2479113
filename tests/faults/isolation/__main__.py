"""`python -m tests.faults.isolation` searches for isolation anomalies and for damage after crashes.

It prints each finding with the transactions involved, and exits with 1 if there is any.
"""

from __future__ import annotations

import tempfile
import time
from pathlib import Path

import click

from duckraft.engine.database import Database

from . import bank
from . import keys as linked
from .checker import Report, check
from .clients import Distributed, Plain, Sharded, Store
from .history import Level
from .runner import Run, Settings, atomic_reads, run

_SHOWN = 3
"""This many anomalies of each kind are printed."""


@click.group()
def main() -> None:
    """Run random transactions and check what they saw."""


@main.command("list-append")
@click.option(
    "--level",
    "names",
    multiple=True,
    type=click.Choice([str(level) for level in Level]),
    help="May be given more than once; all if not given.",
)
@click.option("--transactions", default=10_000, show_default=True, type=click.IntRange(min=1))
@click.option("--sessions", default=8, show_default=True, type=click.IntRange(min=1))
@click.option("--shards", default=4, show_default=True, type=click.IntRange(min=1))
@click.option("--groups", type=click.IntRange(min=1), help="Tables over so many groups of nodes instead.")
@click.option("--keys", default=12, show_default=True, type=click.IntRange(min=4), help="In use at a time.")
@click.option("--seed", default=0, show_default=True)
@click.option("--memory", is_flag=True, help="A database in memory instead of one on disk.")
@click.option("--plain", is_flag=True, help="One plain DuckDB instead, to see what the checker says of it.")
def list_append(
    names: tuple[str, ...],
    transactions: int,
    sessions: int,
    shards: int,
    groups: int | None,
    keys: int,
    seed: int,
    memory: bool,
    plain: bool,
) -> None:
    """Append to lists and read them from many sessions; search the history for cycles."""
    levels = [level for level in Level if str(level) in names or not names]
    good = True
    for level in levels:
        with tempfile.TemporaryDirectory(prefix="duckraft-isolation-") as folder:
            place = None if memory else Path(folder) / "database"
            store = _store(place, shards, groups, plain=plain)
            try:
                found = run(store, Settings(level, transactions, sessions, keys, seed))
            finally:
                store.close()
        good &= _check_run(level, found)
    raise SystemExit(0 if good else 1)


@main.command("bank")
@click.option("--seconds", default=600.0, show_default=True, help="After which no new life begins.")
@click.option("--kills", default=500, show_default=True, help="0: one life that lasts all the seconds.")
@click.option("--accounts", default=64, show_default=True, type=click.IntRange(min=2))
@click.option("--writers", default=4, show_default=True, type=click.IntRange(min=1))
@click.option("--seed", default=0, show_default=True)
@click.option("--plain", is_flag=True, help="One plain DuckDB file instead.")
def bank_command(seconds: float, kills: int, accounts: int, writers: int, seed: int, plain: bool) -> None:
    """Move money between accounts on all shards, with SIGKILL at any moment; audit after each."""
    begun = time.monotonic()
    books = bank.run(bank.Settings(seconds, kills, accounts, writers, seed, plain), click.echo)
    click.echo(f"{books}, {time.monotonic() - begun:.0f} s")
    for line in books.wrong[:20]:
        click.echo(f"  {line}")
    raise SystemExit(1 if books.wrong else 0)


@main.command("keys")
@click.option("--seconds", default=20.0, show_default=True, help="At each level.")
@click.option("--sessions", default=6, show_default=True, type=click.IntRange(min=1))
@click.option(
    "--changes", default=3, show_default=True, type=click.IntRange(min=1), help="Most in a transaction."
)
@click.option("--seed", default=0, show_default=True)
def keys_command(seconds: float, sessions: int, changes: int, seed: int) -> None:
    """Write concurrently to tables with unique and foreign keys; look for duplicates and orphans."""
    for level in (Level.READ_COMMITTED, Level.REPEATABLE_READ, Level.SERIALIZABLE):
        with (
            tempfile.TemporaryDirectory(prefix="duckraft-isolation-") as folder,
            Database.open(Path(folder) / "database") as database,
        ):
            outcomes, wrong = linked.run(database.session, level, seconds, sessions, seed, changes)
        click.echo(f"{level}: {', '.join(f'{count} × {what}' for what, count in sorted(outcomes.items()))}")
        for line in wrong[:_SHOWN]:
            click.echo(f"  {line}")
        if wrong:
            raise SystemExit(1)


def _store(place: Path | None, shards: int, groups: int | None, *, plain: bool) -> Store:
    if groups is not None:
        return Distributed(place, groups)
    return Plain() if plain else Sharded(place, shards)


def _check_run(level: Level, found: Run) -> bool:
    """Check a run's history, print the results, and return whether it satisfies the isolation level."""
    retried = ", ".join(f"{count} × {state}" for state, count in sorted(found.retried.items())) or "none"
    click.echo(
        f"{level}: {len(found.history)} attempts in {found.seconds:.1f} s"
        f" ({len(found.history) / found.seconds:.0f} a second), retried: {retried}"
    )
    begun = time.monotonic()
    report = check(found.history, real_time=True)
    single = check(atomic_reads(found.history), real_time=True)
    click.echo(f"  {report}\n  single statements: {single}\n  checked in {time.monotonic() - begun:.1f} s")
    # Read uncommitted is served as read committed.
    return _print_violations(report, max(level, Level.READ_COMMITTED)) & _print_violations(
        single, Level.SERIALIZABLE
    )


def _print_violations(report: Report, level: Level) -> bool:
    """Print the first anomalies of each kind that the isolation level forbids. Return True if there are none."""
    counts: dict[str, int] = {}
    for anomaly in report.forbidden_by(level):
        counts[anomaly.kind.label] = counts.get(anomaly.kind.label, 0) + 1
        if counts[anomaly.kind.label] <= _SHOWN:
            click.echo(f"\n{anomaly}")
    return not counts


if __name__ == "__main__":
    main(prog_name="python -m tests.faults.isolation")
