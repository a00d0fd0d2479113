"""Rails' ActiveRecord connects with its defaults, migrates, uses its models and dumps the schema, as on PostgreSQL."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

from tests.clients.programs import Server, environment, missing, program

RAILS = Path(__file__).parent / "rails"


def test_a_project_migrates_and_dumps_its_schema(server: Server) -> None:
    command = [program("ruby"), str(RAILS / "project.rb"), server.host, str(server.port)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, env=environment())
    if "LoadError" in done.stderr:
        missing("ActiveRecord with the gem pg")
    assert done.returncode == 0, done.stderr
    found = json.loads(done.stdout)
    assert found["read"] == {
        "title": "draft",
        "meta": {"tags": ["a"]},
        "labels": ["x", "y z"],
        "scores": [1, 2],
        "status": -1,
        "weight": 0.5,
        "due": "2030-01-01",
        "views": 3,
        "reading_time": 91800,
        "cover": [0, 255],
        "fee": "9.5",
        "name": "it's me",
        "counts": {"ada@example.org": 1},
        "left": 0,
    }
    # The file is what the project dumps from PostgreSQL 15, after the list of extensions.
    assert found["schema"][found["schema"].index("  create_table") :] == (RAILS / "tables.txt").read_text()
