"""The names in a RETURNING list are spelled so that they mean what they do in PostgreSQL.

    INSERT INTO t AS x … RETURNING x.id           INSERT INTO t … RETURNING t.id
    UPDATE t … FROM d … RETURNING extra           RETURNING d.extra
    DELETE FROM t USING d … RETURNING *           RETURNING t.*, d.*, in PostgreSQL's dialect

`dml/returning_queries.py` evaluates a list that names a joined relation.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from ....commands.describe import describe
from ....errors import NotSupportedError, ProgrammingError
from ....executor.context import Context
from ....parser.classify import classify
from ....parser.dialect import Dialect
from ....parser.dml import DmlParts, parse_dml, relation_names
from ....parser.edits import Edit, edited, with_null_parameters
from ....parser.insert import InsertParts, parse_insert
from ....parser.lexer import Kind, first_word
from ....parser.locks import without_row_locks
from ....parser.reader import Reader
from ....parser.returning import has_subquery
from ....parser.target import find_target
from ....parser.writable_ctes import find_writable_ctes, prepend_ctes
from ....types import fold, quote_identifier
from .tables import current_table_named, writable_columns
from .upserts import ends_with_alias, outside_subqueries

_VERBS = ("INSERT", "UPDATE", "DELETE", "WITH")
_KEYWORDS = frozenset(
    {
        "CASE",
        "WHEN",
        "THEN",
        "ELSE",
        "END",
        "AND",
        "OR",
        "NOT",
        "IS",
        "IN",
        "FROM",
        "NULL",
        "TRUE",
        "FALSE",
        "AS",
    }
)


def with_returning_names(context: Context, sql: str, translate: Callable[[str], str]) -> str:
    """Return the SQL with the RETURNING lists of its writes rewritten, or `sql` itself. Raises errors.Error.

    `translate` translates a query whose columns must be known.
    """
    start = 0
    if first_word(sql) in ("PREPARE", "EXPLAIN"):
        reader = Reader(sql)
        start = reader.lexemes[reader.find(0, *_VERBS) or 0].start
    writes = [(start, len(sql), ""), *((cte.start, cte.end, cte.before) for cte in find_writable_ctes(sql))]
    edits: list[Edit] = []
    for start, end, before in writes:
        write = sql[start:end]
        kind = classify(write).kind.name
        if kind == "INSERT" and (insert := parse_insert(write)) is not None:
            found = list(_without_alias(context, write, insert))
        elif kind in ("UPDATE", "DELETE") and (change := parse_dml(write)) is not None:
            found = list(_joined(context, change, before, translate))
        else:
            continue
        edits += [Edit(start + edit.start, start + edit.end, edit.text) for edit in found]
    return edited(sql, edits)


def _column_names(context: Context, name: tuple[str, ...]) -> set[str]:
    """Return the folded names of a write target's columns."""
    table = current_table_named(context, name)
    return {fold(column.name) for column in (table.columns if table else writable_columns(context, name))}


def _leading_names(listed: Reader) -> Iterator[int]:
    """Yield the indexes of the names in a list that may be a column or a relation, outside its subqueries."""
    for first, end in listed.listed(0, listed.end):
        for at in outside_subqueries(listed, first, end - ends_with_alias(listed, first, end)):
            is_name = listed.lexemes[at].kind in (Kind.WORD, Kind.QUOTED) and listed.symbol(at + 1) != "("
            is_attached = at and (listed.symbol(at - 1) in (".", "::") or listed.word(at - 1) == "AS")
            is_field = at > 1 and listed.word(at - 2) == "EXTRACT"
            is_type = at + 1 < end and listed.lexemes[at + 1].kind is Kind.STRING
            if is_name and not (is_attached or is_field or is_type or listed.word(at) in _KEYWORDS):
                yield at


def _without_alias(context: Context, sql: str, parts: InsertParts) -> Iterator[Edit]:
    """Yield the edits that replace the alias of a plain INSERT with its table's name, which DuckDB expects."""
    reader, target = Reader(sql), find_target(sql)
    keyword = reader.find(0, "RETURNING")
    if parts.alias is None or parts.handles_conflicts or keyword is None or target is None:
        return
    offset = reader.lexemes[keyword].end
    if has_subquery(sql[offset:]):
        return
    listed, name = Reader(sql[offset:]), quote_identifier(parts.name[-1])
    is_column = fold(parts.alias) in _column_names(context, parts.name)
    yield Edit(target[2], parts.body_start, " " * (parts.body_start - target[2]))
    for at in _leading_names(listed):
        lexeme = listed.lexemes[at]
        if fold(lexeme.identifier) == fold(parts.alias) and (listed.symbol(at + 1) == "." or not is_column):
            yield Edit(offset + lexeme.start, offset + lexeme.end, name)


def _joined(context: Context, parts: DmlParts, ctes: str, translate: Callable[[str], str]) -> Iterator[Edit]:
    """Yield the edits that name the relations of FROM or USING where RETURNING implies them. Raises errors.Error.

    `ctes` are those that precede the write in a WITH clause.
    """
    if parts.source is None or parts.returning is None:
        return
    listed, offset = Reader(parts.returning.text), parts.returning.offset or 0
    relations = relation_names(parts.source.text)
    for first, end in listed.listed(0, listed.end):
        if (
            listed.symbol(first) == "*"
            and end == first + 1
            and context.settings.dialect is Dialect.POSTGRESQL
        ):
            star = offset + listed.lexemes[first].start
            _check_no_merged_columns(parts.source.text, star + 1)
            every = (f"{quote_identifier(name)}.*" for name in (parts.alias or parts.target[-1], *relations))
            yield Edit(star, star + 1, ", ".join(every))
    bare = [listed.lexemes[at] for at in _leading_names(listed) if listed.symbol(at + 1) != "."]
    own = _column_names(context, parts.target) if bare else set()
    if not own or not (bare := [lexeme for lexeme in bare if fold(lexeme.identifier) not in own]):
        return
    queries = {
        name: f"{parts.prefix.text}SELECT {quote_identifier(name)}.* FROM {parts.source.text}"
        for name in relations
    }
    columns = {
        name: _columns_of(context, prepend_ctes(ctes, query), translate) for name, query in queries.items()
    }
    for lexeme in bare:
        if owners := [name for name in relations if fold(lexeme.identifier) in columns[name]]:
            if owners[1:]:
                _check_no_merged_columns(parts.source.text, offset + lexeme.start + 1)
                raise ProgrammingError(
                    f'column reference "{lexeme.identifier}" is ambiguous',
                    sqlstate="42702",
                    position=offset + lexeme.start + 1,
                    hint=f"Qualify it with {' or '.join(owners)}.",
                )
            yield Edit(offset + lexeme.start, offset + lexeme.start, f"{quote_identifier(owners[0])}.")


def _columns_of(context: Context, query: str, translate: Callable[[str], str]) -> set[str]:
    """Return the folded columns of a query, or none if it is invalid, which running the write reports."""
    try:
        bindable = context.frontend.to_bind(translate(without_row_locks(query)))
        columns = describe(context, with_null_parameters(bindable)).columns
    except ProgrammingError:
        return set()
    return {fold(column.name) for column in columns or ()}


def _check_no_merged_columns(source: str, position: int) -> None:
    """Raise NotSupportedError if a join merges columns, which then belong to none of its relations."""
    if Reader(source).find(0, "USING", "NATURAL") is not None:
        raise NotSupportedError(
            "RETURNING must qualify the columns of a NATURAL join or a join with USING",
            position=position,
            hint="Write t.* or t.column, or join with ON.",
        )
