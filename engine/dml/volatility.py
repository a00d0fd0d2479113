"""Recognizes volatile and stable functions, whose values would differ between shards.

The list has every DuckDB function whose stability is not CONSISTENT, which a test verifies, and the keywords that call
such a function.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..parser.lexer import Kind, Lexeme
from ..parser.mentions import identifiers
from ..types import fold

_FUNCTIONS = frozenset(
    {
        "ago",
        "currval",
        "current_catalog",
        "current_connection_id",
        "current_database",
        "current_date",
        "current_localtime",
        "current_localtimestamp",
        "current_query",
        "current_query_id",
        "current_schema",
        "current_schemas",
        "current_setting",
        "current_time",
        "current_timestamp",
        "current_transaction_id",
        "error",
        "gen_random_uuid",
        "get_current_time",
        "get_current_timestamp",
        "getvariable",
        "in_search_path",
        "localtime",
        "localtimestamp",
        "nextval",
        "now",
        "pg_conf_load_time",
        "pg_postmaster_start_time",
        "random",
        "setseed",
        "setval",
        "sleep_ms",
        "stats",
        "today",
        "transaction_timestamp",
        "txid_current",
        "uuid",
        "uuidv4",
        "uuidv7",
        "vector_type",
        "write_log",
    }
)


def calls_volatile_function(sql: str) -> bool:
    """Return whether SQL may call a volatile or stable function. A column of the same name also matches."""
    return not identifiers(sql).isdisjoint(_FUNCTIONS)


_WORDS = frozenset({"CURRENT_DATE", "CURRENT_TIME", "CURRENT_TIMESTAMP", "LOCALTIME", "LOCALTIMESTAMP"})


def is_niladic_function(word: str) -> bool:
    """Return whether a keyword calls a stable function without parentheses."""
    return word.upper() in _WORDS


def volatile_call(lexemes: Sequence[Lexeme]) -> Lexeme | None:
    """Return the first lexeme that certainly calls a volatile or stable function, or None."""
    for index, lexeme in enumerate(lexemes):
        called = index + 1 < len(lexemes) and lexemes[index + 1].text == "("
        if called and fold(lexeme.identifier) in _FUNCTIONS and lexeme.kind is not Kind.STRING:
            return lexeme
        if lexeme.upper in _WORDS:
            return lexeme
    return None
