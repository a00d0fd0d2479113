"""This benchmark does a rolling upgrade (`docs/upgrading.md`) while transfers and upserts use all nodes.

The nodes start from an earlier commit through a symbolic link, which is then pointed at the working tree. After a
rolling restart, REWRITE converts the tables, still under load.
"""

from __future__ import annotations

import os

import click

from tests.bench.harness.bench import SMALL_NODES, benchmark
from tests.bench.harness.contestants import IMPORT_ROOT, REPLICAS, ROOT, in_groups
from tests.faults.cluster.bank import Bank
from tests.faults.cluster.operations import Operator
from tests.faults.cluster.upserts import Upserts

_RESOLVE_LINKS = "import os, sys\nsys.path[:] = map(os.path.realpath, sys.path)\n"
"""A node resolves the link when it starts, so it keeps its own files, as the manual's procedure ensures."""


@benchmark(runs=1)
@click.option("--nodes", default=3, type=click.IntRange(min=3), help="More than three form groups.")
def upgrade(bench, nodes):
    """Upgrade a cluster from the revision of --commit, node by node, under load."""
    if bench.commit is None:
        raise click.UsageError("--commit must name the revision to upgrade from")
    for one in bench.turns([in_groups(nodes, 3) if nodes > 3 else REPLICAS]):
        folder = bench.enter_context(bench.scratch())
        (folder / "sitecustomize.py").write_text(_RESOLVE_LINKS)
        (installed := folder / "installed").symlink_to(bench.commit.import_root)
        environment = {"PYTHONPATH": f"{folder}{os.pathsep}{installed}"}
        with bench.serve(
            one, environment=environment, forms_groups=True, failure_timeout="3s", **SMALL_NODES
        ) as deployment:
            operator = Operator(deployment.cluster, None)
            operator.ask("CREATE TABLE currency (code VARCHAR PRIMARY KEY) REFERENCE")
            with Bank(operator.cluster) as bank, Upserts(operator.cluster) as upserts:
                installed.unlink()
                installed.symlink_to(ROOT / IMPORT_ROOT)
                operator.restart()
                bench.record("rewritten", one, len(operator.ask("REWRITE")), "tables")
                bench.fail(one, [f"not rewritten: {row}" for row in operator.ask("REWRITE CHECK")])
                seen = bank.take()
            bench.fail(one, bank.wrong() + upserts.wrong())
            bench.record("transfers", one, seen.transfers)
            bench.record("transfers: errors", one, seen.without_disconnects().total())
            bench.record("transfers: longest wait", one, seen.longest_s, "s")
            bench.record("upserts", one, upserts.rows, "rows")
            bench.record("upserts: retries", one, sum(upserts.retries.values()))
