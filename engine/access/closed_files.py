"""Connections on which DuckDB reads no files: a wall behind the check of what a remote user's statements use.

DuckDB makes of a name that is no relation, such as `notes.csv`, a call of the function that reads such a file, and
looks that up along the search path of the connection. A closed connection has a schema in its path, before DuckDB's own
functions, in which all functions that read files refuse to. A full name goes by the path: `check` refuses those.
Promises: whatever a query names, and wherever, no file is opened for it. Relations and other connections are as they
were.
Leaves to others: who may read files (`executor/privileges/permission.py`), statements that are about files, such as
COPY.
"""

from __future__ import annotations

from ..errors import ProgrammingError
from ..lazy import regex
from ..parser.lexer import significant
from ..parser.text_cache import by_text
from ..storage import duck
from .builtin import READING_FILES

SCHEMA = "memory.duckraft_closed"
"""Where the functions are that refuse."""

_CLOSED = READING_FILES | {"json_execute_serialized_sql"}
"""The last one runs what it is given on a connection of its own."""
_STEMS = ("read_", "parquet_", "glob", "sniff_", "json_execute_")
"""One of them is in each of these names."""
_NAMES = tuple(regex(rf"{name}\b") for name in sorted(_CLOSED))
"""One by one: a search that begins with a plain text takes no time, and a large INSERT may have `global` in it."""
_PLACES = frozenset({"MAIN", "SYSTEM"})
_REFUSAL = "is not a table in this database, and reading files requires the READ FILES privilege"


def make(instance: duck.Connection) -> None:
    """Make the functions that refuse. Raises errors.Error."""
    duck.execute(instance, f"CREATE SCHEMA IF NOT EXISTS {SCHEMA}")
    for name in sorted(_CLOSED):
        # The argument of a table function is worked out when a statement is bound, before anything of it runs.
        duck.execute(
            instance,
            f"""CREATE OR REPLACE MACRO {SCHEMA}.{name}(files) AS TABLE FROM system.main.range(
                CAST(system.main.error(concat('"', CAST(files AS VARCHAR), '" {_REFUSAL}')) AS BIGINT))""",
        )


def closed(search_path: str) -> str:
    """The search path of a connection that reads no files. search_path: that of one that does."""
    return f"{search_path},{SCHEMA}"


@by_text
def check(sql: str) -> None:
    """Raise ProgrammingError if a statement names a function that reads files by its full name."""
    folded = sql.lower()
    if not any(stem in folded for stem in _STEMS) or not any(name.search(folded) for name in _NAMES):
        return
    lexemes = significant(sql)
    for place, dot, function in zip(lexemes, lexemes[1:], lexemes[2:], strict=False):
        if dot.text == "." and place.identifier.upper() in _PLACES and function.identifier.lower() in _CLOSED:
            raise ProgrammingError(
                f"permission denied for function {function.identifier}",
                sqlstate="42501",
                position=function.start + 1,
            )
