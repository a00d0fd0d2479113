"""A script runs with `duckdb`, and again with `duckraft` in its place, and the outputs are compared.

The scripts follow the topics in the documentation of DuckDB's Python client, including those that duckraft lacks.
"""

from __future__ import annotations

import difflib
import io
import re
from collections.abc import Iterator
from contextlib import ExitStack, chdir, contextmanager, redirect_stdout
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import duckdb

import duckraft
from duckraft.engine.database import Database
from duckraft.proxy.lines.connection import LinesConnection
from tests.proxy.server_thread import serving

SCRIPTS = sorted((Path(__file__).parent / "scripts").glob("*.py"))

DIFFERENT = {
    "dbapi_counts": "the cursor of a change has a rowcount and no rows, as PEP 249 wants it",
    "dbapi_cursor_transaction": "a cursor shares the transaction of its connection; duplicate() has its own",
    "dbapi_description_printed": "a type in a cursor's description is a str, with the precision of a DECIMAL",
    "dbapi_order_of_insertion": "without ORDER BY rows come shard by shard",
    "guide_filesystems": "there is no register_filesystem()",
    "guide_listing_tables": "SHOW TABLES also tells how each table is sharded",
    "relational_explain": "a plan is about shards",
}
"""This maps each script whose output is known to differ to the reason."""

DIFFERENT_OVER_SERVER = {
    **DIFFERENT,
    "conversion_typed_values": "a parameter is no Value of a type; write a CAST",
}

EMBEDDED_ONLY = {
    *("dbapi_named_memory", "dbapi_read_only", "overview_config", "overview_persistent"),
    *("function_options", "function_scalar"),
}
"""These scripts open a database or register Python functions, neither of which works through a server."""


def difference(script: Path, *, over_server: bool = False) -> str:
    """Return a unified diff of a script's output with DuckDB and with duckraft, which is empty if they match.

    An exception in the run with DuckDB is propagated.
    """
    text = script.read_text()
    with _fresh_duckdb_default():
        expected = _capture_output(text, script)
    assert expected, f"{script.name} prints nothing"
    text = re.sub(r"(?m)^import duckdb$", "import duckraft as duckdb", text).replace(
        "from duckdb", "from duckraft"
    )
    with ExitStack() as stack:
        place = ":memory:"
        if over_server:
            database = stack.enter_context(Database.open())
            database.gateway.access.allow_files = True  # This is the same as `serve --allow-files`.
            server = stack.enter_context(serving(database, LinesConnection))
            place = f"duckraft://127.0.0.1:{server.port}"
            text = text.replace("duckdb.connect()", f"duckdb.connect({place!r})")
        duckraft.set_default_connection(stack.enter_context(duckraft.connect(place)))
        try:
            got = _capture_output(text, script)
        except duckraft.Error as error:
            got = f"{type(error).__name__}: {error}"
    return "\n".join(
        difflib.unified_diff(expected.splitlines(), got.splitlines(), "duckdb", "duckraft", lineterm="")
    )


@contextmanager
def _fresh_duckdb_default() -> Iterator[None]:
    """Make an empty database DuckDB's default connection inside the block, and then restore the previous one."""
    before = duckdb.default_connection()
    with duckdb.connect() as connection:
        duckdb.set_default_connection(connection)
        try:
            yield
        finally:
            duckdb.set_default_connection(before)


def _capture_output(text: str, script: Path) -> str:
    """Run a script in an empty directory, close its connections, and return what it printed."""
    names: dict[str, Any] = {"__name__": "__main__"}
    with TemporaryDirectory() as folder, chdir(folder), redirect_stdout(io.StringIO()) as output:
        try:
            exec(compile(text, script, "exec"), names)
        finally:
            for value in names.values():
                if isinstance(value, (duckdb.DuckDBPyConnection, duckraft.Connection)):
                    value.close()
    return output.getvalue()
