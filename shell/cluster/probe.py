"""A question to a node by the line protocol, with next to nothing imported.

Leaves to others: passwords and encryption, which clients have (`duckraft.proxy.client`).
"""

from __future__ import annotations

import json
import socket
import time
from typing import Any

from duckraft.engine.errors import OperationalError

LOG_IN_NEEDED = "28000"


def ask(address: str, sql: str, timeout_s: float) -> list[list[Any]]:
    """The rows of one statement. address: HOST:PORT, unencrypted.

    Raises OperationalError: 08001 if there was no answer in time, else with the SQLSTATE of the node's error.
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
