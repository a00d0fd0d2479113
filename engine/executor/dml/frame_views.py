"""This module lets an embedded session read the host program's frames in place, as temporary views."""

from __future__ import annotations

from ...parser.names import folded
from ...storage import duck
from ..context import Context
from .temporary import refresh_temporaries


def register_frame(context: Context, name: str, frame: object) -> None:
    """Register a frame as a temporary view. The gateway connection must be idle. Raises errors.Error."""
    refresh_temporaries(context)
    context.connections.transactions.check_usable()
    duck.register(context.connections.gateway, name, frame)
    context.borrowed |= {folded(name)}
    context.temporaries |= {folded(name)}
    _note_transaction(context)


def unregister_frame(context: Context, name: str) -> None:
    """Unregister a frame's view. Raises errors.Error."""
    refresh_temporaries(context)
    duck.guarded(lambda: context.connections.gateway.unregister(name))
    context.borrowed -= {folded(name)}
    context.temporaries -= {folded(name)}
    _note_transaction(context)


def _note_transaction(context: Context) -> None:
    """Record the open transaction, whose rollback may undo the change to the view."""
    context.temporaries_recorded_in = context.connections.transactions.explicit
