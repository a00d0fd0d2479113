"""An embedded session reads the host program's frames in place, as temporary views."""

from __future__ import annotations

from collections.abc import Sized

from ..adapter import duck
from ..executor.context import Context
from ..types import fold
from .temporary import refresh_temporaries


def register_frame(context: Context, name: str, frame: object) -> None:
    """Register a DataFrame as a temporary view on the session's connection, which must be idle.

    Raises errors.Error.
    """
    refresh_temporaries(context)
    context.connections.transactions.check_usable()
    duck.register(context.connections.gateway, name, frame)
    is_repeatable = isinstance(frame, Sized)  # A stream has no length.
    context.temporaries.add_frame(
        fold(name), context.connections.transactions.explicit, is_repeatable=is_repeatable
    )


def unregister_frame(context: Context, name: str) -> None:
    """Remove the temporary view over a DataFrame from the session. Raises errors.Error."""
    refresh_temporaries(context)
    duck.guarded(lambda: context.connections.gateway.unregister(name))
    context.temporaries.remove_frame(fold(name), context.connections.transactions.explicit)
