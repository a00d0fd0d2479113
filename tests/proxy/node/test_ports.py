"""Free ports that can be kept."""

from __future__ import annotations

import socket

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.proxy.node import ports
from duckraft.proxy.node.ports import free_ports


def test_they_are_different_free_and_not_those_of_connections() -> None:
    found = free_ports(20)
    assert len(set(found)) == 20
    assert all(ports.LOWEST <= port < ports.HIGHEST for port in found)
    with socket.create_server(("127.0.0.1", found[0])):
        pass


def test_one_that_is_taken_is_passed_over(monkeypatch: pytest.MonkeyPatch) -> None:
    first = free_ports(1)[0]
    monkeypatch.setattr(ports, "LOWEST", first)
    monkeypatch.setattr(ports, "HIGHEST", first + 1)
    with (
        socket.create_server(("127.0.0.1", first)),
        pytest.raises(OperationalError, match="could not find 1 free ports"),
    ):
        free_ports(1)
