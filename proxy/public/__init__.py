"""duckraft: DuckDB that scales out and survives failure.

`connect()` is the entry point for Python programs, for both embedded and remote databases. The package also mirrors the
`duckdb` module under the same names: `sql()` and the other functions, expressions and exception classes. Everything is
imported on first use, so `import duckraft` is cheap for a caller that only needs the version.

This directory is installed as `duckraft` itself. It is in `proxy/` because `connect()` also accepts URLs.
"""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from duckraft.engine.admin.strategies import ConsistentHash as ConsistentHash
    from duckraft.engine.admin.strategies import Directory as Directory
    from duckraft.engine.admin.strategies import Evenly as Evenly
    from duckraft.engine.admin.strategies import Hash as Hash
    from duckraft.engine.admin.strategies import Range as Range
    from duckraft.engine.admin.strategies import Reference as Reference
    from duckraft.engine.dbapi import connect
    from duckraft.engine.restore import list_backups as list_backups
    from duckraft.engine.restore import restore as restore
    from duckraft.engine.version import __version__

__all__ = ["__version__", "connect"]


def __getattr__(name: str) -> Any:
    if name == "__version__":
        from duckraft.engine.version import __version__

        return __version__
    if name == "connect":
        return _connect
    if name in _DBAPI_NAMES:
        from duckraft.engine import dbapi

        return getattr(dbapi, name)
    if name in _RESTORE_NAMES:
        from duckraft.engine import restore

        return getattr(restore, name)
    if name in _STRATEGIES:
        from duckraft.engine.admin import strategies

        return getattr(strategies, name)
    # Python looks up a subpackage here before importing it, and tools probe for many private names.
    if name.startswith("_") or name in _PACKAGES:
        raise AttributeError(f"module 'duckraft' has no attribute {name!r}")
    from duckraft.engine.dbapi.members import member

    return member(name)


def __dir__() -> list[str]:
    from duckraft.engine.dbapi.members import MEMBERS

    return sorted({*__all__, *_DBAPI_NAMES, *_RESTORE_NAMES, *_STRATEGIES, *MEMBERS})


def _connect(
    path: Any = None, read_only: bool = False, config: Any = None, *, autocommit: bool = True, **options: Any
) -> Any:
    """Connect to a database in a directory, on a server, or in memory if no path is given.

    `path` is a directory or a URL such as `duckraft://ada@db.example.org:5433`. The other arguments are those of
    `duckraft.engine.dbapi.connect`, and `options` applies only to an embedded database. Raises duckraft.Error.
    """
    from duckraft.engine import dbapi

    if path is None:
        path = options.pop("database", None)
    if not (isinstance(path, str) and "://" in path):
        return dbapi.connect(path, read_only, config, autocommit=autocommit, **options)
    if options:
        raise dbapi.InterfaceError(
            f"{', '.join(options)} cannot be set for a database on a server",
            hint="Put connection options in the URL, such as ?sslmode=verify-full.",
        )
    from duckraft.engine.dbapi.connection_factory import connection_to
    from duckraft.proxy.client import connect_remote

    return connection_to(connect_remote(path), read_only, config, autocommit=autocommit)


_connect.__name__ = _connect.__qualname__ = "connect"

_DBAPI_NAMES = frozenset(
    {
        "apilevel", "threadsafety", "paramstyle", "Connection", "Cursor",
        "Warning", "Error", "InterfaceError", "DatabaseError", "DataError", "OperationalError",
        "IntegrityError", "InternalError", "ProgrammingError", "NotSupportedError",
        "BINARY", "DATETIME", "NUMBER", "ROWID", "STRING", "Binary", "Date", "DateFromTicks", "Time", "TimeFromTicks",
        "Timestamp", "TimestampFromTicks",
    }
)  # fmt: skip
_PACKAGES = frozenset({"engine", "proxy", "shell"})
_RESTORE_NAMES = frozenset({"restore", "list_backups"})
_STRATEGIES = frozenset({"Hash", "ConsistentHash", "Range", "Directory", "Evenly", "Reference"})
