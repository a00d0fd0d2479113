"""Each tool's name maps to its `run` function."""

from __future__ import annotations

from collections.abc import Callable

from . import with_alembic, with_dbt, with_django, with_pandas, with_sqlalchemy
from .place import Place, Steps

TOOLS: dict[str, Callable[[Place], Steps]] = {
    "django": with_django.run,
    "sqlalchemy": with_sqlalchemy.run,
    "alembic": with_alembic.run,
    "dbt": with_dbt.run,
    "pandas": with_pandas.run,
}
