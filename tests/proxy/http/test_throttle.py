"""How fast one address is answered."""

from __future__ import annotations

from duckraft.proxy.http.throttle import BURST, MAX_DELAY_S, REQUESTS_PER_S, Throttle


def test_who_asks_without_a_pause_waits_and_others_do_not() -> None:
    pace = Throttle()
    waits = [pace.wait_s("scraper", 100.0) for _ in range(BURST + 20)]
    assert waits[:BURST] == [0.0] * BURST
    assert round(waits[-1] * REQUESTS_PER_S) == 20
    assert pace.wait_s("browser", 100.0) == 0.0
    assert pace.wait_s("scraper", 200.0) == 0.0


def test_nobody_waits_for_ever() -> None:
    pace = Throttle()
    assert max(pace.wait_s("prober", 100.0) for _ in range(10_000)) == MAX_DELAY_S


def test_it_forgets_those_who_have_stopped_asking() -> None:
    pace = Throttle()
    for number in range(5000):
        pace.wait_s(str(number), float(number))
    assert len(pace._due_s) <= 1001
