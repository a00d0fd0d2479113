"""Frames of the program around an embedded database, which a session reads where they are, as temporary views."""

from __future__ import annotations

from ...parser.names import folded
from ...storage import duck
from ..context import Context
from .temporary import keep_up


def borrow(context: Context, name: str, frame: object) -> None:
    """Have a name mean a frame. The connection to the gateway must be free. Raises errors.Error."""
    keep_up(context)
    context.connections.transactions.check_usable()
    duck.register(context.connections.gateway, name, frame)
    context.borrowed |= {folded(name)}
    context.temporaries |= {folded(name)}
    _note_transaction(context)


def give_back(context: Context, name: str) -> None:
    """Undo that. Raises errors.Error."""
    keep_up(context)
    duck.guarded(lambda: context.connections.gateway.unregister(name))
    context.borrowed -= {folded(name)}
    context.temporaries -= {folded(name)}
    _note_transaction(context)


def _note_transaction(context: Context) -> None:
    """DuckDB may undo it together with the transaction that is open."""
    context.noted_in = context.connections.transactions.explicit
