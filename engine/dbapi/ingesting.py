"""A frame into a table, in the words of ADBC's `adbc_ingest`.

Promises: one statement takes all rows or none; `replace` keeps the old table if it fails.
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
    """Make a table of a frame, or add its rows by the names of its columns: how many. Raises errors.Error.

    within: the database and the schema, as far as they are named.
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
