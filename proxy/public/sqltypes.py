"""`duckraft.sqltypes` re-exports the type objects of `duckdb.sqltypes`."""

from typing import Any

from duckraft.engine.adapter.client_types import sqltypes as _types

__all__ = list(_types.__all__)


def __getattr__(name: str) -> Any:
    if name in __all__:
        return getattr(_types, name)
    raise AttributeError(f"module 'duckraft.sqltypes' has no attribute {name!r}")
