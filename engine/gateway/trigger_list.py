"""This module lists duckraft's triggers, which DuckDB does not know, in a constant view for `duckdb_triggers()`."""

from __future__ import annotations

import json
from collections.abc import Sequence

from ..catalog.triggers import Trigger
from ..types import fold, quote_string
from .fixed_names import SCHEMA
from .home import HOME

VIEW = f"{HOME}.{SCHEMA}.triggers"

_FIRST_OID = 1 << 32
"""Trigger OIDs start above all of DuckDB's."""
_TEXTS = (
    "schema_name",
    "trigger_name",
    "table_name",
    "action_timing",
    "event_manipulation",
    "for_each",
    "sql",
)
_SHAPE = [{**dict.fromkeys(_TEXTS, "VARCHAR"), "columns": ["VARCHAR"], "trigger_oid": "BIGINT"}]


def view_sql(triggers: Sequence[Trigger]) -> str:
    """Return the CREATE VIEW that lists these triggers for `duckdb_triggers()`.

    It omits the columns that are joined in from `duckdb_schemas()`.
    """
    rows = [
        {
            "schema_name": one.definition.schema,
            "trigger_name": one.parts.name,
            "trigger_oid": _FIRST_OID + number,
            "table_name": one.parts.table[-1],
            "action_timing": one.parts.timing,
            "event_manipulation": one.parts.event,
            "columns": one.parts.columns,
            "for_each": "ROW" if one.parts.for_each_row else "STATEMENT",
            "sql": one.definition.shown,
        }
        for number, one in enumerate(sorted(triggers, key=lambda one: (one.table, fold(one.parts.name))))
    ]
    listed = f"system.main.from_json({quote_string(json.dumps(rows))}, {quote_string(json.dumps(_SHAPE))})"
    return f"CREATE OR REPLACE VIEW {VIEW} AS SELECT unnest(one) FROM (SELECT unnest({listed}) AS one)"
