"""The driver is tested with the public DB-API 2.0 compliance suite (PyPI: dbapi-compliance)."""

from __future__ import annotations

from typing import Any, ClassVar

import dbapi20
import pytest

from duckraft.engine import dbapi


class TestEmbedded(dbapi20.DatabaseAPI20Test):  # type: ignore[misc]  # The suite is not typed.
    """Each test gets its own database."""

    driver = dbapi
    connect_kw_args: ClassVar[dict[str, Any]] = {"shards": 2}

    def tearDown(self) -> None:
        """Drop nothing, since an in-memory database is discarded with its connection."""

    def test_nextset(self) -> None:
        """A statement has one result, so this optional method is absent."""
        with self._connect() as connection, connection.cursor() as cursor:
            assert not hasattr(cursor, "nextset")
            assert not hasattr(cursor, "callproc")

    def test_setoutputsize(self) -> None:
        """Values are never truncated, whatever size was requested."""
        with self._connect() as connection, connection.cursor() as cursor:
            cursor.setoutputsize(10, 0)
            cursor.execute("SELECT repeat('x', 1000)")
            assert len(cursor.fetchone()[0]) == 1000

    def test_non_idempotent_close(self) -> None:
        """Closing twice is fine, where the suite wants an error ("reasonable persons differ", it says)."""
        connection = self._connect()
        connection.close()
        connection.close()
        with pytest.raises(dbapi.InterfaceError):
            connection.cursor()


class TestTransactional(TestEmbedded):
    """The same tests run with transactions, which is the default in PEP 249."""

    connect_kw_args: ClassVar[dict[str, Any]] = {"shards": 2, "autocommit": False}

    def executeDDL2(self, cursor: dbapi.Cursor) -> None:  # noqa: N802  (the name is the suite's)
        """Commit pending writes before running the DDL."""
        cursor.connection.commit()
        super().executeDDL2(cursor)
