"""Validates `SORTED BY`, and keeps a sort key in step with its columns. Only the catalog changes; compaction sorts."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ..catalog.objects import Table
from ..errors import NotSupportedError, ProgrammingError
from ..gateway.gateway import Gateway
from ..gateway.schema.table_format import check_upgraded
from ..parser.sort_keys import SortKey, is_sortable, usable_prefix
from ..storage.mapped_keys import hides_rowid
from ..types import Column, fold

if TYPE_CHECKING:
    from ..views.definition import ViewDefinition


def check_sort_key(gateway: Gateway, table: Table, key: SortKey) -> None:
    """Raise errors.Error unless a table can be sorted by a key."""
    if not key:
        return
    _check_columns(table.columns, key)
    if hides_rowid(table):
        raise NotSupportedError(
            f'cannot sort table "{table.name}" because it has a column named rowid',
            hint="Rename that column.",
        )
    check_upgraded(gateway, "sort")


def check_view_sort_key(gateway: Gateway, view: ViewDefinition, key: SortKey) -> None:
    """Raise errors.Error unless the state of an incremental view can be sorted by these columns of the view."""
    if not key:
        return
    _check_columns(view.columns, key)
    for sort_column in key:
        if fold(sort_column.name) not in view.key_names:
            raise NotSupportedError(
                f'cannot sort an incremental materialized view by "{sort_column.name}", which is not a grouping column',
                hint="Sort it by columns that are in its GROUP BY.",
            )
    check_upgraded(gateway, "sort")


def _check_columns(available: Sequence[Column], key: SortKey) -> None:
    """Reject a SORTED BY key with a column that is missing, repeated or of a type that cannot be sorted."""
    columns, seen = {fold(column.name): column for column in available}, set[Column]()
    for sort_column in key:
        if (column := columns.get(fold(sort_column.name))) is None:
            raise ProgrammingError(
                f'column "{sort_column.name}" named in SORTED BY does not exist', sqlstate="42703"
            )
        if column in seen:
            raise ProgrammingError(
                f'column "{sort_column.name}" appears twice in SORTED BY', sqlstate="42701"
            )
        if not is_sortable(column):
            raise NotSupportedError(
                f'cannot sort a table by column "{column.name}" of type {column.type}',
                hint="Store the value that queries filter by in a column of a scalar type.",
            )
        seen.add(column)


def altered_sort_key(key: SortKey, columns: Sequence[Column], renamed: tuple[str, str] | None) -> SortKey:
    """Return the part of a sort key that remains valid for `columns`. `renamed` is a column's (old, new) name."""
    if any(fold(column.name) == "rowid" for column in columns):
        return ()
    old, new = renamed or ("", "")
    return usable_prefix(
        tuple(
            replace(sort_column, name=new) if fold(sort_column.name) == fold(old) else sort_column
            for sort_column in key
        ),
        columns,
    )
