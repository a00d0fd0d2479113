"""Requests and disk writes do not starve the other work of a server's thread."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from threading import Event
from types import SimpleNamespace
from typing import Any, cast

from duckraft.engine.consensus.raft.codec import decode_message, encode_message
from duckraft.engine.consensus.raft.driver import Driver
from duckraft.engine.consensus.raft.membership import Membership
from duckraft.engine.consensus.raft.messages import (
    AppendReply,
    Entry,
    HardState,
    Heartbeat,
    HeartbeatReply,
    Persisted,
    Snapshot,
    VoteReply,
    VoteRequest,
)
from tests.support.waiting import TIMEOUT_S, until


class _Disk:
    """This fakes the disk of a new server, by default the only member. `on_save` is called during each write."""

    def __init__(self, *members: int) -> None:
        self.on_save: Callable[[], object] = lambda: None
        self._members = Membership(frozenset(members or {1}))

    def read(self) -> Persisted:
        return Persisted(HardState(), Snapshot(0, 0, self._members, b""), ())

    def save(
        self,
        hard_state: HardState | None,
        snapshot: Snapshot | None,
        entries: Sequence[Entry],
        *,
        sync: bool,
    ) -> None:
        self.on_save()

    def close(self) -> None:
        pass


def _nothing(*_: object) -> None:
    pass


def _started(disk: _Disk, transport: object = None, handing_over: Callable[[], object] = _nothing) -> Driver:
    application = SimpleNamespace(
        shown=lambda: None,
        handing_over=handing_over,
        deliver=_nothing,
        snapshot=_nothing,
        ticked=_nothing,
        ended=_nothing,
    )
    driver = Driver(1, disk, cast("Any", application), cast("Any", transport), tick_s=0.005)
    driver.start()
    return driver


def test_constant_requests_do_not_starve_ticks() -> None:
    driver = _started(_Disk())

    def ask_again(_: object) -> None:
        driver.call(ask_again)

    try:
        ask_again(None)
        until(lambda: driver.status().leads)
    finally:
        driver.close()


def test_constant_writes_do_not_starve_incoming_messages() -> None:
    disk = _Disk()
    driver = _started(disk)
    try:
        until(lambda: driver.status().leads)
        term, heard = driver.status().term, Event()
        disk.on_save = lambda: driver.append(b"", term, _nothing)
        driver.append(b"", term, _nothing)
        driver.call(lambda _: heard.set())
        driver.append(b"", term, _nothing)
        assert heard.wait(TIMEOUT_S)
        heard.clear()
        driver.call(lambda _: heard.set())
        assert heard.wait(TIMEOUT_S)
    finally:
        disk.on_save = lambda: None
        driver.close()


class _FakePeers:
    """These peers grant every vote and acknowledge every leader. `heartbeats` counts the heartbeats received."""

    def __init__(self) -> None:
        self.driver: Driver | None = None
        self.heartbeats = 0

    def send(self, to: int, message: bytes, *, in_order: bool) -> None:
        asked = decode_message(message)
        until(lambda: self.driver is not None)
        assert self.driver is not None
        if isinstance(asked, VoteRequest):
            self.driver.receive(encode_message(VoteReply(to, 1, asked.term, True, asked.pre)))
        elif isinstance(asked, Heartbeat):
            self.heartbeats += 1
            self.driver.receive(encode_message(HeartbeatReply(to, 1, asked.term, asked.round)))


def test_a_leader_with_a_slow_disk_still_sends_heartbeats() -> None:
    others, disk = _FakePeers(), _Disk(1, 2, 3)
    driver = others.driver = _started(disk, others)
    heard = Event()

    def write_slowly() -> None:
        before = others.heartbeats
        until(lambda: others.heartbeats > before + 20)
        heard.set()

    try:
        until(lambda: driver.status().leads)
        disk.on_save = write_slowly
        driver.append(b"", driver.status().term, _nothing)
        assert heard.wait(TIMEOUT_S)
        disk.on_save = lambda: None
        assert driver.status().leads
    finally:
        disk.on_save = lambda: None
        driver.close()


def test_a_leader_reports_stepping_down_before_persisting_the_new_term() -> None:
    others, said, seen = _FakePeers(), Event(), []
    disk = _Disk(1, 2, 3)
    driver = others.driver = _started(disk, others, said.set)
    try:
        until(lambda: driver.status().leads)
        disk.on_save = lambda: seen.append(said.is_set())
        driver.receive(encode_message(AppendReply(2, 1, driver.status().term + 1, False, 0)))
        until(lambda: bool(seen))
        assert seen[0]
    finally:
        driver.close()
