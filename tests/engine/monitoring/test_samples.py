"""Recent statements are sampled."""

from __future__ import annotations

from collections import Counter

import pytest

from duckraft.engine.monitoring.samples import Samples


def rates(samples: Samples, now: float) -> Counter[str]:
    found: Counter[str] = Counter()
    for sample in samples.taken(now):
        found[sample.statement] += sample.rate
    return found


def test_a_light_load_is_fully_sampled_and_expires_after_a_minute() -> None:
    samples = Samples()
    for at in range(100, 130):
        samples.add("ab"[at % 2], None, at)
    assert rates(samples, 130) == {"a": pytest.approx(0.5), "b": pytest.approx(0.5)}
    assert samples.taken(190) == []


def test_a_heavy_load_gives_a_small_unbiased_sample() -> None:
    samples = Samples()
    for count in range(120_000):
        samples.add("ab"[count % 2] + "xy"[count % 10_000 >= 2500], None, 100 + count / 2000)
    found = rates(samples, 160)
    assert len(samples.taken(160)) == 480
    assert found.total() == pytest.approx(2000)
    assert found["ax"] + found["ay"] == pytest.approx(1000, abs=250)
    assert found["ax"] + found["bx"] == pytest.approx(500, abs=220)


def test_large_parameters_are_not_copied() -> None:
    samples, parameters = Samples(), [7, "x" * 1000, [1]]
    samples.add("a" * 10_000, parameters, 100)
    parameters[0] = 8
    (sample,) = samples.taken(100)
    assert len(sample.statement) == 2048
    assert [type(value) for value in sample.parameters] == [int, object, object]
    assert sample.parameters[0] == 7


def test_sampling_restarts_when_the_clock_is_set_back() -> None:
    samples = Samples()
    samples.add("a", None, 10_000)
    for at in range(100, 120):
        samples.add("b", None, at)
    assert rates(samples, 120) == {"b": pytest.approx(1)}
