"""These helpers are shared by the tests of the admin package."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from duckraft.engine.errors import Error

COLUMNS = {"k": "BIGINT", "day": "DATE", "country": "VARCHAR"}
"""The test tables have these columns and types."""


def sqlstate_of(call: Callable[[], object]) -> str:
    """Return the SQLSTATE of the error that a call must raise."""
    with pytest.raises(Error) as caught:
        call()
    return caught.value.sqlstate
