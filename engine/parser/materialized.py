"""Materialized view statements are translated into statements on backing tables or ordinary views.

    CREATE MATERIALIZED VIEW [IF NOT EXISTS] name [(column, …)] [sharding] [REFRESH EVERY 'interval']
        AS query [WITH [NO] DATA]
    CREATE INCREMENTAL MATERIALIZED VIEW [IF NOT EXISTS] name [(column, …)] [SORTED BY (…)]
        [WITH (keep_expired [= boolean])] AS query
    REFRESH MATERIALIZED VIEW [CONCURRENTLY] name [WITH [NO] DATA]
    ALTER | DROP | COMMENT ON MATERIALIZED VIEW …

The translation preserves the positions of the user's text.
"""

from __future__ import annotations

from ..errors import NotSupportedError
from ..lazy import dataclass
from .clauses import ClauseParser
from .lexer import matching_parenthesis
from .sort_keys import SortKey
from .words import Words

_CREATE = "CREATE MATERIALIZED VIEW name [SHARD BY …] [REFRESH EVERY 'interval'] AS query [WITH [NO] DATA]"
_REFRESH = "REFRESH MATERIALIZED VIEW [CONCURRENTLY] name [WITH [NO] DATA]"


@dataclass(frozen=True, slots=True)
class ViewStatement:
    """A `ViewStatement` is a parsed statement on the materialized views in `names`.

    `table_sql` and `view_sql` are the equivalent statements on a table and a view. `is_conditional` means IF [NOT]
    EXISTS. `query`, `interval` and `is_incremental` apply to CREATE, and `sort_key` to a new incremental view.
    """

    verb: str
    names: tuple[tuple[str, ...], ...]
    table_sql: str = ""
    view_sql: str = ""
    is_conditional: bool = False
    has_data: bool = True
    query: str = ""
    interval: str = ""
    is_incremental: bool = False
    sort_key: SortKey = ()
    keeps_expired: bool = False


def parse_view_statement(text: str) -> ViewStatement:
    """Parse DDL or a REFRESH of a materialized view, and translate DDL to table and view SQL. Raises errors.Error."""
    words = Words(text, _CREATE)
    verb = words.name().upper()
    words.usage = {"CREATE": _CREATE, "REFRESH": _REFRESH}.get(verb, f"{verb} … MATERIALIZED VIEW name …")
    if verb == "COMMENT":
        words.expect("ON")
    first = words.index
    is_incremental = verb in ("CREATE", "REFRESH") and words.take("INCREMENTAL")
    words.expect("MATERIALIZED", "VIEW")
    table_sql, view_sql = _replaced(text, words, first, "TABLE"), _replaced(text, words, first, "VIEW")
    if verb == "REFRESH":
        words.take("CONCURRENTLY")
        names, has_data = (words.qualified_name(),), _strip_with_data(words)
        words.finish()
        return ViewStatement(verb, names, has_data=has_data)
    is_conditional = words.take("IF", "NOT", "EXISTS") if verb == "CREATE" else words.take("IF", "EXISTS")
    listed = [words.qualified_name()]
    while verb == "DROP" and words.take(","):
        listed.append(words.qualified_name())
    if verb != "CREATE":
        return ViewStatement(verb, tuple(listed), table_sql, view_sql, is_conditional)
    interval, keeps_expired = "", False
    sort_key: SortKey = ()
    while not words.take("AS"):
        first = words.index
        if (
            is_incremental
            and words.next is not None
            and words.next.upper in ("REFRESH", "SHARD", "REFERENCE", "ON")
        ):
            raise _incremental_clause_error("a schedule or a sharding clause", words.position)
        if words.take("REFRESH", "EVERY"):
            interval = words.string()
            table_sql = _replaced(table_sql, words, first, "")
        elif is_incremental and not sort_key and words.take("SORTED", "BY"):
            parser = ClauseParser(text, words.index)
            sort_key, words.index = parser.sort_key(), parser.index
            view_sql = _replaced(view_sql, words, first, "")
        elif is_incremental and words.take("WITH", "(", "KEEP_EXPIRED"):
            keeps_expired = not words.take("=", "FALSE")
            if keeps_expired:
                words.take("=", "TRUE")
            words.expect(")")
            view_sql = _replaced(view_sql, words, first, "")
        elif words.next is None:
            raise words.error()
        else:
            is_list = words.next.text == "("
            words.index = 1 + ((matching_parenthesis(words.lexemes, first) or first) if is_list else first)
    has_data = _strip_with_data(words)
    if words.next is None:
        raise words.error()
    query = text[words.next.start : words.lexemes[-1].end]
    if is_incremental and not has_data:
        raise _incremental_clause_error("WITH NO DATA", None)
    view_sql = view_sql[: words.lexemes[-1].end]
    return ViewStatement(
        verb,
        tuple(listed),
        table_sql,
        view_sql,
        is_conditional,
        has_data,
        query,
        interval,
        is_incremental,
        sort_key,
        keeps_expired,
    )


def _incremental_clause_error(clause: str, position: int | None) -> NotSupportedError:
    """Return the error for a clause that an incremental view cannot use, because it is always up to date."""
    return NotSupportedError(
        f"an incremental materialized view cannot use {clause}",
        hint="It is always current, and is stored where its tables are.",
        position=position,
    )


def _strip_with_data(words: Words) -> bool:
    """Remove a trailing WITH [NO] DATA, and return False for WITH NO DATA."""
    for ending in (["WITH", "DATA"], ["WITH", "NO", "DATA"]):
        if [lexeme.upper for lexeme in words.lexemes[-len(ending) :]] == ending:
            del words.lexemes[-len(ending) :]
            return "NO" not in ending
    return True


def _replaced(text: str, words: Words, first: int, new: str) -> str:
    """Replace the lexemes from `first` to the last one consumed with `new`, padded to the same length."""
    start, end = words.lexemes[first].start, words.lexemes[words.index - 1].end
    return text[:start] + new.ljust(end - start) + text[end:]
