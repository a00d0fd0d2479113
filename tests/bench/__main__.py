"""`python -m tests.bench NAME` runs a benchmark. Each prints plain text that says what it compares."""

from __future__ import annotations

from pathlib import Path

import click

from tests.faults.cluster.nemesis import PROCESS_FAULTS, Fault

from . import (
    analytics,
    cache,
    changes,
    contention,
    exhaustion,
    failover,
    flood,
    frames,
    group_failover,
    groups,
    grow,
    hot,
    ingest,
    jobs,
    keys,
    large,
    larger,
    load,
    memory,
    mirror,
    nodes,
    oltp,
    operations,
    options,
    output,
    overhead,
    overload,
    partitions,
    pgbench,
    planners,
    point,
    points,
    quack,
    reads,
    reshard,
    retention,
    rollups,
    route,
    scale,
    shell,
    sources,
    spread,
    start,
    statement_path,
    stream,
    subscribe,
    tenants,
    tools,
    upgrade,
    views,
    wide,
    wire,
    write,
)
from .archive import run as archive_run
from .report import run as report_run
from .report.rows import ROWS
from .snowflake import data as snowflake_data
from .snowflake import run as snowflake_run
from .soak.run import soak
from .tpch import clustered as tpch_clustered
from .tpch import data
from .tpch import grouped as tpch_grouped
from .tpch import run as tpch_run

_iterations = click.option("--iterations", default=5000, show_default=True, type=click.IntRange(min=100))


@click.group()
def main() -> None:
    """Benchmark duckraft against plain DuckDB."""


main.add_command(analytics.tpcds)
main.add_command(changes.changes)
main.add_command(exhaustion.exhaustion)
main.add_command(ingest.ingest)
main.add_command(statement_path.path_command)
main.add_command(planners.planners_command)
main.add_command(tenants.tenants_command)
main.add_command(jobs.jobs)
main.add_command(large.large)
main.add_command(mirror.mirror)
main.add_command(retention.retention)
main.add_command(rollups.rollups)
main.add_command(scale.scale)
main.add_command(soak)
main.add_command(sources.sources)
main.add_command(subscribe.subscribe)
main.add_command(views.views)
main.add_command(oltp.oltp)
main.add_command(operations.operations)
main.add_command(overload.overload_command)
main.add_command(upgrade.upgrade)
main.add_command(analytics.dashboard)


@main.command()
@click.argument("names", nargs=-1, type=click.Choice(list(ROWS)))
@click.option("--before", metavar="REVISION", help="Measure the product of this revision of git as well.")
@click.option("--write", is_flag=True, help="Put the figures into docs/performance.md.")
@click.option("--verbose", is_flag=True, help="Show what each benchmark prints.")
def report(names: tuple[str, ...], before: str | None, write: bool, verbose: bool) -> None:
    """Compare the main results with their goals; exit 1 if one cannot be measured."""
    raise SystemExit(0 if report_run.run(names or list(ROWS), before, write=write, verbose=verbose) else 1)


@main.command()
@click.argument("names", nargs=-1, type=click.Choice(list(snowflake_data.queries())), metavar="[QUERY]...")
@click.option("--scale", default=snowflake_run.SCALE, show_default=True)
@options.shards
@options.threads
@options.runs
def snowflake(names: tuple[str, ...], scale: float, shards: int, threads: int, runs: int) -> None:
    """Time analytical queries on a snowflake schema, with a ratio per query and overall."""
    raise SystemExit(0 if snowflake_run.run(scale, shards, threads, runs, names).agreed else 1)


@main.command("memory")
@click.argument("works", nargs=-1, type=click.Choice(list(memory.WORKLOADS)))
@click.option("--rows", default=3_000_000, show_default=True, type=click.IntRange(min=1))
@options.shards
@options.threads
def memory_command(works: tuple[str, ...], rows: int, shards: int, threads: int) -> None:
    """Find the lowest memory_limit for a sort, a join, a grouping and a load."""
    memory.run(rows, shards, threads, works or list(memory.WORKLOADS))


