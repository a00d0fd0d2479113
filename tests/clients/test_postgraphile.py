"""PostGraphile 4 gets the answers in `node/postgraphile.json`, which are those of PostgreSQL 15."""

from __future__ import annotations

import json
from pathlib import Path

from tests.clients.javascript import run_javascript
from tests.clients.programs import Server


def test_a_schema_is_read_queried_and_mutated(server: Server) -> None:
    found = json.loads(run_javascript("postgraphile.js", server))
    assert found.pop("duplicate")[0] == "23505"
    assert found == json.loads((Path(__file__).parent / "node" / "postgraphile.json").read_text())
