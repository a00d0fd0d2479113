"""The commands `tpcds` and `dashboard` run a workload embedded or on replication groups."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from . import comparison, options
from .dashboard import data as dashboard_data
from .dashboard.queries import QUERIES
from .deployment import Layout, compare_loads
from .tpcds import data as tpcds_data
from .workload import Workload

_AT_LEAST_ONE = click.IntRange(min=1)
_SHARED = (
    click.option("--nodes", type=_AT_LEAST_ONE, help="Run on so many nodes; embedded if not given."),
    click.option("--replicas", default=1, show_default=True, type=_AT_LEAST_ONE, help="Nodes of each group."),
    options.shards,
    options.threads,
    click.option("--memory-limit", default="4GB", show_default=True, help="Of each node."),
    options.runs,
    click.option(
        "--keep",
        type=click.Path(file_okay=False, path_type=Path),
        help="Keep the loaded databases in this directory, and reuse those that are there.",
    ),
)


def _shared_options(command: Callable[..., None]) -> Callable[..., None]:
    for option in reversed(_SHARED):
        command = option(command)
    return command


def _run(workload: Workload, runs: int, keep: Path | None, load_only: bool = False, **settings: Any) -> None:
    """Compare a workload's queries with DuckDB and exit with the verdict, or time only its load."""
    layout = Layout(**settings)
    if layout.nodes is not None and layout.nodes % layout.replicas:
        raise click.UsageError("--nodes must be a multiple of --replicas")
    if load_only:
        if layout.nodes is None:
            raise click.UsageError("--load-only needs --nodes")
        for _ in range(runs):
            compare_loads(workload, layout)
        return
    raise SystemExit(0 if comparison.run(workload, layout, runs, keep) else 1)


@click.command()
@options.scale
@click.option(
    "--queries",
    type=options.QueryNumbers(tpcds_data.QUERY_NUMBERS),
    default=tuple(tpcds_data.QUERY_NUMBERS),
    help="Such as 1,5,72; all if not given.",
)
@options.data
@click.option("--load-only", is_flag=True, help="Time the load on one server and on --nodes; run no queries.")
@_shared_options
def tpcds(scale: float, queries: tuple[int, ...], folder: Path | None, **shared: Any) -> None:
    """Measure time and traffic of TPC-DS queries 1–99; exit 1 if a query fails or its result differs."""
    _run(tpcds_data.workload(scale, queries, folder), **shared)


@click.command()
@click.argument("names", nargs=-1, type=click.Choice(list(QUERIES)), metavar="[QUERY]...")
@click.option(
    "--scale", default=1.0, show_default=True, type=click.FloatRange(min=0.001), help="1 is 3 million events."
)
@_shared_options
def dashboard(names: tuple[str, ...], scale: float, **shared: Any) -> None:
    """Measure time, traffic and coordinator memory of 30 dashboard queries on orders and events."""
    queries = {name: QUERIES[name] for name in names or QUERIES}
    _run(replace(dashboard_data.workload(scale), queries=queries), **shared)