@main.command()
@options.scale
@options.shards
@options.threads
@options.runs
@click.option(
    "--queries",
    type=options.QueryNumbers(data.QUERY_NUMBERS),
    default=tuple(data.QUERY_NUMBERS),
    help="Such as 1,6,12; all if not given.",
)
@click.option(
    "--cluster",
    "nodes",
    type=click.IntRange(min=1),
    help="Run it on a cluster of so many nodes, as processes.",
)
@click.option(
    "--groups",
    "of",
    type=click.IntRange(min=1),
    help="Of nodes that keep shards of their own; measures processor time.",
)
@click.option(
    "--replicas", default=2, show_default=True, type=click.IntRange(min=1), help="Nodes of each group."
)
@click.option(
    "--check/--no-check", default=True, show_default=True, help="Compare the answers; exit 1 if any differs."
)
@options.data
@click.pass_context
def tpch(
    context: click.Context,
    scale: float,
    shards: int,
    threads: int,
    runs: int,
    queries: tuple[int, ...],
    nodes: int | None,
    of: int | None,
    replicas: int,
    check: bool,
    folder: Path | None,
) -> None:
    """Time TPC-H queries 1–22, with a ratio per query and overall."""
    files = folder or data.default_folder(scale)
    if nodes is None:
        fine = tpch_run.run(scale, shards, threads, runs, queries, check, files).agreed
    elif of is not None:
        fine = tpch_grouped.run(scale, (nodes, of, replicas), threads, runs, queries, files)
    else:
        fine = tpch_clustered.run(scale, nodes, threads, runs, queries, check, files).agreed
    if not fine:
        context.exit(1)


@main.command("load")
@options.scale
@options.shards
@options.threads
@options.runs
@options.data
def load_command(scale: float, shards: int, threads: int, runs: int, folder: Path | None) -> None:
    """Load lineitem from Parquet."""
    load.run(scale, shards, threads, runs, folder or data.default_folder(scale))


@main.command("keys")
@options.shards
@click.option("--rows", default=1_000_000, show_default=True, type=click.IntRange(min=1000))
@options.runs
@_iterations
def keys_command(shards: int, rows: int, runs: int, iterations: int) -> None:
    """Measure the cost of cross-shard unique and foreign keys for loads, inserts and lookups."""
    keys.run(shards, rows, runs, iterations)


@main.command("route")
@options.shards
@_iterations
def route_command(shards: int, iterations: int) -> None:
    """Time the planning of a point read."""
    route.run(shards, iterations)


@main.command("cache")
@options.shards
@click.option("--rows", default=5_000_000, show_default=True, type=click.IntRange(min=1))
@click.option("--runs", default=15, show_default=True, type=click.IntRange(min=1))
def cache_command(shards: int, rows: int, runs: int) -> None:
    """Time queries with and without the result cache, and with their first and their learned plans."""
    cache.run(shards, rows, runs)


@main.command("point")
@options.shards
@click.option("--rows", default=100_000, show_default=True, type=click.IntRange(min=1))
@_iterations
def point_command(shards: int, rows: int, iterations: int) -> None:
    """Select one row by its key."""
    point.run(shards, rows, iterations)


@main.command("points")
@click.option("--runs", default=30, show_default=True, type=click.IntRange(min=1))
def points_command(runs: int) -> None:
    """Run statements with UUID keys, serial keys, ON CONFLICT and jsonb on a server."""
    points.run(runs)


@main.command("start")
@click.option("--runs", default=11, show_default=True, type=click.IntRange(min=1))
def start_command(runs: int) -> None:
    """Start the shell, run one statement, exit."""
    start.run(runs)


@main.command("output")
@click.argument("cases", nargs=-1, type=click.Choice(list(output.CASES)))
@options.runs
def output_command(cases: tuple[str, ...], runs: int) -> None:
    """Print 110,000 rows, compared with DuckDB's shell."""
    times = output.run(runs, cases or list(output.CASES)).values()
    raise SystemExit(0 if all(ours <= one * output.MAX_CPU_RATIO for one, ours in times) else 1)


@main.command("shell")
@click.option("--tables", default=10_000, show_default=True, type=click.IntRange(min=1))
@click.option("--runs", default=5, show_default=True, type=click.IntRange(min=1))
@click.pass_context
def shell_command(context: click.Context, tables: int, runs: int) -> None:
    """Measure the interactive shell's startup time and keystroke latency."""
    context.exit(0 if shell.run(tables, runs) else 1)


@main.command("wide")
@click.option("--few", default=4, show_default=True, type=click.IntRange(min=1))
@click.option("--many", default=256, show_default=True, type=click.IntRange(min=1))
@click.option("--rows", default=10_000_000, show_default=True, type=click.IntRange(min=1))
@options.threads
@options.runs
def wide_command(few: int, many: int, rows: int, threads: int, runs: int) -> None:
    """Compare few shards with many, for the same rows."""
    wide.run(few, many, rows, threads, runs)


@main.command("write")
@click.option("--shards", default=8, show_default=True, type=click.IntRange(min=2))
@click.option("--sessions", default=32, show_default=True, type=click.IntRange(min=1))
@click.option("--rows", default=2000, show_default=True, type=click.IntRange(min=8), help="Rows of each run.")
@options.runs
def write_command(shards: int, sessions: int, rows: int, runs: int) -> None:
    """Insert single rows; change two rows in one transaction."""
    write.run(shards, sessions, rows, runs)


