"""The result cache checks in one parallel round trip whether the groups that a query reads have changed."""

from __future__ import annotations

from collections.abc import Hashable

from ....catalog.distributed import groups_for
from ....errors import Error, QueryCanceledError
from ....executor.context import Context
from ....node_requests import DataVersion
from ....parser.statement import Statement
from ....tasks import complete_all
from ....types import Parameters
from ..names.named_tables import distributed_tables_of
from .group_plans import cached_group


def data_versions(context: Context, statement: Statement, parameters: Parameters) -> Hashable | None:
    """Fetch the data version of each group that a query reads, by which cached results are validated.

    Return None if the query reads no distributed table, or a group cannot report its version.
    """
    if not (tables := distributed_tables_of(context, statement)):
        return None
    routed = cached_group(context, tables, statement.text, parameters)
    groups, sessions = groups_for(tables) if routed is None else [routed], context.nodes.in_groups()
    try:
        versions = complete_all(
            [sessions.value(group, DataVersion(), is_harmless=True) for group in sorted(set(groups))]
        )
    except QueryCanceledError:
        raise
    except Error:  # The query reports it, if it needs that group.
        return None
    return None if None in versions else tuple(versions)
