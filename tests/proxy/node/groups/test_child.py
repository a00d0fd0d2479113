"""A group's child process is controlled through a pipe."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from duckraft.proxy.node.groups.child import Child
from duckraft.proxy.node.options import MemberOptions, NodeOptions
from tests.support.waiting import until

PROGRAM = """
import signal, sys, time
sys.path[:] = {path!r}
from duckraft.proxy.node.groups.child import take_options
signal.signal(signal.SIGTERM, lambda *_: sys.exit(7))
name, options = take_options()
while True:
    told = [name, options.member.name, *options.member.join, str(options.processes())]
    options.member.data.write_text(" ".join(told))
    time.sleep(0.01)
"""


class Started:
    """This child writes out the last message that it received."""

    def __init__(self, file: Path) -> None:
        self.file = file
        options = NodeOptions(MemberOptions("n1.1", file, join=("a:1",)))
        self.child = Child((sys.executable, "-c", PROGRAM.format(path=sys.path)), "g/n1", options, 2)

    def has_heard(self, text: str) -> bool:
        return until(lambda: self.file.exists() and self.file.read_text() == text)


def test_a_child_receives_its_identity_and_peer_addresses(tmp_path: Path) -> None:
    started = Started(tmp_path / "told")
    assert started.has_heard("g/n1 n1.1 a:1 2")
    started.child.send_update(("a:1", "b:2"), 3)
    assert started.has_heard("g/n1 n1.1 a:1 b:2 3")
    assert started.child.exit_code() is None
    started.child.request_stop()
    started.child.wait(60)
    assert started.child.exit_code() == 7


@pytest.mark.slow
def test_a_child_exits_with_its_parent(tmp_path: Path) -> None:
    started = Started(tmp_path / "told")
    assert started.has_heard("g/n1 n1.1 a:1 2")
    started.child._pipe.close()  # As the system does when this process is killed.
    assert until(lambda: started.child.exit_code() == 1)
