"""This benchmark measures the planning time of a point read, with and without the plan cache."""

from __future__ import annotations

import statistics
import time

import click

from duckraft.engine.database import Database
from duckraft.engine.session import Session

from . import accounts
from .measure import Times, median_and_p99_us


def run(shards: int, iterations: int) -> float:
    """Print the median and p99 planning times, and return the median seconds for a cached plan with a new literal."""
    with Database.open(shards=shards) as database:
        session = database.session()
        accounts.fill(session.execute, f"{accounts.DEFINITION} SHARD BY HASH (id)", 1000)
        click.echo(f"Planning {accounts.SELECT}, {shards} shards, {iterations} times:\n")
        times = _times(session, iterations)
    click.echo(median_and_p99_us(times))
    return statistics.median(times["cached, new literal"])


def _times(session: Session, iterations: int) -> Times:
    literal = accounts.SELECT.replace("?", "{}")
    times: Times = {"cached, new parameter": [], "cached, new literal": [], "not cached": []}
    session.plan(accounts.SELECT, [0])
    session.plan(literal.format(0))
    for number in range(iterations):
        times["cached, new parameter"].append(_plan_s(session, accounts.SELECT, [number]))
        times["cached, new literal"].append(_plan_s(session, literal.format(number), None))
    for number in range(iterations):
        session.database.gateway.derived.clear()
        times["not cached"].append(_plan_s(session, accounts.SELECT, [number]))
    return times


def _plan_s(session: Session, sql: str, parameters: list[int] | None) -> float:
    start = time.perf_counter()
    session.plan(sql, parameters)
    return time.perf_counter() - start
