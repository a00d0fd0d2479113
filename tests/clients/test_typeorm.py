"""TypeORM's schema synchronization at startup preserves rows, and detects no changes."""

from __future__ import annotations

import json

from tests.clients.javascript import run_javascript
from tests.clients.programs import Server


def test_a_second_start_changes_nothing(server: Server) -> None:
    found = json.loads(run_javascript("typeorm.js", server))
    assert found["changes"] == []
    ada, alan = found["guests"]
    assert (ada["id"], ada["name"], ada["country"], ada["settings"]) == (1, "Ada", "AT", {"a": 1})
    assert (float(ada["rate"]), ada["weight"], ada["codes"]) == (0.00001234, 123456789.123, ["abc"])
    assert (alan["id"], alan["balance"], alan["tags"]) == (2, "12.50", ["x", "y"])
