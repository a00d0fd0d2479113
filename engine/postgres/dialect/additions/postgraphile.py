"""PostGraphile 4 relies on rows keeping the order of their subquery. In DuckDB they do not, so it is made explicit.

    WITH a AS (SELECT … FROM (SELECT t.* FROM orders AS t ORDER BY t.id) t) SELECT json_agg(to_json(a)) FROM a

The rows of `a` get their position as a column, by which the aggregate sorts. PostGraphile ignores that column, but
other clients would not, so only statements with its aliases are rewritten.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from ....lazy import dataclass
from ....parser.brackets import closing, enclosing, find_word, outermost
from ....parser.edits import Edit, edited, text_at
from ....parser.lexer import Lexeme, significant

FIRST_ALIAS = "__local_0__"

_POSITION = "__duckraft_position"
_INPUT_ORDER = "row_number() over (partition by 1)"
"""PostGraphile numbers rows in their current order with this call."""


@dataclass(frozen=True, slots=True)
class _Order:
    """The rows of the SELECT at the lexeme `select` are sorted by `keys`, or in the opposite order."""

    select: int
    keys: str
    is_reversed: bool = False

    @property
    def position(self) -> str:
        """Return an expression for that SELECT which numbers its rows."""
        number = f"row_number() OVER (ORDER BY {self.keys})"
        return f"count(*) OVER () + 1 - {number}" if self.is_reversed else number


def for_postgraphile(sql: str) -> str:
    """Return a statement of PostGraphile with explicit sort orders, and PostgreSQL's JSON formats in any dialect."""
    lexemes = significant(sql)
    if not any(lexeme.text == FIRST_ALIAS for lexeme in lexemes):
        return sql
    edits = [Edit(lexeme.start, lexeme.end, "to_jsonb") for lexeme in lexemes if lexeme.text == "to_json"]
    for index, lexeme in enumerate(lexemes):
        if lexeme.text == "json_agg":
            edits += _sorted_aggregate(sql, lexemes, index)
    if find_word(lexemes, "ORDER") is None and (order := _order_of(sql, lexemes, 0)) is not None:
        edits.append(Edit(lexemes[-1].end, lexemes[-1].end, f" ORDER BY {order.position}"))
    return edited(sql, edits)


def _sorted_aggregate(sql: str, lexemes: list[Lexeme], call: int) -> Iterator[Edit]:
    """Yield the edits that sort an aggregate's input like the subquery or CTE that it comes from."""
    source = _source_of(lexemes, call)
    if source is None or find_word(lexemes, "ORDER", "DISTINCT", start=call + 2) is not None:
        return
    if (order := _order_of(sql, lexemes, source)) is None:
        return
    select, end = lexemes[order.select].end, lexemes[closing(lexemes, call + 1)].start
    yield Edit(select, select, f" {order.position} AS {_POSITION},")
    yield Edit(end, end, f" ORDER BY {_POSITION}")
    # Without a unique key, the cursor of a row is its number.
    for index in outermost(lexemes, order.select):
        if lexemes[index].text == '"__cursor"':
            window = sql.find(
                _INPUT_ORDER, lexemes[enclosing(lexemes, index - 2)].start, lexemes[index].start
            )
            if window >= 0:
                yield Edit(window, window + len(_INPUT_ORDER), order.position)


def _source_of(lexemes: list[Lexeme], start: int) -> int | None:
    """Return the index of the first lexeme of the subquery or CTE in the next FROM, or None if it has neither."""
    if (at := find_word(lexemes, "FROM", start=start)) is None:
        return None
    if (name := text_at(lexemes, at + 1)) == "(":
        return at + 2
    ctes = (index for index in reversed(range(at)) if lexemes[index].text == name)
    return next((index + 3 for index in ctes if _words(lexemes, index + 1, 2) == "as ("), None)


def _order_of(sql: str, lexemes: list[Lexeme], start: int) -> _Order | None:
    """Return the order that PostgreSQL gives the rows of the query at `start`, or None if it has none."""
    if (select := find_word(lexemes, "SELECT", start=start)) is None:
        return None
    source, keys = _source_of(lexemes, select), _sort_keys(sql, lexemes, select)
    if keys and _INPUT_ORDER not in keys:
        return _Order(select, keys)
    if source is None or source <= start or (inner := _order_of(sql, lexemes, source)) is None:
        return None
    if keys:  # For the last rows of a list, a CTE takes the first of the opposite order, and this query reverses them.
        return replace(inner, is_reversed=True)
    # The keys mean the same here if the subquery has all the columns of its table, and that table's alias.
    alias = text_at(lexemes, closing(lexemes, source - 1) + 1)
    return replace(inner, select=select) if _words(lexemes, inner.select + 1, 3) == f"{alias} . *" else None


def _sort_keys(sql: str, lexemes: list[Lexeme], select: int) -> str:
    """Return the text after a SELECT's own ORDER BY, or "" if it has none."""
    if (order := find_word(lexemes, "ORDER", start=select)) is None:
        return ""
    keys = list(outermost(lexemes, order + 2, find_word(lexemes, "LIMIT", "OFFSET", start=order)))
    return sql[lexemes[keys[0]].start : lexemes[keys[-1]].end] if keys else ""


def _words(lexemes: list[Lexeme], start: int, count: int) -> str:
    """Return the text of some lexemes, separated by blanks."""
    return " ".join(lexeme.text for lexeme in lexemes[start : start + count])
