"""The sample of statements."""

from __future__ import annotations

from collections import Counter

import pytest

from duckraft.engine.monitoring.samples import Samples


def rates(samples: Samples, now: float) -> Counter[str]:
    found: Counter[str] = Counter()
    for sample in samples.taken(now):
        found[sample.statement] += sample.rate
    return found


def test_few_statements_are_all_there_and_leave_after_a_minute() -> None:
    samples = Samples()
    for at in range(100, 130):
        samples.add("ab"[at % 2], None, at)
    assert rates(samples, 130) == {"a": pytest.approx(0.5), "b": pytest.approx(0.5)}
    assert samples.taken(190) == []


def test_of_many_the_sample_is_small_and_fair_to_turns_and_to_the_beginning() -> None:
    samples = Samples()
    for count in range(120_000):
        samples.add("ab"[count % 2] + "xy"[count % 10_000 >= 2500], None, 100 + count / 2000)
    found = rates(samples, 160)
    assert len(samples.taken(160)) == 480
    assert found.total() == pytest.approx(2000)
    assert found["ax"] + found["ay"] == pytest.approx(1000, abs=250)
    assert found["ax"] + found["bx"] == pytest.approx(500, abs=220)


def test_parameters_are_copied_without_what_is_large() -> None:
    samples, parameters = Samples(), [7, "x" * 1000, [1]]
    samples.add("a" * 10_000, parameters, 100)
    parameters[0] = 8
    (sample,) = samples.taken(100)
    assert len(sample.statement) == 2048
    assert [type(value) for value in sample.parameters] == [int, object, object]
    assert sample.parameters[0] == 7


def test_it_begins_again_when_the_clock_is_set_back() -> None:
    samples = Samples()
    samples.add("a", None, 10_000)
    for at in range(100, 120):
        samples.add("b", None, at)
    assert rates(samples, 120) == {"b": pytest.approx(1)}
