"""Free ports are chosen so that a node can keep them."""

from __future__ import annotations

import socket

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.proxy.node import ports
from duckraft.proxy.node.ports import free_ports


def test_ports_are_distinct_free_and_not_ephemeral() -> None:
    found = free_ports(20)
    assert len(set(found)) == 20
    assert all(ports.LOWEST <= port < ports.HIGHEST for port in found)
    with socket.create_server(("127.0.0.1", found[0])):
        pass


def test_a_port_in_use_is_skipped(monkeypatch: pytest.MonkeyPatch) -> None:
    first = free_ports(1)[0]
    monkeypatch.setattr(ports, "LOWEST", first)
    monkeypatch.setattr(ports, "HIGHEST", first + 1)
    with (
        socket.create_server(("127.0.0.1", first)),
        pytest.raises(OperationalError, match="could not find 1 free ports"),
    ):
        free_ports(1)


def test_a_port_is_not_given_out_again_before_its_server_has_started(monkeypatch: pytest.MonkeyPatch) -> None:
    first = free_ports(1)[0]
    monkeypatch.setattr(ports, "LOWEST", first)
    monkeypatch.setattr(ports, "HIGHEST", first + 1)
    with pytest.raises(OperationalError, match="could not find 1 free ports"):
        free_ports(1)
    assert ports.is_free(first, "127.0.0.1")
