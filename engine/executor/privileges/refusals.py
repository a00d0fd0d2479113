"""The errors for what somebody may not do, and for what is not there.

Promises: each says what would have to be granted.
"""

from __future__ import annotations

from ...access.principal import FILE_RIGHTS
from ...access.rights import Right, TableRight
from ...errors import ProgrammingError
from .uses import Name


def denied(message: str, right: Right | None = None, hint: str = "") -> ProgrammingError:
    """That something may not be done. right: what would have to be granted."""
    grant = "Ask a superuser to do this."
    if right is not None:
        grant = f"Use GRANT {right} ON SYSTEM TO … to grant the privilege."
    if right in FILE_RIGHTS:
        grant += " Starting the server with --allow-files grants it to everyone."
    return ProgrammingError(message, sqlstate="42501", hint=hint or grant)


def denied_on(name: Name, right: TableRight) -> ProgrammingError:
    """That a table may not be used so."""
    shown = ".".join(name)
    return ProgrammingError(
        f"permission denied for table {shown}",
        sqlstate="42501",
        hint=f"Use GRANT {right} ON {shown} TO … to grant the privilege.",
    )


def missing(name: Name) -> ProgrammingError:
    """That there is no such table."""
    shown = ".".join(name)
    return ProgrammingError(
        f"Table with name {shown} does not exist!",
        sqlstate="42P01",
        hint="Use SHOW TABLES to list the tables.",
    )
