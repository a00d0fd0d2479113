"""The logs of several groups merge correctly in simulated histories with clock skew and archive lag."""

from __future__ import annotations

import itertools
from collections import Counter
from random import Random

import pytest

from duckraft.engine.archive.objects import Objects
from duckraft.engine.archive.records import Encoder, Kind
from duckraft.engine.archive.timeline import Segment, Timeline
from duckraft.engine.catalog.capture import DECISIONS_TABLE, PREPARED_TABLE
from duckraft.engine.cdc.stream import logs
from duckraft.engine.errors import OperationalError
from duckraft.engine.storage.operations import CAPTURED, Operation, encode
from duckraft.engine.transactions.distributed.names import name_for
from duckraft.engine.transactions.distributed.steps import HOME

GROUPS = (HOME, "a", "b", "c")
WANTED = (HOME, "b", "c")
"""The subscriber has no table in the group that decides most."""


class Group:
    """A `Group` is a log with its own clock, whose coarse ticks make timestamps collide across groups."""

    def __init__(self, objects, name, skew_us):
        self.timeline = Timeline(objects, name or "home")
        self.time_us = skew_us
        self.versions, self.locked = Counter(), set()
        self._records, self._position, self._shipped = Encoder(), 0, 0
        self.ship()

    def commit(self, *captured):
        self.time_us, self._position = self.time_us + 1, self._position + 1
        body = encode([Operation(CAPTURED, [*table, [row]]) for table, row in captured])
        self._records.add((self._position, self.time_us, Kind.COMMIT, str(self._position), [(0, body)]))

    def ship(self):
        self.time_us += 1
        segment = Segment(self._shipped, self._position, self.time_us)
        self.timeline.objects.put(self.timeline.key(segment), self._records.take())
        self._shipped = self._position


def transaction(random, groups, number, committed):
    """Increment one key in each of some groups, yielding to other transactions. Messages carry timestamps."""
    names, time_us, rows = sorted(random.sample(GROUPS, random.randint(1, 3))), 0, {}

    def visit(name):
        groups[name].time_us = max(groups[name].time_us, time_us)
        return groups[name]

    for name in names:
        key = random.randrange(2)
        while key in groups[name].locked:
            yield
        visit(name).locked.add(key)
        rows[name], time_us = (1, number, key, groups[name].versions[key]), groups[name].time_us
        yield
    decider = next((one for one in names if one != HOME), HOME)
    others = [one for one in names if one != decider]
    id_ = name_for(str(number), decider, others, None)
    marks = {one: [(PREPARED_TABLE, (-1, id_))] for one in others}
    marks[decider] = [(DECISIONS_TABLE, (1, id_, True, None))] * bool(others)
    for name in (decider, *random.sample(others, len(others))):
        visit(name).commit((("main", "t"), rows[name]), *marks[name])
        time_us = groups[name].time_us
        groups[name].versions[rows[name][2]] += 1
        groups[name].locked.remove(rows[name][2])
        yield from range(random.choice((1, 1, 20)))
    committed[number] = len(set(names) & set(WANTED))


def check(seed, folder):
    random, objects = Random(seed), Objects.open(str(folder / str(seed)))
    objects.create()
    groups = {name: Group(objects, name, random.randrange(1, 30)) for name in GROUPS}
    committed, parts, versions, position, merged = {}, Counter(), Counter(), 0, None

    def read():
        nonlocal position, merged
        if merged is None or random.random() < 0.1:
            opened = {
                name: logs.Log(name, one.timeline, None, position, folder, is_time=True)
                for name, one in groups.items()
            }
            merged = logs.MergedLogs(opened[HOME], position, "", folder, pytest.fail)
            merged.logs = opened
        while (firsts := merged.peek(None)) and (taken := merged.take_commits(firsts, WANTED)) is not None:
            captured = ((one.log, some) for one in taken for some in one.captured())
            rows = [
                (name, *logs.values_of(one)[0])
                for name, one in captured
                if logs.table_of(one) == ("main", "t")
            ]
            assert not parts.keys() & {row[2] for row in rows}, "a transaction comes in pieces, or twice"
            for name, _, number, key, version in rows:
                assert versions[name, key] == version, "a write comes out of order"
                versions[name, key] += 1
                parts[number] += 1
        position = merged.position

    waiting = (transaction(random, groups, number, committed) for number in range(30))
    running = list(itertools.islice(waiting, 4))
    while running:
        if next(one := random.choice(running), StopIteration) is StopIteration:
            running = [other for other in running if other is not one] + list(itertools.islice(waiting, 1))
        if random.random() < 0.1:
            groups[random.choice(GROUPS)].ship()
            read()
    end_us = max(one.time_us for one in groups.values())
    for one in groups.values():
        one.time_us = end_us
        one.ship()
    for _ in GROUPS:  # A log that is in the middle of a segment looks for new ones only at the next call.
        read()
    assert parts == Counter(committed)


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("seed", range(40))
def test_each_transaction_is_emitted_once_whole_and_after_its_dependencies(tmp_path, seed):
    check(seed, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("target", "name", "fault"),
    [
        (logs, "prepared_in", lambda _: []),
        (logs.Log, "horizon", property(lambda log: log.entries[0].key if log.entries else log._reached + 6)),
    ],
    ids=["parts are not awaited", "a lagging log is not awaited"],
)
def test_a_planted_fault_is_found(tmp_path, monkeypatch, target, name, fault):
    def check_some():
        for seed in range(20):
            check(seed, tmp_path)

    monkeypatch.setattr(target, name, fault)
    with pytest.raises((AssertionError, OperationalError)):
        check_some()
