"""The error about an unreachable group is extended with the affected tables and shards.

`gateway/services/groups.py` detects the failure and names the group.
"""

from __future__ import annotations

from contextlib import suppress

from ....admin.system_tables.distributed import describe_group_keys, groups_of
from ....errors import Error
from ....executor.context import Context
from ....parser.statement import Statement
from .named_tables import distributed_tables_of


def add_missing_shards(context: Context, statement: Statement, error: Error) -> None:
    """If an error names a group, add the statement's shards in that group to its detail."""
    with suppress(Error):  # The original error is more useful.
        shards = [
            f"shard {number} of {distributed.table.name} ({describe_group_keys(distributed, group)})"
            for distributed in distributed_tables_of(context, statement)
            for number, group in enumerate(groups_of(distributed))
            if f'the group "{group}"' in error.message
        ]
        detail = f"The group stores {', '.join(dict.fromkeys(shards))}."
        if shards and detail not in (error.detail or ""):  # A nested statement may have added it.
            error.detail = f"{error.detail or ''}\n{detail}".strip()
