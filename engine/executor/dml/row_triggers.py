"""The body of a trigger FOR EACH ROW, as one change for all rows.

That is how DuckDB runs it, too: what the body does for one row, it does not see for the next. DuckDB takes INSERTs and
DELETEs for bodies, and no others.
"""

from __future__ import annotations

from ...catalog.triggers import Trigger
from ...errors import InternalError
from ...gateway.gateway import Gateway
from ...parser.dml import ChangeParts, parse_change
from ...parser.insert import InsertParts, parse_insert
from ...types import quote_identifier
from .given_rows import typed_rows

_ROW = '"duckraft fired"'
_BODY = '"duckraft body"'


def for_all_rows(gateway: Gateway, trigger: Trigger, rows: str) -> str:
    """The change. rows: the table that has them."""
    body = trigger.parts.body
    row = "new" if trigger.parts.event == "INSERT" else "old"
    inserted = parse_insert(body)
    if inserted is not None:
        return _insert(gateway, inserted, f"{rows} AS {row}")
    deleted = parse_change(body)
    if deleted is None:
        raise InternalError(f"could not parse the body of {trigger}")
    # The row as one column, and beside it those of its columns that a bare name can mean in the body.
    own, fired = gateway.find_placed(deleted.target), gateway.find_placed(trigger.table[1:])
    taken = {row, *(column.name.lower() for column in own.columns)} if own else {row}
    columns = fired.columns if fired and deleted.source is None else ()
    bare = "".join(f", {quote_identifier(one.name)}" for one in columns if one.name.lower() not in taken)
    return _delete(deleted, body, f"(SELECT {_ROW} AS {row}{bare} FROM {rows} AS {_ROW}) AS {_ROW}")


def _insert(gateway: Gateway, parts: InsertParts, rows: str) -> str:
    target = ".".join(map(quote_identifier, parts.name))
    listed = "" if parts.columns is None else f"({', '.join(map(quote_identifier, parts.columns))})"
    head = f"{parts.verb} {target} {'BY NAME' * parts.by_name} {listed}"
    values = typed_rows(gateway, parts) if parts.is_values else None
    if values is None:
        return f"{head} SELECT {_BODY}.* FROM {rows}, LATERAL ({parts.query}\n) AS {_BODY}"
    # No join, which would compute `nextval` and `random` once for all rows that are alike.
    query = " UNION ALL ".join(f"SELECT {one} FROM {rows}" for one in values)
    return f"{parts.prefix}{head} {query}"


def _delete(parts: ChangeParts, body: str, rows: str) -> str:
    alias = "" if parts.alias is None else f" AS {quote_identifier(parts.alias)}"
    source = "" if parts.source is None else f", {parts.source.text}"
    condition = "" if parts.condition is None else f"\nWHERE {parts.condition.text}"
    return f"{body[: parts.target_end]}{alias} USING {rows}{source}{condition}"
