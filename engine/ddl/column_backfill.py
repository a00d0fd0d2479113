"""ALTER TABLE … ADD COLUMN backfills a column whose default uses a sequence or the clock.

A shard cannot draw from a sequence, and each shard would read the clock at a different time. So the column is added
without its default, filled by an UPDATE, and then given the default. Likewise, ALTER … TYPE … USING evaluates a
volatile expression once for all copies of a distributed reference table.

The steps run in one transaction, or in the session's. The UPDATE fires no triggers.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from itertools import pairwise

from ..adapter.composed_sql import at_position
from ..catalog.objects import Table
from ..dml import changes
from ..dml.steps import one_transaction
from ..dml.temporary import targets_temporary
from ..dml.volatility import volatile_call
from ..executor.context import Context
from ..gateway.connections.table_locks import Uses
from ..gateway.results.result import Result
from ..gateway.shards.names import user_table
from ..parser.alter import Action, Alteration
from ..parser.brackets import find_word, outermost
from ..parser.determinism import clock_calls
from ..parser.edits import blanked
from ..parser.lexer import Lexeme, significant
from ..parser.sequences import may_use_sequence
from ..parser.statement import Statement
from ..types import fold, quote_identifier

_NEW_VALUE = '"duckraft new value"'
_CONSTRAINTS = frozenset({"NULL", "NOT", "UNIQUE", "PRIMARY", "CHECK", "REFERENCES", "CONSTRAINT", "COLLATE"})


def backfill_steps(context: Context, statement: Statement) -> Callable[[], Result] | None:
    """Return a function that runs ADD COLUMN or ALTER TYPE with an UPDATE that computes the values, or None.

    That is needed if shards cannot compute them, as for a sequence, the clock or a volatile expression. The function
    raises errors.Error.
    """
    alteration = statement.alteration
    table = context.gateway.find_listed(alteration.table or ("",))
    if table is None or alteration.is_field or targets_temporary(context, statement):
        return None
    if alteration.using is not None:
        value = alteration.sql(alteration.expression)
        is_volatile = _differs_by_copy(context, table, value) or _calls_error(value)
        return partial(_retype, context, table, alteration, alteration.using) if is_volatile else None
    return _added_column(context, table, alteration) if alteration.action is Action.ADD_COLUMN else None


def _added_column(context: Context, table: Table, alteration: Alteration) -> Callable[[], Result] | None:
    """Return a function that adds a column and then fills in its default by UPDATE, or None if not needed.

    It is needed if the default uses a sequence or the clock, or could differ between copies of the table.
    """
    lexemes, column = alteration.item, alteration.item[0]
    if (first := find_word(lexemes, "DEFAULT", start=1)) is None:
        return None
    if lexemes[first - 1].upper == "SET" or first + 1 == len(lexemes):
        return None  # This is a foreign key's SET DEFAULT, or a syntax error.
    end = _end_of_default(lexemes, first + 1)
    default = alteration.sql(lexemes[first + 1 : end])
    if not (may_use_sequence(default) or clock_calls(default) or _differs_by_copy(context, table, default)):
        return None
    not_null = [(at, at + 2) for at in _not_null(lexemes) if not first <= at < end]
    spans = [(lexemes[start].start, lexemes[stop - 1].end) for start, stop in [(first, end), *not_null]]
    sql, target = blanked(alteration.text, spans), ".".join(map(quote_identifier, alteration.table))

    def add() -> Result:
        with one_transaction(context, lambda: Uses(written={table.key})):
            now = context.gateway.find_listed(alteration.table) or table
            exists = any(fold(existing.name) == fold(column.identifier) for existing in now.columns)
            context.run(sql)
            with at_position(lexemes[first].start + 1):
                if not exists:
                    changes.run_step(
                        context, Statement(f"UPDATE {target} SET {column.text} = {default}"), None
                    )
                    context.run(f"ALTER TABLE {target} ALTER {column.text} SET DEFAULT {default}")
                if not exists and not_null:
                    context.run(f"ALTER TABLE {target} ALTER {column.text} SET NOT NULL")
        return Result((), "ALTER TABLE")

    return add


def _differs_by_copy(context: Context, table: Table, expression: str) -> bool:
    """Return whether the groups that each have a copy of the table might compute different values."""
    is_volatile = volatile_call(significant(expression)) is not None or context.gateway.calls_macro(
        expression
    )
    return table.is_distributed and table.is_reference and is_volatile


def _calls_error(expression: str) -> bool:
    """Return whether an expression calls error(). TRY rejects that, so `conversions.py` cannot handle it."""
    return any(
        lexeme.upper == "ERROR" and then.text == "(" for lexeme, then in pairwise(significant(expression))
    )


def _retype(context: Context, table: Table, alteration: Alteration, using: Lexeme) -> Result:
    """Change a column's type by computing the new values in a temporary column."""
    target, sql = user_table(table), alteration.text
    with one_transaction(context), at_position(using.start + 1):
        context.run(f"ALTER TABLE {target} ADD COLUMN {_NEW_VALUE} {alteration.sql(alteration.type)}")
        changes.run_step(context, Statement(f"UPDATE {target} SET {_NEW_VALUE} = {sql[using.end :]}"), None)
        context.run(f"{sql[: using.end]} {_NEW_VALUE}")
        context.run(f"ALTER TABLE {target} DROP COLUMN {_NEW_VALUE}")
    return Result((), "ALTER TABLE")


def _end_of_default(lexemes: list[Lexeme], first: int) -> int:
    """Return the index of the token after a column's DEFAULT expression, which begins at token `first`."""
    depth = 0
    for index in range(first, len(lexemes)):
        word = lexemes[index].upper or lexemes[index].text
        if depth == 0 and index > first and word in _CONSTRAINTS:
            return index
        depth += (word in ("(", "[", "CASE")) - (word in (")", "]", "END"))
    return len(lexemes)


def _not_null(lexemes: list[Lexeme]) -> list[int]:
    """Return the token index of each NOT NULL outside parentheses."""
    return [
        at for at in outermost(lexemes[:-1]) if (lexemes[at].upper, lexemes[at + 1].upper) == ("NOT", "NULL")
    ]
