"""Only clients with failed logins are delayed."""

from __future__ import annotations

from duckraft.engine.errors import OperationalError
from duckraft.proxy.rate_limit import FREE_FAILURES_OF_ADDRESS, FREE_FAILURES_OF_USER, RateLimit


class Clock:
    now = 100.0

    def __call__(self) -> float:
        return self.now


def limited(limit: RateLimit, user: str, address: str) -> bool:
    try:
        limit.check(user, address)
    except OperationalError as error:
        return error.sqlstate == "28000"
    return False


def test_the_delay_grows_with_each_failure_up_to_a_minute() -> None:
    clock = Clock()
    limit = RateLimit(clock)
    waits = []
    for _ in range(12):
        limit.failed("bob", "h")
        began = clock.now
        while limited(limit, "bob", "h"):
            clock.now += 0.5
        waits.append(clock.now - began)
    assert waits[: FREE_FAILURES_OF_USER - 1] == [0.0] * (FREE_FAILURES_OF_USER - 1)
    assert waits == sorted(waits)
    assert waits[FREE_FAILURES_OF_USER - 1] == 1.0
    assert waits[-1] == 60.0


def test_other_clients_are_not_delayed() -> None:
    limit = RateLimit(Clock())
    for _ in range(FREE_FAILURES_OF_USER):
        limit.failed("bob", "h")
    assert limited(limit, "BOB", "h")
    assert not limited(limit, "bob", "elsewhere")
    assert not limited(limit, "amy", "h")


def test_an_address_that_guesses_names_waits_for_every_user() -> None:
    limit = RateLimit(Clock())
    for number in range(FREE_FAILURES_OF_ADDRESS):
        limit.failed(f"user{number}", "h")
    assert limited(limit, "amy", "h")


def test_success_resets_the_failure_count() -> None:
    limit = RateLimit(Clock())
    for _ in range(FREE_FAILURES_OF_USER):
        limit.failed("bob", "h")
    limit.succeeded("bob", "h")
    assert not limited(limit, "bob", "h")


def test_failures_are_forgotten_after_a_while_and_bounded() -> None:
    clock = Clock()
    limit = RateLimit(clock)
    for number in range(30_000):
        limit.failed("bob", f"h{number}")
    for _ in range(10):
        limit.failed("bob", "h")
    clock.now += 601
    assert not limited(limit, "bob", "h")
    assert len(limit._failures) <= 10_000
