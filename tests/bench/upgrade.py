"""This benchmark does a rolling upgrade (`docs/upgrading.md`) while transfers and upserts use all nodes.

The nodes start from an earlier revision through a symbolic link, which is then pointed at this one. A revision without
RESTART CLUSTER is upgraded node by node. Finally REWRITE converts the tables, still under load.
"""

from __future__ import annotations

import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import patch

import click

from duckraft.engine.errors import Error
from tests.faults.cluster.bank import Bank
from tests.faults.cluster.operations import operated_cluster, wait_for
from tests.faults.cluster.upserts import Upserts

from .report.run import check_out

_IMPORT_ROOT = Path("tests", "_importroot")
_IS_IN_SYNC = "SELECT bool_and(in_sync) FROM duckraft.replicas WHERE node = '{}'"


def _succeeds(node, sql):
    try:
        return bool(node.ask(sql))
    except Error:
        return False


def _upgrade(cluster, node):
    other = next(one for one in cluster.nodes.values() if one is not node)
    other.ask(f"DRAIN NODE {node.name}")
    node.stop()
    node.start()
    wait_for(lambda: _succeeds(node, "SELECT 1") and other.ask(_IS_IN_SYNC.format(node.name)) == [(True,)])
    other.ask(f"RESUME NODE {node.name}")
    cluster.wait_until_healthy()


@click.command()
@click.argument("revision")
@click.option(
    "--nodes", default=3, show_default=True, type=click.IntRange(min=3), help="More than 3 form groups."
)
def upgrade(revision, nodes):
    """Upgrade a cluster from a revision of git, node by node, under load."""
    with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as name, ExitStack() as running:
        old, data, installed = Path(name, "old"), Path(name, "nodes"), Path(name, "installed")
        for folder in (old, data):
            folder.mkdir()
        installed.symlink_to(check_out(revision, old) / _IMPORT_ROOT)
        # A node resolves the link when it starts, so it keeps its own files, as the manual's procedure ensures.
        Path(name, "sitecustomize.py").write_text(
            "import os, sys\nsys.path[:] = map(os.path.realpath, sys.path)\n"
        )
        running.enter_context(patch.object(sys, "path", [name, str(installed), *sys.path]))
        operator = running.enter_context(operated_cluster(data, nodes, crashes=False, failure_timeout="3s"))
        cluster = operator.cluster
        cluster["n1"].ask("CREATE TABLE currency (code VARCHAR PRIMARY KEY) REFERENCE")
        with Bank(cluster) as bank, Upserts(cluster) as upserts:
            installed.unlink()
            installed.symlink_to(Path(__file__).parents[2] / _IMPORT_ROOT)
            if _succeeds(cluster["n1"], "HELP RESTART"):
                operator.restart()
            else:
                primary = cluster.primary()
                for node in sorted(cluster.nodes.values(), key=lambda one: one is primary):
                    _upgrade(cluster, node)
            rewritten = [f"{row[1]} ({row[2]})" for row in cluster["n1"].ask("REWRITE")]
            if left := cluster["n1"].ask("REWRITE CHECK"):
                raise click.ClickException(f"tables were not rewritten: {left}")
            click.echo(f"rewritten: {'; '.join(rewritten) or 'nothing'}")
            seen = bank.take()
        if wrong := bank.wrong() + upserts.wrong() + cluster.bugs():
            raise click.ClickException("; ".join(wrong))
        click.echo(
            f"{seen.transfers} transfers, {seen.without_disconnects().total()} errors, longest wait "
            f"{seen.longest_s:.2f} s; every node has all transfers, and the right balances"
        )
        click.echo(
            f"{upserts.rows:,} upserted rows, retries {dict(upserts.retries)}; the table and its view are right"
        )
