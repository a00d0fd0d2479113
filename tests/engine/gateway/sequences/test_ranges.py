"""Sessions draw serial values ahead only while they contend, and use none twice or late."""

import itertools

from duckraft.engine.gateway.sequences.ranges import LIFETIME_S, SequenceRanges


class Sequence:
    step = 5

    def __init__(self, *, is_busy):
        self.values, self.draws, self.last, self._is_busy = itertools.count(5, 5), 0, 0, is_busy

    def draw(self, count):
        values = [*itertools.islice(self.values, count)]
        self.draws, self.last = self.draws + 1, values[-1]
        return [*map(str, values)]

    def current(self):
        return next(self.values) if self._is_busy else self.last


def take(sessions, sequence, rounds, now_s=0.0):
    return [int(ranges.take("s", 1, now_s, sequence)[0]) for _ in range(rounds) for ranges in sessions]


def test_sessions_that_take_turns_get_consecutive_values():
    assert take([SequenceRanges(), SequenceRanges()], Sequence(is_busy=False), 100) == [*range(5, 1005, 5)]


def test_concurrent_sessions_draw_ranges_that_expire():
    sessions, sequence = [SequenceRanges(), SequenceRanges()], Sequence(is_busy=True)
    values = take(sessions, sequence, 1000)
    assert (len(set(values)), sessions[1].last_taken) == (2000, values[-1])
    assert sequence.draws < 100
    sequence.values = itertools.count(10**6, 5)
    assert [sessions[1].take_drawn("s", now_s) for now_s in (0, LIFETIME_S)] == [str(values[-1] + 5), None]
    assert take(sessions, sequence, 1, LIFETIME_S)[0] == 10**6
