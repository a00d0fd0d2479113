"""These functions choose the contestants, and start each as an empty `Database`."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field

import click

from duckraft.engine.node_api import available_cores, default_memory_limit
from tests.bench.harness.bench import Bench
from tests.bench.harness.contestants import LAYOUTS, POSTGRESQL, Contestant
from tests.faults.cluster.deployments import Target

from .clickhouse import BY_MONTH, PLAIN, ClickHouse, import_chdb
from .databases import Database
from .model import Model
from .servers import Local, Own, PostgreSQL

CLICKHOUSE = Contestant("ClickHouse", is_peer=True)
CLICKHOUSE_BY_MONTH = Contestant("ClickHouse by month", is_peer=True)
CLICKHOUSE_SETTINGS = {CLICKHOUSE: PLAIN, CLICKHOUSE_BY_MONTH: BY_MONTH}
MODEL = Contestant("model", is_peer=True)
OWN = Contestant("own cluster")
CONTESTANTS = {
    "clickhouse": CLICKHOUSE,
    "clickhouse-by-month": CLICKHOUSE_BY_MONTH,
    "postgresql": POSTGRESQL,
    "model": MODEL,
    **LAYOUTS,
}


@dataclass(frozen=True)
class Dsn:
    """A connection string may have a password, so reports do not show it."""

    text: str = field(repr=False)


def choose(bench: Bench, names: Sequence[str], dsn: Dsn | None, default: Sequence[str]) -> list[Contestant]:
    """Return the named contestants and the user's cluster, or the default if there are neither."""
    chosen = bench.contestants(*(CONTESTANTS[name] for name in (names if names or dsn else default)))
    if bench.commit and not any(one.commit for one in chosen):
        raise click.UsageError(f"--commit needs one of these contestants: {', '.join(LAYOUTS)}")
    for one in filter(CLICKHOUSE_SETTINGS.__contains__, chosen):
        bench.versions[CLICKHOUSE.label] = import_chdb().engine_version
        bench.settings[one.label] = list(CLICKHOUSE_SETTINGS[one])
    return [*chosen, OWN] if dsn else chosen


@contextmanager
def started(
    bench: Bench, one: Contestant, setup: Sequence[str], dsn: Dsn | None = None
) -> Iterator[Database]:
    """Run a contestant during the block. Each of duckraft's sessions begins with the statements in `setup`."""
    with ExitStack() as stack:
        if one in CLICKHOUSE_SETTINGS:
            yield ClickHouse(stack, stack.enter_context(bench.scratch()), CLICKHOUSE_SETTINGS[one])
        elif one == MODEL:
            yield Model(stack, stack.enter_context(bench.scratch()))
        elif one == POSTGRESQL:
            yield PostgreSQL(stack.enter_context(bench.serve(one, postgresql_settings=PostgreSQL.SETTINGS)))
        elif one == OWN:
            yield Own(stack, Target(dsn.text), setup)
        else:
            deployment = stack.enter_context(bench.serve(one, **_defaults(one)))
            yield Local(stack, deployment, one.nodes > 1 and not one.groups, setup)


def _defaults(layout: Contestant) -> dict:
    """Return the defaults of `duckraft serve` and `duckraft cluster up`, where groups divide the machine."""
    shares = layout.nodes if layout.groups else 1
    return {
        "threads": math.ceil(available_cores() / shares),
        "memory_limit": default_memory_limit(shares),
        "shards": 4,
        "forms_groups": True,
        "detached": layout.nodes > 1,
    }
