"""Faults and triggers are tested without a network."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from .network_faults import ANY, Direction, Fault, NetworkFaults, Trigger

THERE = Direction("n1", "n2")


def relay_chunks(ways: NetworkFaults, pieces: list[bytes], log: list[bytes]) -> None:
    """Forward chunks as a relay does, appending the delivered bytes to `log` for actions to inspect."""
    sent = b""
    for piece in pieces:
        rest = piece
        while rest:
            size, triggers = ways.next_match(THERE, sent, rest)
            log.append(rest[:size])
            sent, rest = (sent + rest[:size])[-256:], rest[size:]
            for trigger in triggers:
                ways.count(trigger, THERE)


def test_a_fault_applies_only_to_its_direction_and_the_worst_fault_wins() -> None:
    ways = NetworkFaults()
    ways.faults = {
        Direction("n1", ANY): Fault(delay_s=1.0, bytes_per_s=50.0),
        Direction("n1", "n2"): Fault(delay_s=2.0),
        Direction(ANY, "n3"): Fault(is_held=True, bytes_per_s=10.0),
    }
    assert (ways.delay_s(THERE), ways.bytes_per_s(THERE), ways.is_held(THERE)) == (2.0, 50.0, False)
    assert (ways.delay_s(THERE.back), ways.bytes_per_s(THERE.back)) == (0.0, 0.0)
    assert ways.is_held(Direction("n1", "n3"))
    assert ways.bytes_per_s(Direction("n1", "n3")) == 10.0


@given(
    st.lists(st.sampled_from([b"COMMIT", b"BEGIN", b"CO", b" "]), min_size=1),
    st.lists(st.integers(1, 9)),
    st.integers(1, 4),
    st.booleans(),
)
def test_a_trigger_fires_at_its_offset_however_the_stream_is_chunked(
    words: list[bytes], sizes: list[int], count: int, lets_through: bool
) -> None:
    text, pieces, at = b"".join(words), [], 0
    for size in [*sizes, len(text)]:
        pieces.append(text[at : at + size])
        at += size
    ways, log, seen = NetworkFaults(), list[bytes](), list[bytes]()

    def look(source: str, target: str) -> None:
        seen.append(b"".join(log))

    trigger = Trigger(THERE, b"COMMIT", count, look, lets_through)
    ways.triggers = [
        trigger,
        Trigger(THERE, b"BEGIN", 1, lambda *_: None, lets_through=True),
        Trigger(THERE.back, b"COMMIT", 1, lambda *_: seen.append(b"the other way"), lets_through=True),
    ]
    relay_chunks(ways, pieces, log)
    assert b"".join(log) == text
    before = text.split(b"COMMIT")[:count]
    if text.count(b"COMMIT") < count:
        assert (seen, trigger.done.is_set()) == ([], False)
        return
    assert trigger.done.is_set()
    (arrived,) = seen
    begin = len(b"COMMIT".join(before))
    if lets_through:
        assert len(arrived) == begin + len(b"COMMIT")
    else:  # What came in an earlier piece had gone.
        assert begin <= len(arrived) < begin + len(b"COMMIT")
        assert len(arrived) == begin or len(arrived) in [
            sum(map(len, pieces[:n])) for n in range(len(pieces))
        ]


def test_two_triggers_at_the_same_offset_both_fire() -> None:
    ways, done = NetworkFaults(), list[str]()
    ways.triggers = [
        Trigger(THERE, b"ab", 1, lambda *_: done.append("one"), lets_through=True),
        Trigger(THERE, b"b", 1, lambda *_: done.append("other"), lets_through=True),
        Trigger(THERE, b"cd", 1, lambda *_: done.append("third"), lets_through=False),
    ]
    relay_chunks(ways, [b"abcd"], [])
    assert done == ["one", "other", "third"]
