"""A node restarts or reports an error when it cannot continue."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.proxy.address import Address
from duckraft.proxy.lifecycle import Announce
from duckraft.proxy.node import process
from duckraft.proxy.node.options import MemberOptions, NodeOptions

OPTIONS = NodeOptions(MemberOptions("n1", Path("n1")))


@pytest.fixture(autouse=True)
def _same_process(monkeypatch: pytest.MonkeyPatch) -> None:
    """Preserve the process state that other tests need."""
    monkeypatch.setattr(process, "prepare_process", lambda _: None)
    monkeypatch.setattr(process, "SWITCH_S", sys.getswitchinterval())


def full(*_: object) -> None:
    raise OperationalError("there is no room", sqlstate="53100")


def test_a_node_restarts_in_place_after_a_full_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    lives: list[tuple[str, ...]] = []

    def run(options: NodeOptions, announce: Announce) -> None:
        lives.append(options.clients.lines)
        if len(lives) == 1:
            announce("lines", Address("127.0.0.1", 7))
        if len(lives) < 3:
            full()

    monkeypatch.setattr(process, "_run", run)
    monkeypatch.setattr(process, "_DISK_FULL_RETRY_S", 0.0)
    process.run_node(OPTIONS, lambda *_: None)
    assert lives == [(), ("127.0.0.1:7",), ("127.0.0.1:7",)]


def test_a_startup_failure_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(process, "_run", full)
    with pytest.raises(OperationalError, match="no room"):
        process.run_node(OPTIONS, lambda *_: None)
