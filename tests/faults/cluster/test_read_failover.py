"""Clients that only read see no errors during failovers, only delays."""

from __future__ import annotations

import random
import time
from pathlib import Path

import pytest

from . import reads
from .processes import Cluster

_MAX_DELAY_S = 0.5
"""Each round begins with a random delay of up to this long, which varies the timing of the failover."""


@pytest.mark.parametrize(("rounds", "kills"), [(3, False), (1, True)])
def test_clients_that_only_read_get_no_error_when_the_primary_changes(
    tmp_path: Path, rounds: int, kills: bool
) -> None:
    with Cluster(tmp_path) as cluster:
        cluster.primary().ask(reads.TABLE)
        cluster.primary().ask(reads.FILL)
        with reads.Reads([node.place for node in cluster.nodes.values()]) as clients:
            for _ in range(rounds):
                time.sleep(random.uniform(0, _MAX_DELAY_S))
                if kills:
                    primary = cluster.primary()
                    clients.expect_kill(primary.name)
                    primary.kill()
                    primary.start()
                else:
                    random.choice(list(cluster.nodes.values())).ask("FAILOVER")
                cluster.wait_until_healthy()
                clients.all_are_back()
        assert cluster.bugs() == []
    assert not clients.errors()
