"""The file guard blocks file reads on a DuckDB connection, as a second defense after the privilege check.

DuckDB turns a name that is not a relation, such as `notes.csv`, into a call of the matching reader function, which it
looks up on the connection's search path. A restricted connection has a schema on its path that shadows all reader
functions with macros that raise an error. A qualified name would bypass the path, so `check` rejects it.

A query on such a connection never opens a file. Relations and other connections are unaffected.
`executor/privileges/permission.py` decides who may read files. File statements such as COPY are checked elsewhere.
"""

from __future__ import annotations

from ..adapter import duck
from ..errors import ProgrammingError
from ..lazy import regex
from ..parser.lexer import significant
from ..parser.text_cache import cached_by_text
from .builtin import FILE_READERS

SCHEMA = "memory.duckraft_closed"
"""This schema holds the blocking macros."""

_BLOCKED = FILE_READERS | {"json_execute_serialized_sql"}
"""`json_execute_serialized_sql` is included because it runs its argument on a separate connection."""
_STEMS = ("read_", "parquet_", "glob", "sniff_", "json_execute_")
"""Every name in `_BLOCKED` contains one of these."""
_NAMES = tuple(regex(rf"{name}\b") for name in sorted(_BLOCKED))
"""Each name has its own pattern, since a literal prefix is fast to search for and a large INSERT may say `global`."""
_QUALIFIERS = frozenset({"MAIN", "SYSTEM"})
_DENIED_MESSAGE = "is not a table in this database, and reading files requires the READ FILES privilege"


def create_blocking_macros(instance: duck.Connection) -> None:
    """Create macros that shadow DuckDB's file readers and fail when called. Raises errors.Error."""
    duck.execute(instance, f"CREATE SCHEMA IF NOT EXISTS {SCHEMA}")
    for name in sorted(_BLOCKED):
        # A table function's argument is evaluated at bind time, before any part of the statement runs.
        duck.execute(
            instance,
            f"""CREATE OR REPLACE MACRO {SCHEMA}.{name}(files) AS TABLE FROM system.main.range(
                CAST(system.main.error(concat('"', CAST(files AS VARCHAR), '" {_DENIED_MESSAGE}')) AS BIGINT))""",
        )


def guarded_search_path(search_path: str) -> str:
    """Return `search_path` extended with the schema that blocks file reads."""
    return f"{search_path},{SCHEMA}"


@cached_by_text
def check(sql: str) -> None:
    """Raise ProgrammingError (42501) if SQL qualifies a file-reading function, as in `main.read_csv`.

    Such a name would bypass the macros that block file reads.
    """
    folded = sql.lower()
    if not any(stem in folded for stem in _STEMS) or not any(name.search(folded) for name in _NAMES):
        return
    lexemes = significant(sql)
    for qualifier, dot, function in zip(lexemes, lexemes[1:], lexemes[2:], strict=False):
        if (
            dot.text == "."
            and qualifier.identifier.upper() in _QUALIFIERS
            and function.identifier.lower() in _BLOCKED
        ):
            raise ProgrammingError(
                f"permission denied for function {function.identifier}",
                sqlstate="42501",
                position=function.start + 1,
            )
