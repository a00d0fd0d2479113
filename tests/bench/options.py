"""Several benchmarks share these command-line options."""

from __future__ import annotations

import os
from pathlib import Path

import click

scale = click.option("--scale", default=1.0, show_default=True, help="Scale factor: gigabytes, about.")
shards = click.option("--shards", default=4, show_default=True, help="Shards of each table.")
threads = click.option(
    "--threads", default=os.cpu_count() or 1, show_default=True, help="Threads of each database."
)
runs = click.option(
    "--runs", default=5, show_default=True, type=click.IntRange(min=1), help="Runs of each side."
)
data = click.option(
    "--data",
    "folder",
    type=click.Path(path_type=Path),
    help="Folder of the Parquet files; made if it is missing.",
)


class QueryNumbers(click.ParamType[tuple[int, ...]]):
    """This parameter type parses a comma-separated list of query numbers."""

    name = "n,n,…"

    def __init__(self, known: range) -> None:
        self._known = known

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> tuple[int, ...]:
        """Return the query numbers as a tuple. An unknown number raises click's usage error."""
        if isinstance(value, tuple):
            return value
        words = str(value).split(",")
        known = {str(number) for number in self._known}
        for word in words:
            if word.strip() not in known:
                self.fail(f"{word!r} is not a number from {self._known[0]} to {self._known[-1]}", param, ctx)
        return tuple(int(word) for word in words)
