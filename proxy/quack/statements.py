"""The statement forms that a DuckDB client can parse or print are translated into duckraft's syntax.

    CALL duckraft('any statement')
    CREATE TABLE t (…) PARTITIONED BY (k) WITH (shards = 4, colocate_with = 'other')
    CREATE TABLE t (…) WITH (reference = true)
    ALTER TABLE t SET (shards = 8)        ALTER TABLE t SET PARTITIONED BY (k)

No statement that DuckDB could run changes its meaning, and other text is left as it is.
`duckraft.engine.parser.clauses` interprets and validates the resulting clauses.
"""

from __future__ import annotations

import re

from duckraft.engine.errors import ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Kind, Words, matching_parenthesis, name_at, significant
from duckraft.engine.types import fold, quote_identifier

_OPTIONS = ("shards", "colocate_with", "reference")
_USAGE = "The options are shards = 4, colocate_with = 'table' and reference = true."
_SCAN = re.compile(r"SELECT (NULL::BOOLEAN|#[0-9]{1,9}(?:, #[0-9]{1,9})*) FROM (.+)", re.DOTALL)
_MAY_HAVE_PARENTHESES = re.compile(r"\AINSERT [^']*?\(VALUES |\(lambda ")
_LAMBDA = re.compile(r'\(lambda (?:\w+|"[^"]+")(?:, (?:\w+|"[^"]+"))*: ')
_MAY_NEED_REWRITE = re.compile(r"(?is)\s*(?:--|/\*|(?:call|from)\s+duckraft\b|create\b|alter\b)")


@dataclass(frozen=True, slots=True)
class Scan:
    """A `Scan` is a client's table scan. `positions` are one-based columns, and empty if it only counts rows."""

    table: tuple[str, ...]
    positions: tuple[int, ...]


def parse_scan(sql: str) -> Scan | None:
    """Parse `SELECT #1, #2 FROM t` into the table name and column positions. Return None for other SQL.

    `SELECT NULL::BOOLEAN FROM t`, by which a client counts rows, gives no positions.
    """
    found = _SCAN.fullmatch(sql)
    if found is None:
        return None
    name = parse_qualified_name(found[2])
    positions = tuple(map(int, re.findall("[0-9]+", found[1])))
    return None if name is None else Scan(name, positions)


def parse_qualified_name(text: str) -> tuple[str, ...] | None:
    """Return the parts of a qualified name, or None if `text` is anything but one name."""
    lexemes = significant(text)
    found = name_at(lexemes, 0)
    return found[0] if found is not None and found[1] == len(lexemes) else None


def to_duckraft_syntax(sql: str) -> str:
    """Rewrite a DuckDB client's SQL text in duckraft's syntax. Raises ProgrammingError.

    `CALL duckraft('…')` is unwrapped, PARTITIONED BY and table options become sharding clauses, and redundant
    parentheses around VALUES and lambdas are removed. Other text is returned unchanged.
    """
    if _MAY_HAVE_PARENTHESES.search(sql):
        sql = _without_parentheses(sql)
    if not _MAY_NEED_REWRITE.match(sql):
        return sql
    words = Words(sql, _USAGE)
    if words.take("CALL", "DUCKRAFT", "(") or words.take("FROM", "DUCKRAFT", "("):
        return _translate_call(words)
    if words.take("ALTER", "TABLE"):
        return _translate_alter(sql, words)
    if words.take("CREATE"):
        words.take("OR", "REPLACE")
        if words.take("TABLE"):
            return _translate_create(sql, words)
    return sql


def _without_parentheses(sql: str) -> str:
    """Blank out the parentheses that DuckDB prints around an INSERT's VALUES and around a lambda.

    With them, the engine would treat the rows as a query, and miss that a statement needs only one shard.
    """
    lexemes = significant(sql)
    tokens = [lexeme.upper or lexeme.text for lexeme in lexemes] + [";"]
    opened: list[int] = []
    is_head = tokens[0] == "INSERT"
    text = list(sql)
    for at, word in enumerate(tokens):
        if word == "(":
            opened.append(at)
        elif word == ")" and opened:
            first = opened.pop()
            is_rows = is_head and not opened and tokens[first + 1] == "VALUES"
            is_argument = tokens[first - 1] in ("(", ",") and tokens[at + 1] in (")", ",")
            if (is_rows and tokens[at + 1] in (";", "ON", "RETURNING")) or (
                is_argument and _LAMBDA.match(sql, lexemes[first].start)
            ):
                text[lexemes[first].start] = text[lexemes[at].start] = " "
            is_head = is_head and not is_rows
        elif word in ("SELECT", "FROM", "VALUES", "WITH") and not opened:
            is_head = False
    return "".join(text)


