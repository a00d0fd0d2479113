"""This benchmark measures data loss when all nodes are killed under load, and only the archive remains."""

from __future__ import annotations

import os
import random
import shutil
import signal
import time
from contextlib import ExitStack
from pathlib import Path

import click

from duckraft.engine.database import Database
from duckraft.proxy.client import connect_remote

from .workloads import Insert, catch_up, inserting, restore, three_nodes

LOSS_S_GOAL = 5.0
_INSERT = "INSERT INTO ticks VALUES (?)"
_LOAD_S = (5.0, 7.0)
"""The load runs for a random time in this range, so that the kill falls anywhere in the one-second archive interval."""


def run(folder: Path, rounds: int) -> bool:
    """Print the commits lost in each round, and return whether all rounds meet the goal."""
    is_fine = True
    for number in range(rounds):
        here = folder / str(number)
        done, killed_at = _destroy_cluster(here / "nodes", here / "archive")
        restore(here / "archive", here / "restored")
        with Database.open(here / "restored") as database, database.session() as session:
            found = {key for (key,) in session.execute("SELECT id FROM ticks").fetchall()}
        lost = [one for one in done if one.key not in found]
        first_lost_at = min((one.ended_at for one in lost), default=killed_at)
        holes = sum(one.begun_at > first_lost_at for one in done if one.key in found)
        lost_s = max(killed_at - first_lost_at, 0)
        click.echo(
            f"all nodes lost: {len(lost):,} of {len(done):,} acknowledged commits are gone,"
            f" those of the last {lost_s:.2f} s; goal {LOSS_S_GOAL:g} s"
            + f"; {holes} LATER ONES ARE THERE"
            * bool(holes)
        )
        is_fine &= bool(done) and lost_s <= LOSS_S_GOAL and not holes
    return is_fine


def _destroy_cluster(folder: Path, archive: Path) -> tuple[list[Insert], float]:
    """Start a cluster with two inserting clients per node, then kill all nodes and delete their data.

    Return the acknowledged inserts and the Unix time of the kill.
    """
    folder.mkdir(parents=True)
    with three_nodes(folder) as cluster, ExitStack() as stack:
        ask = cluster.primary().ask
        ask("CREATE TABLE ticks (id BIGINT PRIMARY KEY) SHARD BY HASH (id)")
        ask(f"SET GLOBAL archive = '{archive}'")
        catch_up(ask)
        remotes = [stack.enter_context(connect_remote(node.place.url)) for node in cluster.nodes.values()]
        sessions = [stack.enter_context(remote.session()) for remote in remotes * 2]
        with inserting([lambda key, one=one: one.execute(_INSERT, [key]) for one in sessions]) as done:
            time.sleep(random.uniform(*_LOAD_S))
            killed_at = time.time()
            for node in cluster.nodes.values():  # Do not wait for an exit: the others would keep working.
                os.kill(node.process_id, signal.SIGKILL)
    shutil.rmtree(folder)
    return done, killed_at
