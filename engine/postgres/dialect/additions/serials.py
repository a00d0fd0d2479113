"""`pg_get_serial_sequence` is resolved inside calls of sequence functions.

    setval(pg_get_serial_sequence('orders', 'id'), 7)      setval('"main"."orders_id_seq"', 7)

Privilege checks and routing need the sequence's name. `pg_catalog/functions.py` handles all other uses.
"""

from __future__ import annotations

from collections.abc import Iterator

from ....access.builtin import SEQUENCE_FUNCTIONS
from ....errors import ProgrammingError
from ....executor.context import Context
from ....gateway.sequences.auto_increment import column_sequences
from ....parser.edits import Edit, edited, folded_at, text_at
from ....parser.lexer import Lexeme, matching_parenthesis, significant
from ....parser.names import name_at
from ....types import fold, quote_identifier, quote_string
from .tables import table_named


def with_sequences(context: Context, sql: str) -> str:
    """Return the SQL with `pg_get_serial_sequence(…)` inside `setval` and the like replaced by the sequence's name.

    SQL without such a call is returned unchanged. Raises ProgrammingError.
    """
    edits = list(_edits(context, significant(sql)))
    return edited(sql, edits) if edits else sql


def _edits(context: Context, lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edits that resolve `pg_get_serial_sequence` in a sequence function, to NULL if there is none."""
    for index in range(len(lexemes)):
        if folded_at(lexemes, index) != "pg_get_serial_sequence" or text_at(lexemes, index + 1) != "(":
            continue
        first, call = _qualified(lexemes, index), _qualified(lexemes, index) - 2
        closing, end = matching_parenthesis(lexemes, index + 1), matching_parenthesis(lexemes, call + 1)
        if folded_at(lexemes, call) not in SEQUENCE_FUNCTIONS or closing is None or end is None:
            continue
        given = [
            lexemes[at].string
            for at in range(index + 2, closing)
            if lexemes[at].text not in (",", "::") and lexemes[at - 1].text != "::"
        ]
        if len(given) != 2 or given[0] is None or given[1] is None:
            continue
        name = _sequence(context, given[0], given[1])
        if name is None:
            # Keep the other arguments, because an aggregate among them makes the query return one row.
            yield Edit(lexemes[_qualified(lexemes, call)].start, lexemes[closing].end, "CAST(row(NULL")
            yield Edit(lexemes[end].end, lexemes[end].end, "[1] AS BIGINT)", closes=True)
        else:
            yield Edit(lexemes[first].start, lexemes[closing].end, quote_string(name))


def _qualified(lexemes: list[Lexeme], index: int) -> int:
    """Return the index at which a function's possibly qualified name begins."""
    return index - 2 if text_at(lexemes, index - 1) == "." else index


def _sequence(context: Context, relation: str, column: str) -> str | None:
    """Return the quoted name of a column's sequence, or None if it has none. Raises ProgrammingError."""
    found = name_at(significant(relation), 0)
    table = None if found is None else table_named(context, found[0])
    if table is None:
        raise ProgrammingError(f'relation "{relation}" does not exist', sqlstate="42P01")
    if all(fold(known.name) != fold(column) for known in table.columns):
        raise ProgrammingError(
            f'column "{column}" of relation "{table.name}" does not exist', sqlstate="42703"
        )
    sequence = column_sequences(context.gateway, table).get(fold(column))
    return (
        None if sequence is None else f"{quote_identifier(sequence.schema)}.{quote_identifier(sequence.name)}"
    )
