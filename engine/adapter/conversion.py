"""An empty DuckDB instance per process converts between data frames and rows.

Values thus match those of DuckDB's own client, even if the database is on a server. The conversions are in
`gateway/results/frames.py` and `dbapi/frame_registry.py`.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import cache, lru_cache
from typing import TYPE_CHECKING

from ..types import Column, quote_identifier, quote_string
from . import duck

if TYPE_CHECKING:
    import pyarrow as pa


@contextmanager
def converter() -> Iterator[duck.Connection]:
    """Yield a connection to an empty DuckDB instance for data frame conversions, in one thread. Raises errors.Error."""
    with closing(_instance(os.getpid()).cursor()) as connection:
        yield connection


@cache
def _instance(process: int) -> duck.Connection:  # noqa: ARG001  (a forked child needs its own)
    """Return the process's empty DuckDB instance for conversions, opening it on first use."""
    return duck.open_instance()


@lru_cache(maxsize=256)
def exported_schema(columns: tuple[Column, ...], zone: str = "") -> pa.Schema:
    """Return the Arrow schema that DuckDB's client exports for these columns.

    `zone` overrides the time zone of the process. Raises errors.Error.
    """
    nulls = ", ".join(f"CAST(NULL AS {column.type}) AS {quote_identifier(column.name)}" for column in columns)
    with converter() as connection:
        if zone:
            duck.execute(connection, f"SET SESSION TimeZone = {quote_string(zone)}")
        relation = duck.relation(connection, f"SELECT {nulls}", None)
        with duck.open_export(connection, relation, 1) as reader:
            return reader.schema
