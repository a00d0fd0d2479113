"""This command looks for wrong results with generated statements, or runs the curated corpus.

Each seed generates a schema, its data and a few hundred statements. A mismatch is printed with its seed and the shrunk
statement; `--seed S --seconds 0` runs a single seed. The exit code is 1 if there was a mismatch.

With `--scripts`, each seed instead generates a script that tests constraints, transactional DDL or triggers.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, ProcessPoolExecutor, wait
from contextlib import closing
from functools import partial
from multiprocessing import get_context

import click

from .corpus import load_plain, load_sharded, statements, themes
from .harness import connect_plain, run_plain
from .layouts import LAYOUTS, SHARD_COUNTS
from .multi_statement import comparison
from .search import STATEMENTS_PER_SCHEMA, Tally, hunt


@click.command()
@click.option(
    "--seconds", default=60.0, show_default=True, help="How long to hunt; a seed that was begun is finished."
)
@click.option("--seed", default=0, show_default=True, help="The first seed; the next ones follow.")
@click.option(
    "--statements", "count", default=STATEMENTS_PER_SCHEMA, show_default=True, help="How many for each seed."
)
@click.option(
    "--workers", default=1, show_default=True, help="Processes that hunt, each with seeds of its own."
)
@click.option(
    "--corpus", is_flag=True, help="Run the curated queries on every layout and shard count instead."
)
@click.option(
    "--in-transaction",
    is_flag=True,
    help="Run all statements of a seed in a transaction that has changed rows.",
)
@click.option(
    "--scripts",
    type=click.Choice(["all", *comparison.THEMES]),
    help="Hunt with scripts of this theme, and compare all rows and definitions after each step.",
)
def main(
    seconds: float,
    seed: int,
    count: int,
    workers: int,
    corpus: bool,
    in_transaction: bool,
    scripts: str | None,
) -> None:
    """Compare duckraft with one plain DuckDB."""
    if corpus:
        compared, wrong = run_corpus()
        click.echo(f"{compared} answers compared, {wrong} mismatches")
        raise SystemExit(1 if wrong else 0)
    run = partial(hunt, statements=count, in_transaction=in_transaction)
    if scripts is not None:
        run = partial(comparison.hunt, themes=tuple(comparison.THEMES) if scripts == "all" else (scripts,))
    tally = run_seeds(seconds, seed, workers, run)
    click.echo(str(tally))
    raise SystemExit(1 if tally.wrong or tally.undefined else 0)


def run_seeds(
    seconds: float, seed: int, workers: int, run: Callable[[int], tuple[Tally, list[str]]]
) -> Tally:
    """Test consecutive seeds until time is up, printing mismatches as they occur, and return the total counts."""
    begun = time.monotonic()
    total, seeds = Tally(), 0
    try:
        for tally, texts in _rounds(seed, workers, begun + seconds, run):
            total, seeds = total + tally, seeds + 1
            for text in texts:
                click.echo(f"{text}\n")
    except KeyboardInterrupt:
        click.echo("interrupted")
    took_s = time.monotonic() - begun
    click.echo(
        f"{seeds} seeds from {seed} on, {took_s:.0f} s, {total.statements / took_s:.0f} statements a second"
    )
    return total


def _rounds(
    seed: int, workers: int, end: float, run: Callable[[int], tuple[Tally, list[str]]]
) -> Iterator[tuple[Tally, list[str]]]:
    """Run consecutive seeds in `workers` processes until the deadline, and yield each one's counts and mismatches."""
    if workers == 1:
        for current in itertools.count(seed):
            yield run(current)
            if time.monotonic() >= end:
                return
    # Forking is unsafe, because DuckDB has threads.
    with ProcessPoolExecutor(workers, mp_context=get_context("spawn")) as pool:
        seeds = itertools.count(seed)
        running = {pool.submit(run, next(seeds)) for _ in range(workers)}
        while running:
            done, running = wait(running, return_when=FIRST_COMPLETED)
            for future in done:
                yield future.result()
                if time.monotonic() < end:
                    running.add(pool.submit(run, next(seeds)))


def run_corpus() -> tuple[int, int]:
    """Run all curated queries on all layouts, and return the numbers of comparisons and of mismatches."""
    compared = wrong = 0
    with closing(connect_plain()) as plain:
        load_plain(plain)
        asked = [(each, run_plain(plain, each)) for theme in themes() for each in statements(theme)]
    for layout, shards in itertools.product(LAYOUTS, SHARD_COUNTS):
        with closing(load_sharded(layout, shards)) as sharded:
            for statement, expected in asked:
                compared += 1
                for mismatch in sharded.mismatches(statement, expected):
                    wrong += 1
                    click.echo(f"{mismatch}\n")
        click.echo(f"{layout}, {shards} shards: done")
    return compared, wrong


if __name__ == "__main__":  # Spawned workers import this module too.
    main()
