"""This benchmark reshards a table on a cluster while eight sessions insert, update and read by key.

With kills, each round starts the next resharding task and kills a node at a random stage of it.
"""

from __future__ import annotations

import itertools
import random
import tempfile
import time
from contextlib import suppress
from pathlib import Path

import click

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from tests.faults.cluster import ledger
from tests.faults.cluster.groups import group_layout
from tests.faults.cluster.processes import Cluster, Node

from .group_cluster import wait_for_groups

WAIT_GOAL_S, MOVED_GOAL = 0.5, 0.25
_BASELINE_S = 8.0
_TIMEOUT_S = 1800.0
_SETTLED = ("done", "reversible", "reversed", "cancelled", "failed")


def changes(rows: int) -> list[str]:
    """Return a cycle of resharding statements that begins and ends with four hash shards."""
    bounds = ", ".join(f"({rows * part // 16})" for part in range(1, 16))
    return [
        "ALTER TABLE ledger SHARDS 16",
        f"ALTER TABLE ledger SHARD BY RANGE (id) (VALUES LESS THAN {bounds}, MAXVALUE)",
        "REVERSE TASK {last}",
        "ALTER TABLE ledger SHARDS 4",
    ]


def run(rows: int, kills: int, groups: int, seed: int, pause_s: float) -> bool:
    """Print each resharding's duration and the maximum write latency, and return whether the goals were met."""
    with (
        tempfile.TemporaryDirectory(prefix="duckraft-reshard-") as folder,
        Cluster(Path(folder), 3) as cluster,
    ):
        made = group_layout(list(cluster.nodes), groups, 3) if groups else {}
        for name, members in made.items():
            cluster["n1"].ask(f"CREATE REPLICATION GROUP {name} ON NODES ({', '.join(members)})")
        where = f" ON GROUPS ({', '.join(made)})" if made else ""
        ledger.load(cluster["n1"], f"SHARD BY HASH (id) SHARDS 4{where}", rows)
        with ledger.Ledger([node.place.url for node in cluster.nodes.values()], rows, pause_s) as sessions:
            is_fast = (
                _with_kills(cluster, sessions, kills, seed) if kills else _without_kills(cluster, sessions)
            )
        wrong = [*sessions.check(cluster["n2"]), *cluster.bugs()]
        wrong += [str(row) for row in cluster["n1"].ask("CHECK REPLICAS", _TIMEOUT_S) if row[5]]
    return report(sessions, wrong) and is_fast and bool(kills or not sessions.errors)


def report(sessions: ledger.Ledger, wrong: list[str]) -> bool:
    """Print the workload's write count, errors and correctness violations; return whether there was no violation."""
    click.echo(f"{len(sessions.writes)} writes acknowledged, {sum(sessions.errors.values())} errors")
    for message, count in sessions.errors.most_common():
        click.echo(f"  {count} × {message}")
    click.echo("\n".join(wrong[:20]) or "no row lost, doubled or read wrong")
    return not wrong


def measure_baseline(sessions: ledger.Ledger, duration_s: float = _BASELINE_S) -> tuple[float, float]:
    """Measure, print and return the write throughput and maximum latency while no resharding runs."""
    begun_s = time.monotonic()
    time.sleep(duration_s)
    return report_interval(sessions, "nothing moves", begun_s)


def report_interval(sessions: ledger.Ledger, what: str, begun_s: float) -> tuple[float, float]:
    """Print and return the write throughput and maximum latency since a given time."""
    rate, longest_s = sessions.since(begun_s)
    taken_s = time.monotonic() - begun_s
    click.echo(f"{what[:44]:44} {taken_s:6.1f} s {rate:6.0f} writes a second, longest wait {longest_s:.2f} s")
    return rate, longest_s


def _without_kills(cluster: Cluster, sessions: ledger.Ledger) -> bool:
    """Run each resharding statement under load, and return whether write latency stayed within its goal."""
    time.sleep(_BASELINE_S / 2)
    measure_baseline(sessions)
    last, longest_s = 0, 0.0
    for sql in changes(sessions.rows):
        begun_s = time.monotonic()
        ((last, *_),) = cluster["n2"].ask(sql.format(last=last), _TIMEOUT_S)
        time.sleep(1)  # Let the writes that waited for the cutover finish.
        longest_s = max(longest_s, report_interval(sessions, sql.format(last=last), begun_s)[1])
    measure_baseline(sessions)
    click.echo(f"longest wait of a write: {longest_s:.2f} s (goal: ≤ {WAIT_GOAL_S})")
    return longest_s <= WAIT_GOAL_S


