"""A client is never given an address that it would resolve to a different machine."""

from __future__ import annotations

import pytest

from duckraft.engine.cluster.partitions.addresses import reachable


@pytest.mark.parametrize(
    ("listened", "host", "is_same_host", "expected"),
    [
        (["127.0.0.1:5433"], "127.0.0.1", True, "127.0.0.1:5433"),
        (["127.0.0.1:5433"], "192.0.2.1", False, None),
        (["localhost:5433", "[::1]:5433", "192.0.2.7:6000"], "192.0.2.1", False, "192.0.2.7:6000"),
        (["0.0.0.0:5433"], "db1.example.org", False, "db1.example.org:5433"),
        (["[::]:5433"], "[2001:db8::1]", False, "[2001:db8::1]:5433"),
        (["0.0.0.0:5433"], "127.0.0.1", False, None),
        (["unix:/run/duckraft"], "192.0.2.1", True, None),
    ],
)
def test_the_advertised_address_is_valid_for_the_client(listened, host, is_same_host, expected):
    assert reachable(listened, host, is_same_host=is_same_host) == expected
