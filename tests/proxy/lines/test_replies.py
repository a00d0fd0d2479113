"""Error replies use classes that clients know."""

from __future__ import annotations

import json

from duckraft.engine.cluster.replication.failures import not_primary
from duckraft.engine.errors import OperationalError
from duckraft.proxy.client.login import error_of
from duckraft.proxy.lines import replies


def test_an_unknown_error_class_maps_to_the_nearest_known_one() -> None:
    arrived = error_of(json.loads(replies.error(1, not_primary("it hands over")))["error"])
    assert (type(arrived), arrived.sqlstate) == (OperationalError, "57P03")