@main.command("contention")
@click.option("--shards", default=8, show_default=True, type=click.IntRange(min=1))
@click.option("--sessions", default=32, show_default=True, type=click.IntRange(min=1))
@click.option("--seconds", default=10.0, show_default=True, help="How long each contender updates.")
@click.pass_context
def contention_command(context: click.Context, shards: int, sessions: int, seconds: float) -> None:
    """Update one row from many sessions."""
    if not contention.run(shards, sessions, seconds):
        context.exit(1)


@main.command("stream")
@options.shards
@click.option("--rows", default=50_000_000, show_default=True, type=click.IntRange(min=1))
@click.option("--memory-limit", default="256MB", show_default=True, help="DuckDB's memory_limit.")
@click.option(
    "--most", "most_mb", default=600, show_default=True, help="Megabytes; exit 1 if a process needs more."
)
@click.pass_context
def stream_command(context: click.Context, shards: int, rows: int, memory_limit: str, most_mb: int) -> None:
    """Read a large result to its end."""
    if not stream.run(rows, shards, memory_limit, most_mb):
        context.exit(1)


@main.command("frames")
@options.shards
@options.runs
@click.option("--rows", default=1_000_000, show_default=True, type=click.IntRange(min=1))
@click.pass_context
def frames_command(context: click.Context, shards: int, runs: int, rows: int) -> None:
    """Time exports to pandas and Arrow, and a join with a DataFrame, compared with DuckDB."""
    if not frames.run(rows, shards, runs):
        context.exit(1)


@main.command("wire")
@click.option("--runs", default=5, show_default=True, type=click.IntRange(min=1), help="Runs of each side.")
@click.option("--seconds", default=3.0, show_default=True, help="How long each side looks rows up in a run.")
@click.option("--idle", default=500, show_default=True, type=click.IntRange(min=1), help="Idle connections.")
@click.option(
    "--crowd", default=1000, show_default=True, type=click.IntRange(min=1), help="Busy connections."
)
@click.option("--minute", is_flag=True, help="Also let the busy ones work for a minute.")
@click.pass_context
def wire_command(
    context: click.Context, runs: int, seconds: float, idle: int, crowd: int, minute: bool
) -> None:
    """Measure point reads, large results, and idle and busy connections over PostgreSQL's protocol."""
    context.exit(0 if wire.run(runs, seconds, idle, crowd, minute) else 1)


@main.command("pgbench")
@click.option(
    "--scale",
    default=1,
    show_default=True,
    type=click.IntRange(min=1),
    help="Branches, each of 100,000 accounts.",
)
@options.shards
@click.option("--clients", default=8, show_default=True, type=click.IntRange(min=1))
@click.option(
    "--seconds",
    default=10,
    show_default=True,
    type=click.IntRange(min=1),
    help="How long a run goes on when warm.",
)
@click.option(
    "--mode",
    "modes",
    type=click.Choice(pgbench.MODES),
    multiple=True,
    default=("simple", "prepared"),
    show_default=True,
)
@click.option("--runs", default=3, show_default=True, type=click.IntRange(min=1), help="Runs of each side.")
@click.pass_context
def pgbench_command(
    context: click.Context,
    scale: int,
    shards: int,
    clients: int,
    seconds: int,
    modes: tuple[str, ...],
    runs: int,
) -> None:
    """Run pgbench's TPC-B-like transactions, compared with PostgreSQL."""
    context.exit(0 if pgbench.run(scale, shards, clients, seconds, runs, modes) else 1)


@main.command("overhead")
@click.option("--scale", default=0.5, show_default=True, help="Scale factor of TPC-H: gigabytes, about.")
@options.shards
@options.threads
@options.runs
@click.option("--turns", default=100, show_default=True, type=click.IntRange(min=10), help="Of 64 rows each.")
@click.pass_context
def overhead_command(
    context: click.Context, scale: float, shards: int, threads: int, runs: int, turns: int
) -> None:
    """Measure the overhead of monitoring."""
    context.exit(0 if overhead.run(scale, shards, threads, runs, turns) else 1)


@main.command("statement-stats")
@click.option("--statements", default=2_000_000, show_default=True, type=click.IntRange(min=10))
@click.option("--shapes", default=100_000, show_default=True, type=click.IntRange(min=1))
@click.pass_context
def statement_stats_command(context: click.Context, statements: int, shapes: int) -> None:
    """Check that the monitor's memory stays flat over a simulated day of statements."""
    context.exit(0 if overhead.soak(statements, shapes) else 1)


