"""Benchmarks wait here until a cluster has finished the work that their earlier statements have caused."""

from __future__ import annotations

from duckraft.engine.retry import until
from tests.faults.cluster.deployments import Deployment

TIMEOUT_S = 1800.0


def wait_until(ask, condition: str, poll_s: float = 0.1) -> None:
    """Wait until a query, which `ask` runs, returns true. Raises TimeoutError."""
    if not until(lambda: ask(condition)[0][0], TIMEOUT_S, poll_s):
        raise TimeoutError(f"still false after {TIMEOUT_S:g} s: {condition}")


def wait_for_replicas(deployment: Deployment) -> None:
    """Wait until the replicas of the metadata group have applied what its primary has now."""
    ask = deployment.cluster.primary().ask
    ((position,),) = ask("SELECT max(position) FROM duckraft.replicas")
    wait_until(ask, f"SELECT min(coalesce(applied, 0)) >= {position} FROM duckraft.replicas")
