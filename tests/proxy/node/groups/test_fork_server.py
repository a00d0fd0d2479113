"""Group processes are forked in a separate program, because the test process has threads."""

from __future__ import annotations

import os
import subprocess
import sys

PROGRAM = """
import os, signal, sys
from duckraft.proxy.node.groups.fork_server import ForkServer

def run(server, text):
    reading, writing = os.pipe()
    process = server.start(reading)
    os.write(writing, text)
    return process

server = ForkServer(lambda: int(os.read(0, 2)))
ended, killed = run(server, b"7"), run(server, b"")
killed.send_signal(signal.SIGKILL)
ended.wait(), killed.wait()
server._server.send_signal(signal.SIGKILL)
print(ended.poll(), killed.poll(), run(server, b"1"))
"""


def test_forked_processes_are_children_of_the_node_and_a_lost_server_starts_none():
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    ran = subprocess.run(
        [sys.executable, "-c", PROGRAM], capture_output=True, text=True, env=environment, check=True
    )
    assert ran.stdout == "7 -9 None\n"