@main.command("nodes")
@_iterations
@click.option("--busy", is_flag=True, help="The other node computes in Python meanwhile.")
def nodes_command(iterations: int, busy: bool) -> None:
    """Measure the transport between two nodes with short messages, large messages and requests."""
    nodes.run(iterations, busy)


@main.command("failover")
@click.option("--rounds", default=100, show_default=True, type=click.IntRange(min=2))
@click.option("--groups", "count", type=click.IntRange(min=1), help="Strike the primaries of so many groups.")
@click.option(
    "--fault", type=click.Choice([fault.value for fault in Fault]), default="kill", show_default=True
)
@click.option("--clients", default=2, show_default=True, type=click.IntRange(min=1), help="At each node.")
@click.option(
    "--mode", default="semi sync (1)", show_default=True, help="Of replication; async may lose inserts."
)
@click.option("--etcd", is_flag=True, help="Coordinate by an etcd, which is killed each time, too.")
@click.pass_context
def failover_command(
    context: click.Context, rounds: int, count: int | None, fault: str, clients: int, mode: str, etcd: bool
) -> None:
    """Measure write downtime while the primary of three nodes fails repeatedly."""
    if count is None:
        context.exit(0 if failover.run(rounds, Fault(fault), clients, mode, over_etcd=etcd) else 1)
    if etcd or fault not in PROCESS_FAULTS:
        raise click.UsageError("the primary of a group is killed or paused, and has no etcd")
    context.exit(0 if group_failover.run(rounds, Fault(fault), clients, mode, count) else 1)


@main.command("flood")
@click.option("--megabytes", default=1000, show_default=True, type=click.IntRange(min=1))
@click.option(
    "--clients", default=4, show_default=True, type=click.IntRange(min=1), help="That insert, and that read."
)
@click.option("--tls/--no-tls", default=True, show_default=True, help="Between the nodes.")
@click.option("--failure-timeout", help="Of the cluster, such as 3s, on a machine that is busy otherwise.")
@click.pass_context
def flood_command(
    context: click.Context, megabytes: int, clients: int, tls: bool, failure_timeout: str | None
) -> None:
    """Bulk load into a three-node cluster while other clients use it."""
    context.exit(0 if flood.run(megabytes, clients, tls=tls, failure_timeout=failure_timeout) else 1)


@main.command("reads")
@click.option("--rounds", default=100, show_default=True, type=click.IntRange(min=1))
@click.option("--kill", "kills", is_flag=True, help="Kill the primary; without, FAILOVER.")
@click.pass_context
def reads_command(context: click.Context, rounds: int, kills: bool) -> None:
    """Fail over a three-node cluster repeatedly under read-only clients."""
    context.exit(0 if reads.run(rounds, kills=kills) else 1)


@main.command("partitions")
@click.option("--rows", default=10_000_000, show_default=True, type=click.IntRange(min=10_000))
@options.runs
@click.pass_context
def partitions_command(context: click.Context, rows: int, runs: int) -> None:
    """Read four shards from three nodes with Ray, while rows move between shards."""
    context.exit(0 if partitions.run(rows, runs) else 1)


@main.command("spread")
@click.option("--rows", default=20_000_000, show_default=True, type=click.IntRange(min=1))
@click.option("--nodes", default=2, show_default=True, type=click.IntRange(min=2))
@options.runs
@click.pass_context
def spread_command(context: click.Context, rows: int, nodes: int, runs: int) -> None:
    """Compare scans on one node with parallel scans on several."""
    context.exit(0 if spread.run(rows, nodes, runs) else 1)


@main.command("groups")
@click.option("--rows", default=20_000, show_default=True, type=click.IntRange(min=100))
@click.option("--groups", "count", default=3, show_default=True, type=click.IntRange(min=2))
@click.option("--replicas", default=2, show_default=True, type=click.IntRange(min=1), help="Nodes of each.")
@click.pass_context
def groups_command(context: click.Context, rows: int, count: int, replicas: int) -> None:
    """Insert single rows into one group of nodes, and into several."""
    context.exit(0 if groups.run(rows, count, replicas) else 1)


@main.command("hot")
@click.option("--rows", default=300_000, show_default=True, type=click.IntRange(min=10_000))
@click.option("--groups", "count", default=3, show_default=True, type=click.IntRange(min=2))
@click.option("--replicas", default=2, show_default=True, type=click.IntRange(min=1), help="Nodes of each.")
@click.option("--seconds", default=60.0, show_default=True, help="How long it measures before, and after.")
@click.pass_context
def hot_command(context: click.Context, rows: int, count: int, replicas: int, seconds: float) -> None:
    """Have a cluster find a hot range of keys, split it and move it."""
    context.exit(0 if hot.run(rows, count, replicas, seconds) else 1)


