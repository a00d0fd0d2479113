"""`python -m tests.bench NAME` runs a benchmark. `harness/bench.py` shows how to write one."""

from __future__ import annotations

from importlib import import_module

import click

BENCHMARKS = {
    "changes": ("writes.changes", "each form of keyed write, beside PostgreSQL"),
    "oltp": ("writes.oltp", "pgbench and sysbench with warm caches, beside PostgreSQL"),
    "pgbench": ("writes.pgbench", "pgbench after a restart, beside PostgreSQL"),
    "point": ("writes.points", "point reads, beside DuckDB"),
    "write": ("writes.points", "single-row inserts, beside DuckDB"),
    "keys": ("writes.keys", "the cost of unique and foreign keys"),
    "views": ("writes.views", "the cost of incremental views"),
    "large": ("writes.large", "a keyed table that outgrows the memory limit"),
    "growth": ("writes.growth", "loads, restarts and other operations at two sizes"),
    "live": ("live.commands", "dashboards during upserts, beside ClickHouse"),
    "tenants": ("dashboards.tenants", "multi-tenant dashboards, beside PostgreSQL"),
    "rollups": ("dashboards.rollups", "a rollup during upserts, beside its table"),
    "tpch": ("analytics.queries", "TPC-H, beside DuckDB"),
    "tpcds": ("analytics.queries", "TPC-DS, beside DuckDB"),
    "snowflake": ("analytics.queries", "queries on a snowflake schema, beside DuckDB"),
    "load": ("analytics.load", "loading Parquet, beside DuckDB"),
    "memory": ("analytics.memory", "the lowest sufficient memory limit, beside DuckDB"),
    "planners": ("analytics.planners", "the planning time of two stages"),
    "start": ("clients.shell", "the shell's startup time, beside DuckDB"),
    "output": ("clients.shell", "printing a table in the shell, beside DuckDB"),
    "frames": ("clients.frames", "results as pandas and Arrow, beside DuckDB"),
    "quack": ("clients.quack", "reads and inserts over Quack, beside DuckDB"),
    "tools": ("clients.tools", "ORMs and tools, beside PostgreSQL"),
    "path": ("clients.statement_path", "the calls and files that a statement passes through"),
    "sources": ("streams.sources", "loading from Kafka and over HTTP"),
    "mirror": ("streams.mirror", "mirroring PostgreSQL"),
    "subscribe": ("streams.subscribe", "the lag and the cost of a change stream"),
    "scale": ("cluster.scale", "the capacity of more nodes"),
    "failover": ("cluster.failover", "write downtime after the primary fails"),
    "operations": ("cluster.operations", "waits during routine operations"),
    "reshard": ("cluster.reshard", "resharding under load"),
    "grow": ("cluster.reshard", "adding and removing nodes under load"),
    "ddl": ("cluster.ddl", "waits under continual DDL"),
    "upgrade": ("cluster.upgrade", "a rolling upgrade under load"),
    "archive": ("cluster.archive", "the cost of archiving, backups and restores"),
    "soak": ("cluster.soak.run", "all features under faults, for an hour"),
}
"""Each benchmark is the command of that name in its module, which is imported only if it is chosen."""


class _Benchmarks(click.Group):
    def get_command(self, context, name):
        if name not in BENCHMARKS:
            return None
        return getattr(import_module(f"tests.bench.{BENCHMARKS[name][0]}"), name)

    def format_commands(self, context, formatter):
        with formatter.section("Benchmarks"):
            formatter.write_dl([(name, summary) for name, (_, summary) in BENCHMARKS.items()])


main = _Benchmarks(help="Run a benchmark. NAME --help lists its options.", subcommand_metavar="NAME ...")

if __name__ == "__main__":
    main(prog_name="python -m tests.bench")
