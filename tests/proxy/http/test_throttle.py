"""Requests are throttled per address."""

from __future__ import annotations

from duckraft.proxy.http.throttle import BURST, MAX_DELAY_S, REQUESTS_PER_S, Throttle


def test_only_the_flooding_address_is_delayed() -> None:
    pace = Throttle()
    waits = [pace.wait_s("scraper", 100.0) for _ in range(BURST + 20)]
    assert waits[:BURST] == [0.0] * BURST
    assert round(waits[-1] * REQUESTS_PER_S) == 20
    assert pace.wait_s("browser", 100.0) == 0.0
    assert pace.wait_s("scraper", 200.0) == 0.0


def test_the_delay_is_bounded() -> None:
    pace = Throttle()
    assert max(pace.wait_s("prober", 100.0) for _ in range(10_000)) == MAX_DELAY_S


def test_idle_addresses_are_forgotten() -> None:
    pace = Throttle()
    for number in range(5000):
        pace.wait_s(str(number), float(number))
    assert len(pace._due_s) <= 1001
