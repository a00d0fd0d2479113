"""Sequelize's `sync()` creates tables and preserves existing ones, and its models write and read rows."""

from __future__ import annotations

import json

from tests.clients.javascript import run_javascript
from tests.clients.programs import Server


def test_sync_preserves_tables_and_models_use_them(server: Server) -> None:
    found = json.loads(run_javascript("sequelize.js", server))
    assert (found["ids"], found["isNew"], found["names"]) == ([2, 3], True, ["Ada", "Bob", "Di"])
    assert found["found"] == [
        {
            "id": 1,
            "name": "Ada",
            "email": "a@b",
            "fee": "12.50",
            "active": True,
            "settings": {"a": [1]},
            "tags": ["x", "y"],
            "born": "1815-12-10",
            "mood": "happy",
            "Visits": [{"note": "first", "left": "1970-01-01T00:00:00.000Z"}],
        }
    ]
    types = found["types"]
    assert (types["name"], types["settings"], types["tags"]) == ("CHARACTER VARYING(50)", "JSONB", "ARRAY")
    assert sorted(found["moods"]) == ["happy", "sad"]
    assert sorted(found["indexes"]) == [["Members_pkey", True, ["id"]], ["members_email", True, ["email"]]]
