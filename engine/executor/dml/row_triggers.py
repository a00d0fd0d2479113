"""This module rewrites the body of a FOR EACH ROW trigger as one write for all rows.

DuckDB runs it the same way, so the body does not see its effects for earlier rows. DuckDB accepts only INSERT and
DELETE as bodies.
"""

from __future__ import annotations

from ...catalog.triggers import Trigger
from ...errors import InternalError
from ...gateway.gateway import Gateway
from ...parser.dml import DmlParts, parse_dml
from ...parser.insert import InsertParts, parse_insert
from ...types import fold, quote_identifier
from .input_rows import typed_rows

_ROW = '"duckraft fired"'
_BODY = '"duckraft body"'


def for_all_rows(gateway: Gateway, trigger: Trigger, rows: str) -> str:
    """Return the SQL that runs a trigger's body for all rows of the table `rows`."""
    body = trigger.parts.body
    row = "new" if trigger.parts.event == "INSERT" else "old"
    inserted = parse_insert(body)
    if inserted is not None:
        return _insert(gateway, inserted, f"{rows} AS {row}")
    deleted = parse_dml(body)
    if deleted is None:
        raise InternalError(f"could not parse the body of {trigger}")
    # Select the row as one column, plus those of its columns that a bare name in the body can refer to.
    own, fired = gateway.find_placed(deleted.target), gateway.find_placed(trigger.table[1:])
    taken = {row, *(fold(column.name) for column in own.columns)} if own else {row}
    columns = fired.columns if fired and deleted.source is None else ()
    bare = "".join(f", {quote_identifier(one.name)}" for one in columns if fold(one.name) not in taken)
    return _delete(deleted, body, f"(SELECT {_ROW} AS {row}{bare} FROM {rows} AS {_ROW}) AS {_ROW}")


def _insert(gateway: Gateway, parts: InsertParts, rows: str) -> str:
    """Rewrite a row trigger's INSERT as one INSERT … SELECT over all the rows that fired it."""
    target = ".".join(map(quote_identifier, parts.name))
    listed = "" if parts.columns is None else f"({', '.join(map(quote_identifier, parts.columns))})"
    head = f"{parts.verb} {target} {'BY NAME' * parts.by_name} {listed}"
    values = typed_rows(gateway, parts) if parts.is_values else None
    if values is None:
        return f"{head} SELECT {_BODY}.* FROM {rows}, LATERAL ({parts.query}\n) AS {_BODY}"
    # Avoid a join, which would evaluate `nextval` and `random` only once for identical rows.
    query = " UNION ALL ".join(f"SELECT {one} FROM {rows}" for one in values)
    return f"{parts.prefix}{head} {query}"


def _delete(parts: DmlParts, body: str, rows: str) -> str:
    """Rewrite a row trigger's DELETE as one DELETE … USING all the rows that fired it."""
    alias = "" if parts.alias is None else f" AS {quote_identifier(parts.alias)}"
    source = "" if parts.source is None else f", {parts.source.text}"
    condition = "" if parts.condition is None else f"\nWHERE {parts.condition.text}"
    return f"{body[: parts.target_end]}{alias} USING {rows}{source}{condition}"