def _with_kills(cluster: Cluster, sessions: ledger.Ledger, kills: int, seed: int) -> bool:
    """Kill a node during each resharding task, record tasks that fail, and return True."""
    rng, last, waits = random.Random(seed), 0, []
    for number, sql in zip(range(kills), itertools.cycle(changes(sessions.rows)), strict=False):
        primary = cluster.primary()
        victim = primary if rng.random() < 0.7 else rng.choice(list(cluster.nodes.values()))
        watcher = next(node for node in cluster.nodes.values() if node is not victim)
        stage = rng.choice(["planning", "copying", "following", "following", "cleaning"])
        begun_s = time.monotonic()
        last = _begin(watcher, sql, last)
        settled = tuple(one for one in _SETTLED if one != "reversible" or "{last}" not in sql)
        _wait_for_state(watcher, last, (stage, "reversing", *settled))
        time.sleep(rng.random() * (1.0 if stage in ("copying", "following") else 0.05))
        state = _wait_for_state(watcher, last, None)
        victim.kill()
        ended = _wait_for_state(watcher, last, settled)
        time.sleep(1)
        what = f"{number + 1}: {victim.name}{'*' * (victim is primary)} at {state}, {ended}"
        waits.append(report_interval(sessions, what, begun_s)[1])
        if ended in ("cancelled", "failed"):
            sessions.wrong.append(f"task {last} has ended as {ended}")
        victim.start()
        cluster.wait_until_healthy()
        wait_for_groups(cluster)
    waits.sort()
    click.echo(
        f"* the primary. Longest wait in a round: median {waits[kills // 2]:.2f} s, most {waits[-1]:.2f} s"
    )
    return True


def _begin(node: Node, sql: str, last: int) -> int:
    """Start or reverse a resharding task, and return its number.

    A busy machine can cause a failover that leaves the outcome unknown. The statement is then retried unless it took
    effect.
    """
    is_reverse = "{last}" in sql
    task = last + (not is_reverse)
    while True:
        try:
            node.ask(f"{sql.format(last=last)} NOWAIT", _TIMEOUT_S)
        except Error as error:
            if error.outcome_known and not error.retryable:
                raise
            states = node.ask(f"SELECT state FROM duckraft.tasks WHERE task = {task}")
            if not states or (is_reverse and states == [("reversible",)]):
                continue
        return task


def _wait_for_state(node: Node, task: int, states: tuple[str, ...] | None) -> str:
    """Wait until a task is in one of the given states, and return it. If `states` is None, any state will do."""
    ends_s = time.monotonic() + _TIMEOUT_S
    while time.monotonic() < ends_s:
        with suppress(Error):
            for (state,) in node.ask(f"SELECT state FROM duckraft.tasks WHERE task = {task}"):
                if states is None or state in states:
                    return state
        time.sleep(0.1)
    raise TimeoutError(f"task {task} has not come to {states}")


def consistent(rows: int) -> bool:
    """Add a fifth shard under consistent hashing, and return whether the share of moved rows meets its goal."""
    with Database.open(None) as database, database.session() as session:
        session.execute(f"CREATE TABLE t {ledger.COLUMNS} SHARD BY CONSISTENT HASH (id) SHARDS 4")
        session.execute(f"INSERT INTO t SELECT i, 0, md5(i::VARCHAR) FROM range({rows}) r(i)")
        before = [shard.rows for shard in database.sharding.shards("t")]
        ((*_, copied, moved, _, seconds),) = session.execute("ALTER TABLE t SHARDS 5").fetchall()
        after = [shard.rows for shard in database.sharding.shards("t")]
    click.echo(f"rows by shard: {before} → {after}, in {seconds} s")
    click.echo(
        f"{moved / rows:.1%} have another shard (goal: ≤ {MOVED_GOAL:.0%}); {copied / rows:.1%} were copied"
    )
    return moved / rows <= MOVED_GOAL
