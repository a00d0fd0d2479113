"""Cancel requests take bounded work and time, also if some nodes never answer, like those of earlier releases."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

from duckraft.proxy.node import cancel_relay


def relays(sent):
    """Return the relays of nodes 1 and 2, whose secrets are their numbers. Node 3 drops all messages."""
    handlers = {3: lambda *_: None}

    def relay(number):
        links = SimpleNamespace(
            me=SimpleNamespace(number=number),
            on_message=lambda _, handler: handlers.update({number: handler}),
            send=lambda to, _, message: (sent.append((number, to)), handlers[to](number, message)),
        )
        return cancel_relay.CancelRelay(links, lambda: (1, 2, 3), lambda _, secret: secret == b"%d" % number)

    return relay(1), relay(2)


def test_a_request_ends_as_soon_as_a_node_has_canceled(monkeypatch):
    monkeypatch.setattr(cancel_relay, "TIMEOUT_S", 600)

    async def run():
        sent, done = [], asyncio.Event()
        relays(sent)[0].forward(-1, b"2", done.set)
        assert not done.is_set()
        await asyncio.wait_for(done.wait(), 30)
        assert sorted(sent) == [(1, 2), (1, 3), (2, 1)]

    asyncio.run(run())


def test_unanswered_requests_are_limited_and_expire(monkeypatch):
    monkeypatch.setattr(cancel_relay, "TIMEOUT_S", 0.01)
    monkeypatch.setattr(cancel_relay, "MAX_PENDING", 1)

    async def run():
        sent = []
        relay = relays(sent)[0]
        for _ in range(2):
            first, second = asyncio.Event(), asyncio.Event()
            relay.forward(7, b"wrong", first.set)
            relay.forward(7, b"wrong", second.set)
            assert (first.is_set(), second.is_set()) == (False, True)
            await asyncio.wait_for(first.wait(), 30)
        assert sent.count((1, 3)) == 2

    asyncio.run(run())