def _translate_call(words: Words) -> str:
    """Return the statement inside `CALL duckraft('…')`. Raises ProgrammingError."""
    words.usage = "It takes one statement as a string: CALL duckraft('SHOW SHARDS')."
    text = None if words.next is None else words.next.string
    if text is None:
        raise words.error()
    words.index += 1
    words.expect(")")
    words.finish()
    return text


def _translate_create(sql: str, words: Words) -> str:
    """Rewrite the PARTITIONED BY and WITH options of a CREATE TABLE as duckraft's sharding clauses."""
    words.take("IF", "NOT", "EXISTS")
    if not _skip_name(words):
        return sql
    _parenthesis(sql, words)
    first = words.index
    clauses = _partitioning(sql, words)
    if _has_options(words, "WITH"):
        clauses += _options(words)
    return _replaced(sql, words, first, clauses)


def _translate_alter(sql: str, words: Words) -> str:
    """Rewrite ALTER TABLE's SET (options) or SET PARTITIONED BY as duckraft's sharding clauses."""
    words.take("IF", "EXISTS")
    if not _skip_name(words):
        return sql
    first = words.index
    if _has_options(words, "SET"):
        return _replaced(sql, words, first, _options(words))
    return _replaced(sql, words, first, _partitioning(sql, words) if words.take("SET") else [])


def _skip_name(words: Words) -> bool:
    """Consume a possibly qualified name, and return whether there was one."""
    found = name_at(words.lexemes, words.index)
    if found is not None:
        words.index = found[1]
    return found is not None


def _parenthesis(sql: str, words: Words) -> str:
    """Consume a parenthesized group and return its text, or an empty string if none comes next."""
    opening = words.next
    if opening is None or opening.text != "(":
        return ""
    closing = matching_parenthesis(words.lexemes, words.index)
    if closing is None:
        return ""
    words.index = closing + 1
    return sql[opening.start : words.lexemes[closing].end]


def _partitioning(sql: str, words: Words) -> list[str]:
    """Consume `PARTITIONED BY (…)` and return its SHARD BY HASH clause, or an empty list if it is absent."""
    return [f"SHARD BY HASH {_parenthesis(sql, words)}"] if words.take("PARTITIONED", "BY") else []


def _has_options(words: Words, word: str) -> bool:
    """Return whether `word` comes next, followed by a list that starts with a duckraft table option."""
    ahead = words.lexemes[words.index : words.index + 3]
    tokens = [fold(lexeme.string or lexeme.identifier) for lexeme in ahead]
    return len(tokens) == 3 and tokens[:2] == [fold(word), "("] and tokens[2] in _OPTIONS


def _options(words: Words) -> list[str]:
    """Consume `WORD (name = value, …)` and return the equivalent duckraft clauses."""
    words.index += 2
    clauses = [_option(words)]
    while words.take(","):
        clauses.append(_option(words))
    words.expect(")")
    return [clause for clause in clauses if clause]


def _option(words: Words) -> str:
    """Consume one `name = value` table option and return its clause, which is "" for `reference = false`."""
    position = words.position
    is_string = words.next is not None and words.next.kind is Kind.STRING
    name = fold(words.string() if is_string else words.name())
    words.expect("=")
    value = words.value()
    if name == "shards" and value.isascii() and value.isdigit():
        return f"SHARDS {value}"
    if name == "colocate_with" and (other := parse_qualified_name(value)) is not None:
        return f"COLOCATE WITH {'.'.join(map(quote_identifier, other))}"
    if name == "reference" and fold(value) in ("true", "false"):
        return "REFERENCE" if fold(value) == "true" else ""
    raise ProgrammingError(
        f"invalid table option {name} = {value}", sqlstate="22023", position=position, hint=_USAGE
    )


def _replaced(sql: str, words: Words, first: int, clauses: list[str]) -> str:
    """Return `sql` with the lexemes from `first` to the current position replaced by `clauses`."""
    if not clauses and (words.index == first or words.lexemes[words.index - 1].text != ")"):
        return sql
    start, end = words.lexemes[first].start, words.lexemes[words.index - 1].end
    return f"{sql[:start]} {' '.join(clauses)} {sql[end:]}"
