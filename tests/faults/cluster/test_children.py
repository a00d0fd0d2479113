"""A process's children and their ports can be found from another process."""

from __future__ import annotations

import os
import subprocess
import sys

from .children import children, listeners, open_files

LISTEN = """
import socket, sys
with socket.create_server(("127.0.0.1", 0)) as server:
    print(server.getsockname()[1], flush=True)
    sys.stdin.read()
"""


def test_a_child_is_found_with_its_port_until_it_has_ended() -> None:
    with subprocess.Popen(
        [sys.executable, "-c", LISTEN], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as child:
        assert child.stdout is not None
        port = int(child.stdout.readline())
        assert child.pid in children(os.getpid())
        assert listeners([child.pid]) == {child.pid: port}
    assert child.pid not in children(os.getpid())
    assert (children(child.pid), list(open_files(child.pid)), listeners([child.pid])) == ([], [], {})
