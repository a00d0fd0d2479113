"""CREATE TRIGGER and DROP TRIGGER are parsed into their parts.

The body stays the user's exact text. Unrecognized forms give None, and are left for DuckDB to validate.
"""

from __future__ import annotations

from ..lazy import dataclass
from ..types import fold, quote_identifier
from .names import name_at, skip_if_exists
from .reader import Reader
from .writable_ctes import cte_names, prepend_ctes

_EVENTS = ("INSERT", "UPDATE", "DELETE")


@dataclass(frozen=True, slots=True)
class TriggerParts:
    """`TriggerParts` holds a parsed CREATE TRIGGER.

    `timing` is `BEFORE`, `AFTER` or `INSTEAD`, and `event` is `INSERT`, `UPDATE` or `DELETE`. `columns` follow UPDATE
    OF. `old_table` and `new_table` name the transition tables, or are empty. `body_start` is the body's offset.
    """

    name: str
    timing: str
    event: str
    columns: tuple[str, ...]
    table: tuple[str, ...]
    old_table: str
    new_table: str
    for_each_row: bool
    body: str
    body_start: int

    def body_with_transition_tables(self, old: str, new: str) -> str:
        """Return the trigger body's SQL with its OLD and NEW transition tables defined as CTEs over the given queries.

        A table is left out if the body has its own CTE of that name.
        """
        own = cte_names(self.body)
        tables = [
            f"{quote_identifier(name)} AS ({query})"
            for name, query in ((self.old_table, old), (self.new_table, new))
            if name and fold(name) not in own
        ]
        return prepend_ctes(", ".join(tables), self.body)


def trigger_and_table(text: str) -> tuple[str, tuple[str, ...]] | None:
    """Return the trigger and table names of a CREATE or DROP TRIGGER, or None."""
    found = _head(Reader(text))
    return None if found is None else found[:2]


def parse_trigger(text: str) -> TriggerParts | None:
    """Parse a CREATE TRIGGER, or return None for an unrecognized form."""
    reader = Reader(text)
    found = _head(reader)
    if found is None:
        return None
    name, table, timing, on, index = found
    event = reader.find(timing, *_EVENTS, end=on)
    columns = None if event is None else reader.names(min(event + 2, on), on)
    if event is None or columns is None:
        return None
    aliases = {"OLD": "", "NEW": ""}
    if reader.word(index) == "REFERENCING":
        index += 1
        while reader.word(index) in aliases and index + 3 < reader.end:  # NEW TABLE AS name
            aliases[reader.word(index)] = reader.lexemes[index + 3].identifier
            index += 4
    for_each = reader.word(index + 2) if reader.word(index) == "FOR" else ""
    body = reader.piece(index + 3 * bool(for_each), reader.end)
    if body is None or body.offset is None:
        return None
    return TriggerParts(
        name,
        reader.word(timing),
        reader.word(event),
        columns,
        table,
        aliases["OLD"],
        aliases["NEW"],
        for_each == "ROW",
        body.text,
        body.offset,
    )


def with_column_renamed(text: str, old: str, new: str) -> str:
    """Rename a column in a CREATE TRIGGER's UPDATE OF list. `new` must already be quoted as needed."""
    reader = Reader(text)
    found = _head(reader)
    start = None if found is None else reader.find(found[2], "OF", end=found[3])
    if found is None or start is None:
        return text
    for lexeme in reversed(reader.lexemes[start + 1 : found[3]]):
        if fold(lexeme.identifier) == fold(old):
            text = text[: lexeme.start] + new + text[lexeme.end :]
    return text


def _head(reader: Reader) -> tuple[str, tuple[str, ...], int, int, int] | None:
    """Return (trigger name, table name, index after the trigger, index of ON, index after the table), or None."""
    index = reader.find(0, "TRIGGER")
    if index is None:
        return None
    name = name_at(reader.lexemes, skip_if_exists(reader.lexemes, index + 1))
    on = None if name is None else reader.find(name[1], "ON")
    table = None if on is None else name_at(reader.lexemes, on + 1)
    if name is None or on is None or table is None:
        return None
    return name[0][-1], table[0], name[1], on, table[1]
