"""Legacy tables are created as in earlier releases, with DuckDB's keys and indexes on their shards."""

from __future__ import annotations

import json
from contextlib import AbstractContextManager
from dataclasses import replace
from unittest.mock import patch

from duckraft.engine.catalog.model import Catalog
from duckraft.engine.catalog.store import encode
from duckraft.engine.gateway.schema import table_format


def legacy_tables() -> AbstractContextManager[object]:
    """Return a context in which the databases of this process create legacy tables. It also works as a decorator."""
    return patch.object(table_format, "allows_bare_shards", lambda _: False)


def format_without_tables(catalog: Catalog) -> int:
    """Return the format version that a catalog needs without its tables, whose keys would require the newest."""
    return int(json.loads(encode(replace(catalog, tables={})))["format"])
