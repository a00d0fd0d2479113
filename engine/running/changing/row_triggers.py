"""The body of a trigger FOR EACH ROW, as one change for all rows.

That is how DuckDB runs it, too: what the body does for one row, it does not see for the next. DuckDB takes INSERTs and
DELETEs for bodies, and no others.
"""

from __future__ import annotations

from ...catalog.triggers import Trigger
from ...errors import InternalError
from ...gateway.gateway import Gateway
from ...sql.change import ChangeParts, parse_change
from ...sql.insert import InsertParts, parse_insert
from ...sql.reader import Reader
from ...types import quote_identifier
from .columns import insertable_columns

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
    own, fired = gateway.find_table(deleted.target), gateway.find_table(trigger.table[1:])
    taken = {row, *(column.name.lower() for column in own.columns)} if own else {row}
    columns = fired.columns if fired and deleted.source is None else ()
    bare = "".join(f", {quote_identifier(one.name)}" for one in columns if one.name.lower() not in taken)
    return _delete(deleted, body, f"(SELECT {_ROW} AS {row}{bare} FROM {rows} AS {_ROW}) AS {_ROW}")


def _insert(gateway: Gateway, parts: InsertParts, rows: str) -> str:
    target = ".".join(map(quote_identifier, parts.name))
    listed = "" if parts.columns is None else f"({', '.join(map(quote_identifier, parts.columns))})"
    head = f"{parts.verb} {target} {'BY NAME' * parts.by_name} {listed}"
    values = _values(gateway, parts) if parts.is_values else None
    if values is None:
        return f"{head} SELECT {_BODY}.* FROM {rows}, LATERAL ({parts.query}\n) AS {_BODY}"
    # No join, which would compute `nextval` and `random` once for all rows that are alike.
    query = " UNION ALL ".join(f"SELECT {one} FROM {rows}" for one in values)
    return f"{parts.prefix}{head} {query}"


def _values(gateway: Gateway, parts: InsertParts) -> list[str] | None:
    """The rows of a VALUES list as select lists of the types of their columns; None if they do not fit these."""
    table = gateway.find_table(parts.name)
    known = {one.column.name.lower(): one for one in insertable_columns(gateway, table)} if table else {}
    columns = [known.get(name.lower()) for name in parts.columns or known]
    reader = Reader(parts.body)
    found = []
    for first, end in reader.listed((reader.find(0, "VALUES") or 0) + 1, reader.end):
        spans = reader.listed(first + 1, end - 1)
        if reader.closing(first) != end - 1 or len(spans) != len(columns):
            return None
        casts = []
        for span, column in zip(spans, columns, strict=True):
            if column is None:
                return None
            value = reader.value(*span)
            text = value.text if value is not None else column.default or "NULL"
            casts.append(f"CAST(({text}\n) AS {column.column.type})")
        found.append(", ".join(casts))
    return found


def _delete(parts: ChangeParts, body: str, rows: str) -> str:
    alias = "" if parts.alias is None else f" AS {quote_identifier(parts.alias)}"
    source = "" if parts.source is None else f", {parts.source.text}"
    condition = "" if parts.condition is None else f"\nWHERE {parts.condition.text}"
    return f"{body[: parts.target_end]}{alias} USING {rows}{source}{condition}"
