"""What a statement lacks when a group cannot be reached: its error tells the tables and shards, besides the group.

Leaves to others: noticing it, and naming the group (`gateway/services/groups.py`).
"""

from __future__ import annotations

from contextlib import suppress

from ....admin.system_tables.grouped import groups_of, holds
from ....errors import Error
from ....executor.context import Context
from ....parser.statement import Statement
from .named_tables import named


def tell_missing(context: Context, statement: Statement, error: Error) -> None:
    """Add to an error what the group that it is about, if any, has of the statement's tables."""
    with suppress(Error):  # The error that there is says more than this one.
        shards = [
            f"shard {number} of {one.table.name} ({holds(one, group)})"
            for one in named(context, statement)
            for number, group in enumerate(groups_of(one))
            if f'the group "{group}"' in error.message
        ]
        told = f"The group stores {', '.join(dict.fromkeys(shards))}."
        if shards and told not in (error.detail or ""):  # A statement may run others.
            error.detail = f"{error.detail or ''}\n{told}".strip()
