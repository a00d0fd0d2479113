"""This module adds the affected tables and shards to the error about an unreachable group.

`gateway/services/groups.py` detects the failure and names the group.
"""

from __future__ import annotations

from contextlib import suppress

from ....admin.system_tables.grouped import groups_of, holds
from ....errors import Error
from ....executor.context import Context
from ....parser.statement import Statement
from .named_tables import named


def tell_missing(context: Context, statement: Statement, error: Error) -> None:
    """If an error names a group, add the statement's shards in that group to its detail."""
    with suppress(Error):  # The original error is more useful.
        shards = [
            f"shard {number} of {one.table.name} ({holds(one, group)})"
            for one in named(context, statement)
            for number, group in enumerate(groups_of(one))
            if f'the group "{group}"' in error.message
        ]
        told = f"The group stores {', '.join(dict.fromkeys(shards))}."
        if shards and told not in (error.detail or ""):  # A nested statement may have added it.
            error.detail = f"{error.detail or ''}\n{told}".strip()
