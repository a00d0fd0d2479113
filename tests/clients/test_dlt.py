"""dlt loads data through its `postgres` destination. DUCKRAFT_DLT_PYTHON names a Python that has dlt."""

from __future__ import annotations

import json
import os
from pathlib import Path

from tests.clients.programs import DATABASE, USER, Server, missing, program
from tests.clients.tools.place import Place


def test_a_pipeline_loads_in_each_write_disposition(server: Server, tmp_path: Path) -> None:
    python = program(os.environ.get("DUCKRAFT_DLT_PYTHON") or missing("dlt"))
    url = f"postgresql://{USER}:unused@{server.host}:{server.port}/{DATABASE}"
    settings = {"RUNTIME__DLTHUB_TELEMETRY": "false", "DLT_DATA_DIR": str(tmp_path), "PGTZ": "UTC"}
    place = Place(server.host, server.port, USER, DATABASE, "", tmp_path)
    printed = place.run(python, "-P", str(Path(__file__).with_name("dlt_pipeline.py")), url, more=settings)
    values = [
        'it\'s a \\ "b"\n',
        "1.250000000",
        0.1,
        True,
        "2026-01-02 03:04:05.000006+00:00",
        "2026-01-02",
        "03:04:05",
    ]
    first = [1, *values, "00ff", {"a": ["b'"]}]
    assert json.loads(printed.splitlines()[-1]) == {
        "first": [first],
        "append": [first, [2, *values, None, {"a": ["b'"]}]],
        "evolve": [[1, None, None], [2, None, None], [3, "Oslo", "?"]],
        "replace": [[4]],
        "merge": [[1, "a"], [2, "d"], [3, "e"]],
        "restored": True,
    }
