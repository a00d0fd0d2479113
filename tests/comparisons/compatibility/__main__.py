"""`python -m tests.comparisons.compatibility` reports how many SQL files in the style of DuckDB's own tests pass."""

from __future__ import annotations

import sys
import tempfile
from pathlib import Path

import click

from .runner import FILES, MIN_PASS_RATE, BadFileError, first_difference


@click.command()
@click.argument("words", nargs=-1)
@click.option("--shards", default=3, show_default=True, help="Of each table.")
def main(words: tuple[str, ...], shards: int) -> None:
    """Run the files that have one of WORDS in their names, or all, on one DuckDB and on a sharded database."""
    chosen = [path for path in FILES if not words or any(word in path.stem for word in words)]
    if not chosen:
        raise click.UsageError("no file is called so")
    passed = 0
    for path in chosen:
        with tempfile.TemporaryDirectory() as folder:
            try:
                found = first_difference(path, Path(folder), shards)
            except BadFileError as error:
                found = f"a fault of the file: {error}"
        passed += found is None
        if found is not None:
            click.echo(found)
    click.echo(f"{passed} of {len(chosen)} files run whole: {passed / len(chosen):.1%}")
    sys.exit(passed < MIN_PASS_RATE * len(chosen))


if __name__ == "__main__":
    main()
