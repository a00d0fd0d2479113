"""A name search finds the tables that SQL may read at the gateway, directly or through views and macros.

It never misses a table: the SQL must contain its name, or that of a view or macro that does. SQL that constructs names
at run time is assumed to read everything.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable

from ...catalog.model import Catalog
from ...catalog.objects import Table
from ...types import fold

_READING = ("VIEW", "MACRO", "MACRO TABLE")
_DYNAMIC_SQL = re.compile(r"""\bquery(?:_table)?["']?[^!-~]*+(?:\(|/\*|--)|serialized_sql""")
"""`query`, `query_table` and `json_execute_serialized_sql` take strings that may be built at run time.

Only a call counts, since `query` is also a usual name for a column. A comment may hide its parenthesis.
"""
_PLAIN = re.compile(r"[^\"'\\]*")
"""Such a name has only one spelling apart from its case, even inside quotes and strings."""


def has_dynamic_sql(text: str) -> bool:
    """Return whether the SQL may run other SQL that it builds or gets as a parameter."""
    return _DYNAMIC_SQL.search(text.lower()) is not None


def reachable_tables(text: str, catalog: Catalog, tables: Iterable[Table]) -> list[Table]:
    """Return those of `tables` that the SQL may read, directly or through the catalog's views and macros."""
    may_use = name_matcher(text, catalog)
    return [table for table in tables if may_use(table.name)]


def name_matcher(text: str, catalog: Catalog) -> Callable[[str], bool]:
    """Return a predicate for whether the SQL may use a name, directly or through the catalog's views and macros."""
    sql = fold(text)
    waiting = [definition for definition in catalog.definitions if definition.kind in _READING]
    while found := [definition for definition in waiting if _may_contain(sql, definition.name)]:
        sql = "\n".join([sql, *(fold(definition.sql) for definition in found)])
        waiting = [definition for definition in waiting if definition not in found]
    everything = has_dynamic_sql(sql)
    return lambda name: everything or _may_contain(sql, name)


def _may_contain(sql: str, name: str) -> bool:
    """Return whether lowercase SQL may contain a name."""
    if not _PLAIN.fullmatch(name):
        return True
    name = fold(name)
    # Try a substring search first: a catalog may have ten thousand names, and each pattern must be compiled.
    # An incremental view reads the deltas of a table `t` under the alias `"t #0"`.
    return name in sql and re.search(rf'(?<!\w){re.escape(name)}(?!\w| #\d+")', sql) is not None
