"""Underlying connections are closed whatever happens during the TLS handshake."""

from __future__ import annotations

import asyncio
import socket
from pathlib import Path
from unittest.mock import Mock

import pytest
import uvloop

from duckraft.proxy.node.links.encryption import BridgeEnd, Encryption
from duckraft.proxy.node.links.identity import NodeTls
from tests.proxy.certificates import make_certificate

from .nodes import TIMEOUT_S


def test_a_cancelled_tls_handshake_leaks_no_connection(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    certificate, key = make_certificate(tmp_path)
    encryption = Encryption(NodeTls(certificate, key, authority=certificate))
    made = BridgeEnd.connection_made

    async def cancel_and_close() -> None:
        with socket.create_server(("127.0.0.1", 0)) as server:
            dialer = socket.create_connection(server.getsockname())
            acceptor, _ = server.accept()
        tasks = []
        for sock in (dialer, acceptor):
            sock.setblocking(False)
            tasks.append(asyncio.create_task(encryption.encrypt(sock, is_dialer=sock is dialer)))

        def cancel(end: BridgeEnd, transport: asyncio.BaseTransport) -> None:
            made(end, transport)
            if end.other is not None:  # The bridge was made, and who makes it does not know yet.
                for task in tasks:
                    task.cancel()

        monkeypatch.setattr(BridgeEnd, "connection_made", cancel)
        await asyncio.gather(*tasks, return_exceptions=True)
        await encryption.close()

    uvloop.run(asyncio.wait_for(cancel_and_close(), TIMEOUT_S))


@pytest.mark.slow
def test_a_missing_close_notification_does_not_block_shutdown(tmp_path: Path) -> None:
    certificate, key = make_certificate(tmp_path)
    encryption = Encryption(NodeTls(certificate, key, authority=certificate))
    BridgeEnd(encryption._open).connection_made(Mock())
    uvloop.run(asyncio.wait_for(encryption.close(), TIMEOUT_S))
