"""One client runs TPC-H's queries while the producers upsert into `lineitem`, which gets its primary key for that."""

from __future__ import annotations

import itertools
import statistics
from collections.abc import Iterator
from dataclasses import replace
from numbers import Number
from pathlib import Path

from duckraft.engine.types import quote_string
from tests.bench.harness.meters import timed
from tests.comparisons.analytics.tpch import data
from tests.comparisons.analytics.workload import Workload

from .orders import BATCH_ROWS, NEW_ROWS, PRODUCERS, plain_duckdb
from .traffic import producing, recorder

_KEY, _COUNT = "(l_orderkey, l_linenumber)", "SELECT count(*) FROM lineitem"
_SAMPLED_ROWS, _LINES_PER_ORDER = 200_000, 7


def keyed(workload: Workload) -> Workload:
    """Return TPC-H's workload with a primary key on `lineitem`."""
    plain = data.tables()["lineitem"]
    with_key = replace(plain, create=f"{plain.create.removesuffix(')')}, PRIMARY KEY {_KEY})")
    return replace(workload, tables=[with_key if table == plain else table for table in workload.tables])


def upserts(folder: Path, producer: int) -> Iterator[str]:
    """Yield a producer's statements without end. They add lines to random orders, and update random lines."""
    with plain_duckdb() as connection:
        lines = connection.execute(
            f"FROM {quote_string(str(data.file('lineitem', folder)))} WHERE l_orderkey % {PRODUCERS} = {producer}"
            f" ORDER BY hash{_KEY} LIMIT {_SAMPLED_ROWS}"
        ).fetchall()
    old = itertools.cycle(reversed(lines))
    new = (
        (order, part, supplier, number + lap * _LINES_PER_ORDER, *rest)
        for lap in itertools.count(1)
        for order, part, supplier, number, *rest in lines
    )
    while True:
        rows = [*itertools.islice(new, NEW_ROWS), *itertools.islice(old, BATCH_ROWS - NEW_ROWS)]
        values = ", ".join(f"({', '.join(map(_literal, (*row[:-1], 'upserted')))})" for row in rows)
        yield (
            f"INSERT INTO lineitem VALUES {values} ON CONFLICT {_KEY}"
            " DO UPDATE SET l_quantity = excluded.l_quantity, l_comment = excluded.l_comment"
        )


def _literal(value) -> str:
    return str(value) if isinstance(value, Number) else quote_string(str(value))


def measure(bench, contestant, database, workload, script, passes) -> None:
    """Load the tables, and record each query's mean time in several passes. An untimed pass comes first."""
    with database.client(dialect=None) as client:
        workload.load_sharded(client)
        database.settle()
        ((loaded,),) = client(_COUNT)

        def one_pass():
            return {name: 1000 * timed(client, query.sql) for name, query in workload.queries.items()}

        with producing(database, script) as producers:
            one_pass()
            with producers.watched(recorder(bench, contestant, "all queries")):
                passes_ms = [one_pass() for _ in range(passes)]
        found, expected = client(_COUNT)[0][0], loaded + NEW_ROWS * sum(producers.batches)
    bench.check(contestant, found == expected, f"lineitem has {found} rows instead of {expected}")
    means_ms = {name: statistics.fmean(one[name] for one in passes_ms) for name in workload.queries}
    totals_ms = {
        "sum": sum(means_ms.values()),
        "geometric mean": statistics.geometric_mean(means_ms.values()),
    }
    for figure, took_ms in (means_ms | totals_ms).items():
        bench.record(figure, contestant, took_ms, "ms")
