"""A port is shared among the nodes of one cluster, and with nothing else."""

from __future__ import annotations

import socket
from contextlib import ExitStack

import pytest

from duckraft.proxy.address import Address
from duckraft.proxy.node.ports import free_ports
from duckraft.proxy.shared_port import shared_listener


def test_only_the_same_cluster_can_join_while_any_of_its_nodes_listens():
    address = Address("127.0.0.1", free_ports(1)[0])
    with ExitStack() as stack:
        with shared_listener(address, "a"):
            stack.enter_context(shared_listener(address, "a"))
        with pytest.raises(OSError, match="in use"):
            stack.enter_context(shared_listener(address, "b"))
        with pytest.raises(OSError, match="in use"):
            socket.create_server((address.host, address.port))
        stack.enter_context(shared_listener(address, "a"))
    with shared_listener(address, "b"):
        pass


def test_the_port_of_another_program_is_not_joined():
    with (
        socket.create_server(("127.0.0.1", 0), reuse_port=True) as other,
        pytest.raises(OSError, match="in use"),
        shared_listener(Address(*other.getsockname()), "a"),
    ):
        pass
