"""Creates tables as earlier releases did, with DuckDB's keys and indexes on their shards."""

from __future__ import annotations

from contextlib import AbstractContextManager
from unittest.mock import patch

from duckraft.engine.gateway import table_format


def legacy_tables() -> AbstractContextManager[object]:
    """Return a context in which the databases of this process create legacy tables. It also works as a decorator."""
    return patch.object(table_format, "allows_bare_shards", lambda _: False)
