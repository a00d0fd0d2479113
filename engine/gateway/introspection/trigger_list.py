"""A constant view lists duckraft's triggers, which DuckDB does not know, for `duckdb_triggers()`."""

from __future__ import annotations

import json
from collections.abc import Sequence

from ...catalog.triggers import Trigger
from ...types import fold, quote_string
from ..default_database import HOME
from ..schema.fixed_names import SCHEMA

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
            "schema_name": trigger.definition.schema,
            "trigger_name": trigger.parts.name,
            "trigger_oid": _FIRST_OID + number,
            "table_name": trigger.parts.table[-1],
            "action_timing": trigger.parts.timing,
            "event_manipulation": trigger.parts.event,
            "columns": trigger.parts.columns,
            "for_each": "ROW" if trigger.parts.for_each_row else "STATEMENT",
            "sql": trigger.definition.shown,
        }
        for number, trigger in enumerate(
            sorted(triggers, key=lambda trigger: (trigger.table, fold(trigger.parts.name)))
        )
    ]
    listed = f"system.main.from_json({quote_string(json.dumps(rows))}, {quote_string(json.dumps(_SHAPE))})"
    return f"CREATE OR REPLACE VIEW {VIEW} AS SELECT unnest(one) FROM (SELECT unnest({listed}) AS one)"
