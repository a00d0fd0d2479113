"""Process control is tested on standalone servers, where cluster nodes would behave the same."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.proxy.client import connect_remote

from .processes import WAIT_TIMEOUT_S, Cluster, alone, find_bugs


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    """Yield one standalone server."""
    with Cluster(tmp_path, 1, alone) as cluster:
        yield cluster


def is_running(process_id: int) -> bool:
    """Return whether the process is still running."""
    return Path(f"/proc/{process_id}").exists()


def test_a_killed_node_restarts_with_its_address_and_data(cluster: Cluster) -> None:
    node = cluster["n1"]
    node.ask("CREATE TABLE t AS SELECT 7 AS i")
    first = node.process_id
    assert first is not None
    node.kill()
    assert not is_running(first)
    with pytest.raises(OperationalError):
        node.ask("FROM t")
    node.start()
    cluster.wait_until_healthy()
    assert node.ask("FROM t") == [(7,)]
    assert cluster.primary() is node
    assert node.stop() == 0
    assert cluster.bugs() == []


def test_a_paused_node_responds_after_it_resumes(cluster: Cluster) -> None:
    node = cluster["n1"]
    with connect_remote(node.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
        node.pause()
        assert node.process_id is not None
        assert Path(f"/proc/{node.process_id}/stat").read_text().rpartition(") ")[2][0] == "T"
        with pytest.raises(OperationalError):
            node.ask("SELECT 1", 0.5)
        node.resume()
        assert session.execute("SELECT 1").fetchall() == [(1,)]
    node.pause()  # And so it is killed when the test ends.


def test_bugs_are_found_in_multiline_and_single_line_logs() -> None:
    log = """\
2026-12-18 INFO duckraft.serve: all is well
Traceback (most recent call last):
  File "a.py", line 1, in f
    raise ValueError(1)

ValueError: 1
level=error event="statement failed" sqlstate=XX000
level=error event=failed traceback="Traceback (most recent call last):\\n  File …\\nKeyError: 2"
level=info event=stopped
"""
    first, second, third = find_bugs(log)
    assert first == "ValueError: 1"
    assert second.endswith("sqlstate=XX000")
    assert third.endswith('KeyError: 2"')
