"""The tables that a write or a locking statement may use: those that it names, and by constraints and triggers.

Promises: in doubt there are more.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...catalog.triggers import triggers_of
from ...gateway.connections.reach import reached
from ...lazy import dataclass
from ...sql.classify import StatementKind
from ...sql.locking import LockTable, parse_lock
from ...sql.names import folded
from ...sql.several import truncated_names
from ...sql.statement import Statement
from ...sql.target import name_of_target
from ...sql.within import changes_within
from ..dml.events import has_steps
from ..dml.shapes import WriteShapes
from .names.named_tables import EXPLAINS, explained, named
from .transactions.local_tables import tables_at_home

if TYPE_CHECKING:
    from ...catalog.model import Catalog, GroupedTable, Table
    from ...gateway.gateway import Gateway
    from ..context import Context

DML = frozenset(
    {
        *(StatementKind.INSERT, StatementKind.UPDATE, StatementKind.DELETE),
        *(StatementKind.MERGE, StatementKind.TRUNCATE, StatementKind.COPY_FROM),
    }
)
_MAY_HAVE_DML = DML | {
    StatementKind.QUERY,
    StatementKind.ROW_LOCKS,
    StatementKind.CREATE_TABLE,
    StatementKind.COPY_TO,
}
_PASSIVE = frozenset({"NO ACTION", "RESTRICT"})

_Key = tuple[str, str]


@dataclass(frozen=True, slots=True)
class Footprint:
    """distributed: all such tables that a statement may read, write or lock.

    locks_local, locks_remote: whether it may write or lock a table of either kind. has_steps: whether it is several
    statements. is_known: whether its shape has run before, as one text for one group.
    """

    distributed: Sequence[GroupedTable]
    locks_local: bool = False
    locks_remote: bool = False
    has_steps: bool = False
    is_known: bool = False


class _Reach:
    """What a write to each table of one database can lead to."""

    def __init__(self, _gateway: Gateway) -> None:
        self._known: tuple[int, dict[_Key, tuple[set[_Key], bool]]] = (-1, {})

    def of(self, catalog: Catalog, table: Table) -> tuple[set[_Key], bool]:
        """The tables, and whether statements follow that only the primary can run."""
        version, known = self._known
        if version != catalog.version:
            known = {}
            self._known = catalog.version, known
        if table.key not in known:
            known[table.key] = _reach(catalog, table)
        return known[table.key]


def footprint_of(context: Context, statement: Statement) -> Footprint | None:
    """That of a statement; None if it neither writes nor locks rows. Raises errors.Error."""
    gateway, catalog = context.gateway, context.gateway.catalog
    is_plain = not context.temporaries and not context.has_own_macros
    if is_plain and (known := gateway.shared(WriteShapes).shape_of(statement.written)) is not None:
        one = catalog.grouped.get(known[0].table.key)
        return Footprint([] if one is None else [one], one is None, one is not None, is_known=True)
    if statement.kind in EXPLAINS:
        inner = explained(statement)
        return footprint_of(context, inner) if inner.kind in DML else None
    text, kind = statement.text, statement.kind
    within = [text[one.start : one.end] for one in changes_within(text)] if kind in _MAY_HAVE_DML else []
    if not within and kind not in (*DML, StatementKind.LOCK, StatementKind.ROW_LOCKS):
        return None
    found = {one.table.key: one for one in named(context, statement)}
    locked, steps = set[_Key](), bool(within)
    for table in _tables(context, [*_targets(statement), *map(name_of_target, within)]):
        keys, continues = (
            ({table.key}, False) if kind is StatementKind.LOCK else gateway.shared(_Reach).of(catalog, table)
        )
        locked, steps = locked | keys, steps or continues
    if kind is StatementKind.ROW_LOCKS:
        locked.update(found, (table.key for table in tables_at_home(context, text)))
    remote = {key: catalog.grouped[key] for key in sorted(locked) if key in catalog.grouped}
    steps = steps or (bool(remote) and kind in DML and has_steps(context, statement))
    return Footprint(list((found | remote).values()), len(locked) > len(remote), bool(remote), steps)


def _targets(statement: Statement) -> Sequence[tuple[str, ...] | None]:
    if statement.kind is StatementKind.LOCK:
        return asked.tables if isinstance(asked := parse_lock(statement.text), LockTable) else ()
    if statement.kind is StatementKind.TRUNCATE:
        return truncated_names(statement.text) or ()
    return [name_of_target(statement.text)] if statement.kind in DML else ()


def _tables(context: Context, names: Sequence[tuple[str, ...] | None]) -> list[Table]:
    visible = (name for name in names if name and (name[1:] or folded(name[0]) not in context.temporaries))
    return [table for name in visible if (table := context.gateway.find_listed(name)) is not None]


def _reach(catalog: Catalog, table: Table) -> tuple[set[_Key], bool]:
    tables, triggers = list(catalog.listed_tables()), triggers_of(catalog)
    written, checked, continues = [table], {table.key}, False
    for one in written:  # It grows.
        checked.update(key.parent_key for key in one.foreign_keys)
        children = [
            (child, key) for child in tables for key in child.foreign_keys if key.parent_key == one.key
        ]
        bodies = [trigger.definition.sql for trigger in triggers if trigger.table[1:] == one.key]
        more = [child for child, key in children if {key.on_delete, key.on_update} - _PASSIVE]
        more += [used for body in bodies for used in reached(body, catalog, tables)]
        checked.update((child.key for child, _ in children), (other.key for other in more))
        # A default may draw from a sequence.
        continues |= bool(bodies) or any(
            "SET DEFAULT" in (key.on_delete, key.on_update) for _, key in children
        )
        written += [other for other in more if other not in written]
    return checked, continues
