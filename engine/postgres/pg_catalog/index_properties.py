"""These macros report the properties of indexes, which the catalog presents as B-trees."""

from __future__ import annotations

from .contents import INDEX_METHOD
from .layout import SCHEMA as S

_OPTIONS = "duckraft_options[the_column]"
_COLUMN_PROPERTIES = {
    "asc": f"{_OPTIONS} & 1 = 0",
    "desc": f"{_OPTIONS} & 1 = 1",
    "nulls_first": f"{_OPTIONS} & 2 = 2",
    "nulls_last": f"{_OPTIONS} & 2 = 0",
    "distance_orderable": "false",
    **dict.fromkeys(("orderable", "returnable", "search_array", "search_nulls"), "true"),
}
_INDEX_PROPERTIES = dict.fromkeys(("clusterable", "index_scan", "bitmap_scan", "backward_scan"), "true")
_METHOD_PROPERTIES = dict.fromkeys(
    ("can_order", "can_unique", "can_multi_col", "can_exclude", "can_include"), "true"
)


def _property(properties: dict[str, str]) -> str:
    """Return SQL for the value of the property that `the_name` names, which is NULL for an unknown one."""
    cases = " ".join(f"WHEN '{name}' THEN {value}" for name, value in properties.items())
    return f"CASE lower(the_name) {cases} END"


PROPERTY_MACROS = {
    "pg_index_column_has_property": (
        (
            "the_oid, the_column, the_name",
            f"(SELECT {_property(_COLUMN_PROPERTIES)} FROM {S}.look_indexes"
            " WHERE duckraft_oid = the_oid AND the_column BETWEEN 1 AND len(duckraft_options))",
        ),
    ),
    "pg_index_has_property": (
        (
            "the_oid, the_name",
            f"(SELECT {_property(_INDEX_PROPERTIES)} FROM {S}.look_indexes WHERE duckraft_oid = the_oid)",
        ),
    ),
    "pg_indexam_has_property": (
        ("the_oid, the_name", f"CASE WHEN the_oid = {INDEX_METHOD} THEN {_property(_METHOD_PROPERTIES)} END"),
    ),
}
