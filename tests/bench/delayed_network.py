"""Each node of a cluster runs in a network namespace, and the packets between nodes are delayed.

Not every kernel has netem, so each namespace has a TUN device, and a thread routes their packets. The calling thread
moves to a namespace of its own for good, whose packets are not delayed. All this needs root and iproute2.
"""

from __future__ import annotations

import ctypes
import fcntl
import os
import select
import struct
import subprocess
import threading
import time
from collections import deque
from contextlib import ExitStack
from dataclasses import replace

from tests.faults.cluster.processes import Node

_CLONE_NEWNET, _TUNSETIFF, _TUN_WITHOUT_HEADER = 0x40000000, 0x400454CA, 0x1001
_SUBNET, _CLIENTS, _MTU = "192.0.2.", 254, 65_000
_SOURCE_AT, _DESTINATION_AT = 15, 19
"""The last bytes of the addresses are at these offsets of an IPv4 packet."""
_POLL_S = 0.1


def _ip(arguments):
    subprocess.run(["ip", *arguments.split()], check=True)


class DelayedNetwork(ExitStack):
    """A packet between two nodes takes half of `round_trip_s`, which may be changed at any time."""

    def __init__(self):
        super().__init__()
        self.round_trip_s = 0.0
        self._devices = {}
        self._is_closed = threading.Event()

    def place(self, cluster, program):
        """Move the nodes of a cluster that has not started into namespaces."""
        if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), "cannot create a network namespace")
        self._attach(_CLIENTS, "")
        for host, (name, node) in enumerate(cluster.nodes.items(), 1):
            _ip(f"netns add {_namespace(name)}")
            self.callback(_ip, f"netns delete {_namespace(name)}")
            self._attach(host, _namespace(name))
            hosts = {"listen": host, "advertise": host, "postgres": host, "lines": host, "join": 1}
            moved = {
                key: getattr(node.place, key).replace("127.0.0.1", f"{_SUBNET}{at}")
                for key, at in hosts.items()
            }
            cluster.nodes[name] = Node(
                replace(node.place, **moved), lambda place: [*program(place), "--allow-anyone"], None
            )
            cluster.nodes[name].wrapper = "ip", "netns", "exec", _namespace(name)
        (router := threading.Thread(target=self._route)).start()
        self.callback(router.join)
        self.callback(self._is_closed.set)

    def _attach(self, host, namespace):
        name, device = f"tun{host}", os.open("/dev/net/tun", os.O_RDWR)
        self.callback(os.close, device)
        fcntl.ioctl(device, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _TUN_WITHOUT_HEADER))
        self._devices[host], within = device, namespace and f"-n {namespace}"
        if namespace:
            _ip(f"link set {name} netns {namespace}")
        _ip(f"{within} address add {_SUBNET}{host}/24 dev {name}")
        _ip(f"{within} link set {name} up mtu {_MTU}")
        _ip(f"{within} link set lo up")

    def _route(self):
        delayed = deque()
        while not self._is_closed.is_set():
            timeout_s = max(delayed[0][0] - time.monotonic(), 0) if delayed else _POLL_S
            for device in select.select(self._devices.values(), (), (), timeout_s)[0]:
                packet = os.read(device, _MTU)
                if packet[0] >> 4 != 4 or (target := self._devices.get(packet[_DESTINATION_AT])) is None:
                    continue
                if _CLIENTS in (packet[_SOURCE_AT], packet[_DESTINATION_AT]):
                    os.write(target, packet)
                else:
                    delayed.append((time.monotonic() + self.round_trip_s / 2, target, packet))
            while delayed and delayed[0][0] <= time.monotonic():
                os.write(*delayed.popleft()[1:])


def _namespace(node):
    return f"duckraft-{os.getpid()}-{node}"
