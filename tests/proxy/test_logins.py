"""Login throttling groups addresses, and counts only real attempts."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.proxy.logins import Logins
from duckraft.proxy.rate_limit import FREE_FAILURES_OF_USER

WRONG = OperationalError("wrong", sqlstate="28P01")


@pytest.fixture
def log_ins() -> Iterator[Logins]:
    with Database.open(shards=1) as database:
        yield Logins(database, now=lambda: 0.0)


def is_throttled(log_ins: Logins, address: str) -> bool:
    try:
        log_ins.check_rate("bob", address)
    except Error:
        return True
    return False


@pytest.mark.parametrize(
    ("one", "other", "are_one"),
    [
        ("192.0.2.1:1", "192.0.2.1:2", True),
        ("192.0.2.1:1", "192.0.2.2:1", False),
        ("[2001:db8::1]:1", "[2001:db8::ffff:2]:1", True),
        ("[2001:db8::1]:1", "[2001:db8:0:1::1]:1", False),
        ("[fe80::1%eth0]:1", "[fe80::2%eth0]:1", True),
        ("[::ffff:192.0.2.1]:1", "192.0.2.1:1", True),
        ("", "", True),
    ],
)
def test_addresses_are_grouped_by_customer_network(
    log_ins: Logins, one: str, other: str, are_one: bool
) -> None:
    for _ in range(FREE_FAILURES_OF_USER):
        log_ins.failed("bob", one, WRONG)
    assert is_throttled(log_ins, one)
    assert is_throttled(log_ins, other) == are_one


def test_an_early_retry_does_not_extend_the_delay(log_ins: Logins) -> None:
    for _ in range(FREE_FAILURES_OF_USER):
        log_ins.failed("bob", "192.0.2.1:1", WRONG)
    hints = set()
    for _ in range(10):
        with pytest.raises(OperationalError) as raised:
            log_ins.check_rate("bob", "192.0.2.1:1")
        log_ins.failed("bob", "192.0.2.1:1", raised.value)
        hints.add(raised.value.hint)
    assert len(hints) == 1
