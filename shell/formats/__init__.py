"""Each output format has its own module, and is registered by name in `FORMATS` or `BINARY_FORMATS`.

A format is a function over columns of strings. The strings are built from Python values or, for large results, from
Arrow. Importing Arrow takes 0.15 s, so `-c 'SELECT 1'` avoids it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from importlib import import_module
from typing import TYPE_CHECKING, cast

from .format import Format, Screen, Style, table_name

if TYPE_CHECKING:
    from .binary import WriteFile


class _Formats[F](Mapping[str, F]):
    """This mapping imports each format on first use, since most runs of the shell need only one.

    `modules` maps each name to the module that defines the format as `FORMAT`.
    """

    def __init__(self, modules: dict[str, str]) -> None:
        self._modules = modules

    def __getitem__(self, name: str) -> F:
        return cast("F", import_module(f".{self._modules[name]}", __name__).FORMAT)

    def __contains__(self, name: object) -> bool:
        return name in self._modules

    def __iter__(self) -> Iterator[str]:
        return iter(self._modules)

    def __len__(self) -> int:
        return len(self._modules)


FORMATS: Mapping[str, Format] = _Formats(
    {
        "table": "table",
        "box": "box",
        "vertical": "vertical",
        "csv": "csv_text",
        "tsv": "tsv_text",
        "json": "json_array",
        "jsonl": "json_lines",
        "markdown": "markdown",
        "html": "html",
        "latex": "latex",
        "insert": "insert",
    }
)
"""These are the text formats, in the order in which the help lists them."""

BINARY_FORMATS: Mapping[str, WriteFile] = _Formats({"parquet": "parquet", "arrow": "arrow_file"})
"""These formats can be written only to files or pipes."""

BY_SUFFIX = {
    ".csv": "csv",
    ".tsv": "tsv",
    ".json": "json",
    ".jsonl": "jsonl",
    ".ndjson": "jsonl",
    ".md": "markdown",
    ".html": "html",
    ".tex": "latex",
    ".sql": "insert",
    ".parquet": "parquet",
    ".arrow": "arrow",
    ".feather": "arrow",
}
"""This maps each file extension to the format that it implies."""

ALIASES = {
    "aligned": "table",
    "column": "table",
    "duckbox": "table",
    "line": "vertical",
    "tabs": "tsv",
    "jsonlines": "jsonl",
    "ndjson": "jsonl",
}
"""This maps psql's and DuckDB's format names to duckraft's."""

__all__ = ["ALIASES", "BINARY_FORMATS", "BY_SUFFIX", "FORMATS", "Format", "Screen", "Style", "table_name"]
