"""Alembic finds duckraft's migration support by the dialect's name, once `dialect.py` is loaded.

Each migration runs in its own transaction, so a failed one has no effect.
"""

from __future__ import annotations

from typing import Any

from alembic.ddl.impl import DefaultImpl


class DuckraftImpl(DefaultImpl):
    """`DuckraftImpl` runs Alembic migrations on a duckraft database."""

    __dialect__ = "duckraft"
    transactional_ddl = False

    def _exec(self, *arguments: Any, **options: Any) -> Any:
        """Run a migration step inside the transaction. Otherwise the DB-API would commit DDL by itself."""
        driver: Any = (
            None if self.as_sql or self.connection is None else self.connection.connection.dbapi_connection
        )
        if driver is not None and not driver.autocommit:
            driver.keep_definitions()
        return super()._exec(*arguments, **options)

    def correct_for_autogen_constraints(
        self,
        conn_uniques: set[Any],
        conn_indexes: set[Any],
        metadata_unique_constraints: set[Any],
        metadata_indexes: set[Any],
    ) -> None:
        """Exclude unique constraints that already exist from the comparison, since DuckDB names them itself."""
        existing = {tuple(constraint.columns.keys()): constraint for constraint in conn_uniques}
        for wanted in list(metadata_unique_constraints):
            found = existing.get(tuple(wanted.columns.keys()))
            if found is not None:
                conn_uniques.discard(found)
                metadata_unique_constraints.remove(wanted)
