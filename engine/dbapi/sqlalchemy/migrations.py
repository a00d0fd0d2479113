"""What Alembic asks of a database, found by the dialect's name once `dialect.py` is loaded.

Promises: each migration is a transaction of its own, so one that fails leaves nothing.
"""

from __future__ import annotations

from typing import Any

from alembic.ddl.impl import DefaultImpl


class DuckraftImpl(DefaultImpl):
    """Migrations of a duckraft database."""

    __dialect__ = "duckraft"
    transactional_ddl = False

    def _exec(self, *arguments: Any, **options: Any) -> Any:
        """Run a step of a migration. Outside of a transaction DB-API would commit a definition by itself."""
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
        """Leave out the unique constraints that are there: DuckDB gives them names of its own."""
        there = {tuple(one.columns.keys()): one for one in conn_uniques}
        for wanted in list(metadata_unique_constraints):
            found = there.get(tuple(wanted.columns.keys()))
            if found is not None:
                conn_uniques.discard(found)
                metadata_unique_constraints.remove(wanted)