@main.command("larger")
@click.option("--megabytes", default=450, show_default=True, type=click.IntRange(min=1))
@click.option(
    "--disk", default=400, show_default=True, type=click.IntRange(min=50), help="Megabytes of each node."
)
@click.option("--nodes", "count", default=6, show_default=True, type=click.IntRange(min=2))
@click.option("--groups", "of", default=2, show_default=True, type=click.IntRange(min=1))
@click.option(
    "--replicas", default=3, show_default=True, type=click.IntRange(min=1), help="Nodes of each group."
)
@click.pass_context
def larger_command(
    context: click.Context, megabytes: int, disk: int, count: int, of: int, replicas: int
) -> None:
    """Store a table that is larger than any node's disk."""
    context.exit(0 if larger.run(megabytes, disk, count, of, replicas) else 1)


@main.command("tools")
@click.argument("names", nargs=-1, type=click.Choice(list(tools.TOOLS)))
@options.shards
@click.option("--runs", default=3, show_default=True, type=click.IntRange(min=1), help="Runs of each side.")
def tools_command(names: tuple[str, ...], shards: int, runs: int) -> None:
    """Time Django, SQLAlchemy, Alembic, dbt and pandas, compared with PostgreSQL."""
    tools.run(names or list(tools.TOOLS), shards, runs)


@main.command("reshard")
@click.option("--rows", default=2_000_000, show_default=True, type=click.IntRange(min=1000))
@click.option(
    "--kills", default=0, show_default=True, type=click.IntRange(min=0), help="Rounds with a SIGKILL."
)
@click.option("--groups", "count", default=0, type=click.IntRange(min=0), help="Keep the table over so many.")
@click.option("--seed", default=1, show_default=True)
@click.option("--pause", default=0.0, show_default=True, help="Seconds of each session between two writes.")
@click.pass_context
def reshard_command(
    context: click.Context, rows: int, kills: int, count: int, seed: int, pause: float
) -> None:
    """Change the layout of a table on three nodes while eight sessions use it."""
    context.exit(0 if reshard.run(rows, kills, count, seed, pause) else 1)


@main.command("quack")
@options.shards
@click.option("--rows", default=1_000_000, show_default=True, type=click.IntRange(min=1))
@click.option("--runs", default=21, show_default=True, type=click.IntRange(min=1), help="Of each read.")
@click.pass_context
def quack_command(context: click.Context, shards: int, rows: int, runs: int) -> None:
    """Read and insert rows from DuckDB 1.5.5 over Quack, compared with DuckDB's own server."""
    context.exit(0 if quack.run(shards, rows, runs) else 1)


@main.command("grow")
@click.option("--megabytes", default=1000, show_default=True, type=click.IntRange(min=1))
@click.option("--pause", default=0.0, show_default=True, help="Seconds of each session between two writes.")
@click.pass_context
def grow_command(context: click.Context, megabytes: int, pause: float) -> None:
    """Let a cluster grow from three nodes to six, and shrink again, while eight sessions use it."""
    context.exit(0 if grow.run(megabytes, pause) else 1)


@main.command("consistent")
@click.option("--rows", default=500_000, show_default=True, type=click.IntRange(min=1000))
@click.pass_context
def consistent_command(context: click.Context, rows: int) -> None:
    """Give a table that is sharded by consistent hash a fifth shard."""
    context.exit(0 if reshard.consistent(rows) else 1)


@main.command("archive")
@click.argument("parts", nargs=-1, type=click.Choice(archive_run.PARTS))
@click.option("--runs", default=7, show_default=True, type=click.IntRange(min=1), help="Turns of each side.")
@click.option("--seconds", default=2.0, show_default=True, help="How long a turn is timed.")
@click.option("--megabytes", default=1000, show_default=True, type=click.IntRange(min=1), help="Of `large`.")
@click.option("--rounds", default=3, show_default=True, type=click.IntRange(min=1), help="Of `loss`.")
@click.pass_context
def archive_command(
    context: click.Context, parts: tuple[str, ...], runs: int, seconds: float, megabytes: int, rounds: int
) -> None:
    """Measure archiving overhead, backup and restore times, and data loss when all nodes are destroyed."""
    context.exit(0 if archive_run.run(parts or archive_run.PARTS, runs, seconds, megabytes, rounds) else 1)


if __name__ == "__main__":
    main(prog_name="python -m tests.bench")
