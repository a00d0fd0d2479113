"""CREATE TRIGGER and DROP TRIGGER taken apart, by their lexemes.

Promises: the body is the user's own text. What is not one of the known forms gives None, and DuckDB judges the text.
"""

from __future__ import annotations

from ..lazy import dataclass
from ..types import quote_identifier
from .names import after_condition, name_at
from .reader import Reader
from .writable_ctes import common_names, with_common

_EVENTS = ("INSERT", "UPDATE", "DELETE")


@dataclass(frozen=True, slots=True)
class TriggerParts:
    """A CREATE TRIGGER in pieces.

    timing: `BEFORE`, `AFTER` or `INSTEAD`. event: `INSERT`, `UPDATE` or `DELETE`. columns: those behind UPDATE OF.
    old_table, new_table: what the body calls the transition tables; empty for none. body_start: its offset.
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

    def body_over(self, old: str, new: str) -> str:
        """The body with its transition tables as these queries, unless its own WITH takes their names."""
        own = common_names(self.body)
        tables = [
            f"{quote_identifier(name)} AS ({query})"
            for name, query in ((self.old_table, old), (self.new_table, new))
            if name and name.lower() not in own
        ]
        return with_common(", ".join(tables), self.body)


def trigger_and_table(text: str) -> tuple[str, tuple[str, ...]] | None:
    """The name of the trigger that a statement makes or drops, and that of its table."""
    found = _head(Reader(text))
    return None if found is None else found[:2]


def parse_trigger(text: str) -> TriggerParts | None:
    """Take apart a CREATE TRIGGER."""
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
    """A CREATE TRIGGER whose UPDATE OF has another name for a column. new: as SQL writes it."""
    reader = Reader(text)
    found = _head(reader)
    start = None if found is None else reader.find(found[2], "OF", end=found[3])
    if found is None or start is None:
        return text
    for lexeme in reversed(reader.lexemes[start + 1 : found[3]]):
        if lexeme.identifier.lower() == old.lower():
            text = text[: lexeme.start] + new + text[lexeme.end :]
    return text


def _head(reader: Reader) -> tuple[str, tuple[str, ...], int, int, int] | None:
    """The names of the trigger and of its table; the indexes behind the first, of ON, and behind the second."""
    index = reader.find(0, "TRIGGER")
    if index is None:
        return None
    name = name_at(reader.lexemes, after_condition(reader.lexemes, index + 1))
    on = None if name is None else reader.find(name[1], "ON")
    table = None if on is None else name_at(reader.lexemes, on + 1)
    if name is None or on is None or table is None:
        return None
    return name[0][-1], table[0], name[1], on, table[1]
