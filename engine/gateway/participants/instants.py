"""Values put for `now()` and its like, which are the same throughout a transaction and others in the next one.

Promises: a text with the values in it does what the user's text would have done just now, whenever it runs; messages
have their positions in the user's text.
"""

from __future__ import annotations

from ...parser.determinism import instants
from ...parser.edits import Edit
from ...storage import duck
from ...types import quote_string
from ..composed import Composed, composed_of


def with_values(connection: duck.Connection, text: str) -> Composed:
    """The text with the values that these calls have in the connection's transaction. Raises errors.Error."""
    found = instants(text)
    if not found:
        return Composed(((text, 0),))
    calls = sorted({one.sql for one in found})
    listed = ", ".join(f"CAST({call} AS VARCHAR), system.main.typeof({call})" for call in calls)
    values = duck.rows(connection, f"SELECT {listed}")[0]
    literals = {
        call: f"CAST({quote_string(value)} AS {kind})"
        for call, value, kind in zip(calls, values[::2], values[1::2], strict=True)
    }
    return composed_of(text, (Edit(one.start, one.end, literals[one.sql]) for one in found))
