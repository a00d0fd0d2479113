"""Builds the errors for missing privileges and tables. A denial says what would have to be granted."""

from __future__ import annotations

from ...access.principal import FILE_PRIVILEGES
from ...access.privileges import Privilege, TablePrivilege
from ...errors import ProgrammingError
from .uses import Name


def denied(message: str, privilege: Privilege | None = None, hint: str = "") -> ProgrammingError:
    """Return a permission error (42501). `privilege` is the system privilege that would have to be granted."""
    grant = "Ask a superuser to do this."
    if privilege is not None:
        grant = f"Use GRANT {privilege} ON SYSTEM TO … to grant the privilege."
    if privilege in FILE_PRIVILEGES:
        grant += " Starting the server with --allow-files grants it to everyone."
    return ProgrammingError(message, sqlstate="42501", hint=hint or grant)


def denied_on(name: Name, privilege: TablePrivilege) -> ProgrammingError:
    """Return the error (42501) for a missing privilege on a table."""
    shown = ".".join(name)
    return ProgrammingError(
        f"permission denied for table {shown}",
        sqlstate="42501",
        hint=f"Use GRANT {privilege} ON {shown} TO … to grant the privilege.",
    )


def missing_table_error(name: Name) -> ProgrammingError:
    """Return the error (42P01) for a table that does not exist."""
    shown = ".".join(name)
    return ProgrammingError(
        f"Table with name {shown} does not exist!",
        sqlstate="42P01",
        hint="Use SHOW TABLES to list the tables.",
    )
