"""Data ingestion: JSON, as lines and as an array."""

from pathlib import Path

import duckdb

Path("pets.json").write_text('[{"name": "Rex", "toys": ["ball"]}, {"name": "Mia", "toys": []}]')
Path("log.jsonl").write_text('{"level": 1}\n{"level": 3}\n')
print(duckdb.read_json("pets.json"))
print(duckdb.read_json("log.jsonl", columns={"level": "TINYINT"}).sum("level").fetchall())
