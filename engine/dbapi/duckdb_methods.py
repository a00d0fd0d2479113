"""This module has the connection methods that DuckDB's client adds to PEP 249, with stubs for unsupported ones."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from ..errors import NotSupportedError
from ..parser.mentions import references_in
from ..parser.references import ReferenceKind
from ..storage import type_constructors
from ..storage.type_constructors import DuckDBPyType
from ..types import quote_string
from .appender import Appender
from .missing import Missing
from .relations import snippets
from .relations.sources import Sources

if TYPE_CHECKING:
    from .connection import Connection

_NO_FILE_SYSTEMS = "Read the file with pyarrow or pandas, and reference the table or DataFrame in SQL."
_NO_PROFILES = "Use EXPLAIN ANALYZE or relation.explain('analyze')."
_NO_STATEMENTS = "execute() accepts a string with multiple statements."


class DuckDBMethods(Sources):
    """`DuckDBMethods` is a mixin of `Connection`. Its methods raise errors.Error."""

    register_filesystem, unregister_filesystem = Missing(_NO_FILE_SYSTEMS), Missing(_NO_FILE_SYSTEMS)
    list_filesystems, filesystem_is_registered = Missing(_NO_FILE_SYSTEMS), Missing(_NO_FILE_SYSTEMS)
    query_appender = Missing("Use executemany(), or reference a DataFrame in the statement.")
    enable_profiling, disable_profiling = Missing(_NO_PROFILES), Missing(_NO_PROFILES)
    get_profiling_information = Missing(_NO_PROFILES)
    tf = Missing("Use fetchnumpy().")
    extract_statements = Missing(_NO_STATEMENTS)
    abort, complete = Missing("Use interrupt()."), Missing("Use fetchall().")

    array_type, list_type = (
        staticmethod(type_constructors.array_type),
        staticmethod(type_constructors.list_type),
    )
    struct_type = row_type = staticmethod(type_constructors.struct_type)
    map_type, union_type = (
        staticmethod(type_constructors.map_type),
        staticmethod(type_constructors.union_type),
    )
    decimal_type, string_type = (
        staticmethod(type_constructors.decimal_type),
        staticmethod(type_constructors.string_type),
    )
    enum_type = Missing("Use sqltype(\"ENUM ('a', 'b')\").")

    def register(self, view_name: str, python_object: object) -> Connection:
        """Make a DataFrame, Arrow object or relation available to this connection's SQL under a name."""
        with self._self._between_statements():
            self._self._runner.register(view_name, python_object)
        return self._self

    def unregister(self, view_name: str) -> Connection:
        """Remove a name that was added with `register`."""
        with self._self._between_statements():
            self._self._runner.unregister(view_name)
        return self._self

    def appender(
        self, table: str, *, columns: Sequence[str] | None = None, action: str = "insert", key: object = None
    ) -> Appender:
        """Return an appender for a table. It takes values for `columns`, by default all."""
        if action != "insert" or key is not None:
            raise NotSupportedError(
                "an appender only supports inserts", hint="Use executemany() for other statements."
            )
        return Appender(self._self, table, columns)

    def create_function(
        self,
        name: str,
        function: Callable[..., Any],
        parameters: Sequence[Any] | None = None,
        return_type: Any = None,
        **options: Any,
    ) -> Connection:
        """Make a Python function callable from this connection's SQL, as in DuckDB. The database must be embedded."""
        with self._self._between_statements():
            self._self._runner.functions.create(
                name, function, parameters, {"return_type": return_type, **options}
            )
        return self._self

    def remove_function(self, name: str) -> Connection:
        """Remove a function that was added with `create_function`."""
        with self._self._between_statements():
            self._self._runner.functions.remove(name)
        return self._self

    def sqltype(self, type_str: str) -> DuckDBPyType:
        """Return the type with this name, which may have been defined with CREATE TYPE."""
        described = self._self.cursor().execute(
            f"DESCRIBE SELECT CAST(NULL AS {snippets.checked_fragment(type_str)})"
        )
        return type_constructors.sqltype(described.fetchall()[0][1])

    def checkpoint(self) -> Connection:
        """Run CHECKPOINT, which writes committed data to the shard files, and return the connection."""
        return self._self.execute("CHECKPOINT").connection

    def install_extension(
        self, extension: str, *, force_install: bool = False, repository: str | None = None
    ) -> None:
        """Install a DuckDB extension. `repository` is a URL, or a name such as `community`."""
        source = repository and (repository if repository.isidentifier() else quote_string(repository))
        self._self.execute(
            f"{'FORCE ' * force_install}INSTALL {quote_string(extension)}"
            + (f" FROM {source}" if source else "")
        )

    def load_extension(self, extension: str) -> None:
        """Load an installed DuckDB extension by running LOAD."""
        self._self.execute(f"LOAD {quote_string(extension)}")

    def get_table_names(self, query: str, *, qualified: bool = False) -> set[str]:
        """Return the names of the tables and views that a query references, whether or not they exist."""
        tables = (one.name for one in references_in(query).names if one.sort is ReferenceKind.RELATION)
        return {".".join(name) if qualified else name[-1] for name in tables}

    dtype: Any = sqltype
    type: Any = sqltype
