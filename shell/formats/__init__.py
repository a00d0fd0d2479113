"""Output formats, one module each, registered by name in `FORMATS` and `BINARY_FORMATS`.

A format is a function over columns of strings. The strings are built from Python values or, for large results, from
Arrow. Importing Arrow takes 0.15 s, so `-c 'SELECT 1'` avoids it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from importlib import import_module
from typing import TYPE_CHECKING, Generic, TypeVar, cast

from .format import Format, Screen, Style, table_name

if TYPE_CHECKING:
    from .binary import WriteFile

_F = TypeVar("_F")


class _Formats(Mapping[str, _F], Generic[_F]):
    """Formats by name. Each is loaded when it is asked for: most runs of the shell need one.

    modules: where each is, as `FORMAT`.
    """

    def __init__(self, modules: dict[str, str]) -> None:
        self._modules = modules

    def __getitem__(self, name: str) -> _F:
        return cast("_F", import_module(f".{self._modules[name]}", __name__).FORMAT)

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
"""Every format of text, in the order in which help lists them."""

BINARY_FORMATS: Mapping[str, WriteFile] = _Formats({"parquet": "parquet", "arrow": "arrow_file"})
"""Those that go into files."""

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
"""The format that the end of a file's name means."""

ALIASES = {
    "aligned": "table",
    "column": "table",
    "duckbox": "table",
    "line": "vertical",
    "tabs": "tsv",
    "jsonlines": "jsonl",
    "ndjson": "jsonl",
}
"""What psql and DuckDB call some of the formats."""

__all__ = ["ALIASES", "BINARY_FORMATS", "BY_SUFFIX", "FORMATS", "Format", "Screen", "Style", "table_name"]
