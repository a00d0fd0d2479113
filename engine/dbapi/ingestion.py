"""This module loads a frame into a table, with the modes of ADBC's `adbc_ingest`.

One statement inserts all rows atomically. If `replace` fails, the old table remains.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..errors import ProgrammingError
from ..types import quote_identifier
from .runner import Runner

_MODES = ("create", "append", "replace", "create_append")


def ingest(
    runner: Runner, table: str, frame: object, mode: str, within: Sequence[str | None], *, temporary: bool
) -> int:
    """Create or replace a table from a DataFrame, or append its rows by column name, and return their count.

    `within` holds the database and schema names, each of which may be None. Raises errors.Error.
    """
    if mode not in _MODES:
        raise ProgrammingError(
            f"invalid mode {mode!r}", sqlstate="22023", hint=f"Valid modes are: {', '.join(_MODES)}."
        )
    name = ".".join(map(quote_identifier, [*filter(None, ["temp"] if temporary else within), table]))
    kind = "TEMP TABLE" if temporary else "TABLE"
    if mode == "create":
        return runner.fill(f"CREATE {kind} {name} AS", frame)
    if mode == "replace":
        return runner.fill(f"CREATE OR REPLACE {kind} {name} AS", frame)
    with runner.lock:
        if mode == "create_append":
            runner.fill(f"CREATE {kind} IF NOT EXISTS {name} AS", frame, has_rows=False)
        return runner.append(name, frame, by_name=True)
