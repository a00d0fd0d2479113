"""A footprint lists the tables that a write or locking statement may use, also through constraints and triggers.

The result is conservative: in doubt, a table is included.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...catalog.model import Key
from ...dml.events import needs_several_statements
from ...dml.shapes import write_shape
from ...executor.used_tables import nested_writes, reach_of, targets_of
from ...lazy import dataclass
from ...parser.classify import DML, StatementKind
from ...parser.statement import Statement
from ...types import fold
from .names.named_tables import EXPLAINS, distributed_tables_of
from .transactions.local_tables import local_tables_in

if TYPE_CHECKING:
    from ...catalog.objects import DistributedTable, Table
    from ...executor.context import Context


@dataclass(frozen=True, slots=True)
class Footprint:
    """A `Footprint` describes the tables that a statement may read, write or lock.

    `distributed` lists the distributed ones. `locks_local` and `locks_remote` say whether it may write or lock a local
    or a distributed table. `has_steps` says whether it runs as several statements, and `is_known` whether its shape has
    run before, as a single statement for one group.
    """

    distributed: Sequence[DistributedTable]
    locks_local: bool = False
    locks_remote: bool = False
    has_steps: bool = False
    is_known: bool = False


def footprint_of(context: Context, statement: Statement) -> Footprint | None:
    """Return the distributed tables that a write may use, and whether it locks local or distributed ones.

    Return None if the statement neither writes nor locks rows. Raises errors.Error.
    """
    gateway, catalog = context.gateway, context.gateway.catalog
    is_plain = not context.temporaries.names and not context.temporaries.has_macros
    if is_plain and (known := write_shape(gateway, statement.written)) is not None:
        distributed = catalog.grouped.get(known[0].table.key)
        links = () if distributed is None or known[0].keys is None else known[0].keys.parents
        used = {table.key for table in (known[0].table, *(link.parent.table for link, _ in links))}
        tables = [catalog.grouped[key] for key in sorted(used & catalog.grouped.keys())]
        return Footprint(tables, distributed is None, distributed is not None, is_known=True)
    if statement.kind in EXPLAINS:
        inner = statement.explained
        return footprint_of(context, inner) if inner.kind in DML else None
    text, kind = statement.text, statement.kind
    within = nested_writes(statement)
    if not within and kind not in (*DML, StatementKind.LOCK, StatementKind.ROW_LOCKS):
        return None
    found = {distributed.table.key: distributed for distributed in distributed_tables_of(context, statement)}
    locked, steps = set[Key](), bool(within)
    for table in _tables(context, targets_of(statement)):
        locked.add(table.key)
        if kind is not StatementKind.LOCK:
            reach = reach_of(gateway, table.key)
            locked |= {key for key in reach.uses.keys if catalog.listed_table(*key)}
            steps |= reach.has_steps
    if kind is StatementKind.ROW_LOCKS:
        locked.update(found, (table.key for table in local_tables_in(context, text)))
    remote = {key: catalog.grouped[key] for key in sorted(locked) if key in catalog.grouped}
    steps = steps or (bool(remote) and kind in DML and needs_several_statements(context, statement))
    return Footprint(list((found | remote).values()), len(locked) > len(remote), bool(remote), steps)


def _tables(context: Context, names: Sequence[tuple[str, ...]]) -> list[Table]:
    """Resolve names to catalog tables, skipping unknown names and those that temporary objects shadow."""
    visible = (name for name in names if name[1:] or fold(name[0]) not in context.temporaries.names)
    return [table for name in visible if (table := context.gateway.find_listed(name)) is not None]
