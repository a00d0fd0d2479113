"""ALTER TABLE … ADD COLUMN with a default that draws from a sequence, which a shard cannot, or that reads the clock,
which each would at another moment.

The column is added without it, filled by an UPDATE, which sees to both, and then gets its default.
Likewise, ALTER … TYPE … USING evaluates a volatile expression once for all copies of a distributed reference table.
Promises: the steps are one transaction, or parts of the session's. The UPDATE fires no triggers.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from itertools import pairwise

from ...catalog.model import Table
from ...executor.context import Context
from ...executor.dml import changes
from ...executor.dml.steps import one_transaction
from ...executor.dml.temporary import is_about_temporary
from ...executor.dml.volatility import unsteady_call
from ...gateway.composed import at_position
from ...gateway.connections.table_locks import Uses
from ...gateway.results.result import Result
from ...gateway.shards.names import user_table
from ...parser.brackets import outermost
from ...parser.determinism import instants
from ...parser.lexer import Lexeme, significant
from ...parser.names import name_at
from ...parser.sequences import draws
from ...parser.statement import Statement
from ...parser.target import start_of_target

_NEW_VALUE = '"duckraft new value"'
_CONSTRAINTS = frozenset({"NULL", "NOT", "UNIQUE", "PRIMARY", "CHECK", "REFERENCES", "CONSTRAINT", "COLLATE"})


def drawn_column(context: Context, statement: Statement) -> Callable[[], Result] | None:
    """What runs such an ALTER of a table of the catalog, and raises errors.Error; None for every other statement."""
    sql = statement.text
    lexemes = significant(sql)
    start = start_of_target(lexemes)
    name, at = name_at(lexemes, start) or (("",), len(lexemes))
    words = [lexeme.upper for lexeme in lexemes]
    table = context.gateway.find_listed(name)
    if table is None or is_about_temporary(context, sql):
        return None
    behind = at + 2 + (words[at + 1 : at + 2] == ["COLUMN"])
    if words[at : at + 1] == ["ALTER"] and "TYPE" in words[behind : behind + 3] and "USING" in words[at:]:
        kind, using = lexemes[words.index("TYPE", behind)], lexemes[words.index("USING", at)]
        is_volatile = _differs_by_copy(context, table, sql[using.end :]) or _calls_error(sql[using.end :])
        return partial(_retype, context, table, sql, kind, using) if is_volatile else None
    if words[at : at + 1] != ["ADD"] or "DEFAULT" not in words[at:]:
        return None
    target = sql[lexemes[start].start : lexemes[at - 1].end]
    at += 1 + (words[at + 1] == "COLUMN")
    may_be_there = words[at : at + 3] == ["IF", "NOT", "EXISTS"]
    column = lexemes[at + 3 * may_be_there]
    if column.upper == "DEFAULT":
        return None
    first = words.index("DEFAULT", at)
    if words[first - 1] == "SET" or first + 1 == len(words):
        return None  # What a foreign key does, or nothing that DuckDB takes.
    end = _end_of_default(lexemes, first + 1)
    default = sql[lexemes[first].end : lexemes[end - 1].end]
    is_drawn = draws(default) or instants(default) or _differs_by_copy(context, table, default)
    if not is_drawn or sql[column.end :].lstrip().startswith("."):
        return None
    blanked = [(first, end), *((at, at + 2) for at in _not_null(lexemes) if not first <= at < end)]
    for one, behind in blanked:
        begin, stop = lexemes[one].start, lexemes[behind - 1].end
        sql = f"{sql[:begin]}{' ' * (stop - begin)}{sql[stop:]}"

    def add() -> Result:
        with one_transaction(context, lambda: Uses(written={table.key})):
            now = context.gateway.find_listed(name) or table
            is_there = any(one.name.lower() == column.identifier.lower() for one in now.columns)
            context.run(sql)
            with at_position(lexemes[first].start + 1):
                if not is_there:
                    changes.step(context, Statement(f"UPDATE {target} SET {column.text} = {default}"), None)
                    context.run(f"ALTER TABLE {target} ALTER {column.text} SET DEFAULT {default}")
                if not is_there and len(blanked) > 1:
                    context.run(f"ALTER TABLE {target} ALTER {column.text} SET NOT NULL")
        return Result((), "ALTER TABLE")

    return add


def _differs_by_copy(context: Context, table: Table, expression: str) -> bool:
    """Whether groups that each have a copy of the table might compute different values."""
    is_volatile = unsteady_call(significant(expression)) is not None or context.gateway.calls_macro(
        expression
    )
    return table.is_distributed and table.is_reference and is_volatile


def _calls_error(expression: str) -> bool:
    """TRY does not accept such an expression, so `conversions.py` cannot keep it away from deleted rows."""
    return any(one.upper == "ERROR" and then.text == "(" for one, then in pairwise(significant(expression)))


def _retype(context: Context, table: Table, sql: str, kind: Lexeme, using: Lexeme) -> Result:
    """Compute the new values in a column of their own. kind, using: the words TYPE and USING."""
    target = user_table(table)
    with one_transaction(context), at_position(using.start + 1):
        context.run(f"ALTER TABLE {target} ADD COLUMN {_NEW_VALUE} {sql[kind.end : using.start]}")
        changes.step(context, Statement(f"UPDATE {target} SET {_NEW_VALUE} = {sql[using.end :]}"), None)
        context.run(f"{sql[: using.end]} {_NEW_VALUE}")
        context.run(f"ALTER TABLE {target} DROP COLUMN {_NEW_VALUE}")
    return Result((), "ALTER TABLE")


def _end_of_default(lexemes: list[Lexeme], first: int) -> int:
    """The index behind the expression that begins at `first`."""
    depth = 0
    for index in range(first, len(lexemes)):
        word = lexemes[index].upper or lexemes[index].text
        if depth == 0 and index > first and word in _CONSTRAINTS:
            return index
        depth += (word in ("(", "[", "CASE")) - (word in (")", "]", "END"))
    return len(lexemes)


def _not_null(lexemes: list[Lexeme]) -> list[int]:
    """Where NOT NULL stands outside of parentheses."""
    return [
        at for at in outermost(lexemes[:-1]) if (lexemes[at].upper, lexemes[at + 1].upper) == ("NOT", "NULL")
    ]
