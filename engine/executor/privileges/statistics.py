"""Statistics describe all rows of a table, so they are refused to a role that may see only some of them."""

from __future__ import annotations

from ...access.principal import Principal
from ...access.privileges import TablePrivilege
from ...access.roles import RELATION
from ...catalog import objects
from ...catalog.model import Catalog
from ...sharding import DirectoryStrategy, RangeStrategy
from ...types import fold
from .refusals import denied
from .uses import Call, Trace

READING_STATISTICS = frozenset({"stats", "vector_type", "bitstring_agg"})
_WITH_COLUMN_VALUES = frozenset({"statistics", "storage_info", "pragma_storage_info"})
_WITH_VALUES = _WITH_COLUMN_VALUES | {"advice", "shard_load", "view_suggestions"}
_WITH_BOUNDS = (RangeStrategy, DirectoryStrategy)


def reads_statistics(call: Call) -> bool:
    """Return whether a call reads statistics. `bitstring_agg` takes its bounds from them unless it is given some."""
    return fold(call.name[-1]) in READING_STATISTICS and len(call.constants) < 3


def check_statistics(catalog: Catalog, trace: Trace) -> None:
    """Raise ProgrammingError (42501) if a role reads statistics in a statement on something that it sees only in part.

    Arguments are not bound, so every relation of the statement counts. The owner of a view may publish statistics of
    the tables that it can read.
    """
    for role, function in sorted(trace.statistics_calls):
        hidden = trace.filtered_sources | {
            relation[2]
            for _, relation, privilege in trace.relations
            if privilege is TablePrivilege.SELECT
            and (
                not catalog.access.has_table_privilege(role, relation, privilege)
                # A view's owner may bypass the policies. Where they do apply, their rewrite refuses the function.
                or (catalog.access.policies_apply(role, relation) and relation not in trace.protected)
            )
        }
        if hidden:
            raise denied(
                f'permission denied for function {function}, which could show hidden values of "{min(hidden)}"',
                hint="Use min(), max() or SUMMARIZE, and give bitstring_agg() its bounds.",
            )


def check_shows_no_values(catalog: Catalog, principal: Principal, name: str) -> None:
    """Raise ProgrammingError (42501) if a system table or pragma could show values that are hidden from a role."""
    restricted = catalog.access.restricted_tables(principal.name)
    tables = filter(None, (catalog.listed_table(*table[1:]) for table in restricted))
    has_bounds = name in ("tables", "shards", "definitions") and any(
        isinstance(table.strategy, _WITH_BOUNDS) for table in tables
    )
    has_unreadable = name in _WITH_COLUMN_VALUES and not all(
        principal.has_table_privilege((RELATION, *table.key), TablePrivilege.SELECT)
        for table in catalog.listed_tables()
        if table.key[0] != objects.SCHEMA
    )
    if has_bounds or has_unreadable or (restricted and name.removeprefix("all_") in _WITH_VALUES):
        raise denied(
            f"permission denied for {name}, which could show values that are hidden from this role",
            hint="Use a role that can read all rows and columns. information_schema lists the tables.",
        )
