"""The probe queries a node over the line protocol with almost no imports.

It supports neither passwords nor TLS; the full client in `duckraft.proxy.client` does.
"""

from __future__ import annotations

import json
import socket
import time
from typing import Any

from duckraft.engine.errors import OperationalError

ROLES = "SELECT node, role FROM duckraft.nodes"
LOG_IN_NEEDED = "28000"


def query_node(address: str, sql: str, timeout_s: float) -> list[list[Any]]:
    """Run one statement on the node at HOST:PORT, unencrypted, and return its rows.

    Raises OperationalError with the SQLSTATE of the node's error, or 08001 if there is no answer in time.
    """
    deadline = time.monotonic() + timeout_s
    host, _, port = address.rpartition(":")
    rows: list[list[Any]] = []
    try:
        with socket.create_connection((host.strip("[]"), int(port)), timeout_s) as connection:
            connection.sendall(json.dumps({"sql": sql}).encode() + b"\n")
            with connection.makefile("rb") as lines:
                for line in lines:
                    connection.settimeout(max(0.01, deadline - time.monotonic()))
                    reply = json.loads(line)
                    if isinstance(reply, list):
                        rows.append(reply)
                    elif "error" in reply:
                        error = reply["error"]
                        raise OperationalError(error["message"], sqlstate=error["sqlstate"])
                    elif "end" in reply:
                        return rows
    except (OSError, ValueError) as error:
        reason = str(error)
    else:
        reason = "connection closed"
    raise OperationalError(f"no response from {address}: {reason}", sqlstate="08001", retryable=True)
