"""The SQL to read and write files is built from the keyword arguments of DuckDB's client.

Many of these come from pandas. DuckDB validates and interprets the options. A server reads its own files.
"""

from __future__ import annotations

import csv
import os
from collections.abc import Mapping
from tempfile import NamedTemporaryFile
from typing import IO, TYPE_CHECKING, Any

from ...adapter import duck
from ...adapter.conversion import converter
from ...types import quote_identifier
from ..exceptions import InvalidInputException
from .expressions import type_text
from .literals import literal

if TYPE_CHECKING:
    import pyarrow as pa

_SQL_OPTION_NAMES = {
    "sep": "delim",
    "delimiter": "delim",
    "na_values": "nullstr",
    "na_rep": "nullstr",
    "skiprows": "skip",
    "quotechar": "quote",
    "escapechar": "escape",
    "date_format": "dateformat",
    "timestamp_format": "timestampformat",
    "lineterminator": "new_line",
    "decimal": "decimal_separator",
    "dtype": "types",
}
_TYPE_OPTIONS = frozenset({"types", "columns", "hive_types", "auto_type_candidates"})


def reader_call(function: str, path: Any, options: Mapping[str, Any]) -> str:
    """Return the table function call that reads a file, a list of files or a glob pattern."""
    paths = path if isinstance(path, (list, tuple)) else [path]
    if not all(isinstance(path, (str, os.PathLike)) for path in paths):
        raise InvalidInputException(
            f"{function} requires a file name, a list of file names or an open file, not {path!r}"
        )
    given = {
        name: _types(value) if name in _TYPE_OPTIONS else value for name, value in _renamed(options).items()
    }
    if isinstance(given.get("header"), int):
        given["header"] = bool(given["header"])
    if isinstance(given.get("new_line"), str):
        given["new_line"] = given["new_line"].replace("\r", "\\r").replace("\n", "\\n")
    named = "".join(f", {quote_identifier(name)} = {literal(value)}" for name, value in given.items())
    return f"{function}({literal(path)}{named})"


def read_locally(function: str, file: IO[Any], options: Mapping[str, Any]) -> pa.Table:
    """Read an open Python file into an Arrow table, using a DuckDB reader function in this process.

    No server can access the file, and it can be read only once.
    """
    content = file.read()
    with NamedTemporaryFile() as copy, converter() as connection:
        copy.write(content.encode() if isinstance(content, str) else content)
        copy.flush()
        rows = duck.relation(connection, f"FROM {reader_call(function, copy.name, options)}", None)
        return duck.guarded(rows.to_arrow_table)


def copy_to_clause(file_format: str, path: Any, options: Mapping[str, Any]) -> str:
    """Return the TO clause and options of a COPY statement."""
    given = _renamed(options)
    written = [f"FORMAT {file_format}"]
    quoting = given.pop("quoting", csv.QUOTE_MINIMAL)
    if quoting == csv.QUOTE_ALL or str(quoting).lower() in ("all", "force"):
        written.append("FORCE_QUOTE *")
    elif quoting != csv.QUOTE_MINIMAL:
        raise InvalidInputException(f"quoting must be csv.QUOTE_ALL or csv.QUOTE_MINIMAL, not {quoting!r}")
    if columns := given.pop("partition_by", None):
        names = [columns] if isinstance(columns, str) else columns
        written.append(f"PARTITION_BY ({', '.join(map(quote_identifier, names))})")
    if given.pop("overwrite", False):
        written.append("OVERWRITE_OR_IGNORE true")  # SQL's OVERWRITE empties the whole directory.
    written += [f"{quote_identifier(name)} {literal(value)}" for name, value in given.items()]
    return f"TO {literal(path)} ({', '.join(written)})"


def _renamed(options: Mapping[str, Any]) -> dict[str, Any]:
    """Rename pandas-style file options to DuckDB's, such as `sep` to `delim`, and drop those that are None."""
    found: dict[str, Any] = {}
    for name, value in options.items():
        if value is not None:
            if _SQL_OPTION_NAMES.get(name, name) in found:
                raise InvalidInputException(f"option {name} was also specified under another name")
            found[_SQL_OPTION_NAMES.get(name, name)] = value
    return found


def _types(given: Any) -> Any:
    """Convert the types in a file option's list or mapping to SQL names. Return other values unchanged."""
    if isinstance(given, Mapping):
        return {name: type_text(kind) for name, kind in given.items()}
    return [type_text(kind) for kind in given] if isinstance(given, (list, tuple)) else given
