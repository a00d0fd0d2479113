"""A restore plan says how to recreate a past table in the current database, and what cannot be restored.

Existing objects are never changed. A sequence is shared only with the tables that shared it before, and only if it has
not been restarted; otherwise the table gets a new one at the furthest value ever reached. Under another name, the table
gets no foreign keys or triggers, since a copy for inspection must neither block nor cause writes to other tables.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import chain, count

from ...access.roles import RELATION, Object
from ...admin.system_tables.distributed import groups_of, sharding_clause_of
from ...catalog.objects import DistributedTable
from ...catalog.triggers import TRIGGER
from ...errors import Notice, ProgrammingError
from ...gateway.gateway import Gateway
from ...gateway.shards.definitions import owners_of_index
from ...gateway.shards.stub_tables import index_names
from ...lazy import dataclass
from ...parser.sort_keys import sort_clause
from ...types import fold, quote_identifier
from .former_table import FormerSequence, FormerTable, Name, display_name, sql_name, table_key
from .history import ObjectPrivileges, TableHistory


@dataclass(frozen=True, slots=True)
class PostLoadStatement:
    """An addition is an optional statement that runs after the load. `what` describes the object that it creates."""

    what: str
    sql: str

    def skip_warning(self, why: str) -> Notice:
        """Return the warning that this statement was skipped."""
        return _warning(f"{self.what} was not restored: {why}", self.sql)


class Plan:
    """A plan is built for the current catalog, so a name taken later fails its statement. Raises errors.Error.

    `statements` create the empty table, and `additions` run after the load. `privileges` holds the privileges on all
    created objects.
    """

    def __init__(self, gateway: Gateway, former: FormerTable, history: TableHistory, name: Name) -> None:
        self._gateway, self._former, self._history, self._name = gateway, former, history, name
        self._is_copy = table_key(name) != former.table.key
        self._taken = {target[1:] for target in gateway.catalog.objects() if target[0] == RELATION}
        self._taken.add(table_key(name))
        self.statements: list[str] = []
        self.additions: list[PostLoadStatement] = []
        self.privileges: dict[Object, ObjectPrivileges] = {}
        self.notices: list[Notice] = []
        self.layout: DistributedTable | None = None
        """This is the former assignment of keys to groups, if all groups still exist. No clause can express it."""

        self._ensure_schema(name[0])
        own = [
            (sequence, self._plan_sequence(sequence))
            for sequence in former.sequences
            if not self._can_reuse_sequence(sequence)
        ]
        renamed = {sequence.kept.key: new for sequence, new in own if table_key(new) != sequence.kept.key}
        clauses = sort_clause(former.table.sort_key) + self._sharding()
        self.statements += former.statements(name, renamed, clauses, self._index_name)
        for former_sequence, new in own:
            if former_sequence.kept.owner == former.table.key or table_key(new) != former_sequence.kept.key:
                identity = (
                    f" GENERATED {former_sequence.kept.identity}" if former_sequence.kept.identity else ""
                )
                self.statements.append(f"ALTER SEQUENCE {sql_name(new)} OWNED BY {sql_name(name)}{identity}")
        self._plan_privileges()
        self._add_keys()
        self._add_triggers()

    def _sharding(self) -> str:
        """Return the sharding and placement clauses for the restored table's CREATE TABLE.

        Replication groups that no longer exist are left out, with a warning.
        """
        former, known = self._former, self._gateway.groups
        distributed = former.catalog.grouped.get(former.table.key)
        if distributed is None:
            return former.table.strategy.clause() + " ON ALL NODES" * (known is not None)
        names = () if known is None else known.names()
        groups = [group for group in groups_of(distributed) if group in names]
        if groups == groups_of(distributed):
            self.layout = distributed
        else:
            place = ", ".join(groups) or "all nodes"
            self.notices.append(
                _warning(f"the table is stored on {place}: some of its groups no longer exist")
            )
        clause = sharding_clause_of(distributed).rpartition(" ON GROUPS (")[0]
        if clause != former.table.strategy.clause():
            clause += f" SHARDS {len(former.stored.placements) * max(len(groups), 1)}"
        if former.stored.replication:
            clause += f" REPLICATION {former.stored.replication}"
        placed = f"ON GROUPS ({', '.join(map(quote_identifier, groups))})" if groups else "ON ALL NODES"
        return f"{clause} {placed}"

    def _ensure_schema(self, schema: str) -> None:
        """Plan CREATE SCHEMA if a schema has been dropped since. Raises 3F000 if it did not exist then either."""
        target: Object = ("SCHEMA", "main", fold(schema))
        if target not in self.privileges and not self._gateway.has_schema(schema):
            if target not in self._former.catalog.objects():
                raise ProgrammingError(f'Schema with name "{schema}" does not exist!', sqlstate="3F000")
            self.statements.append(f"CREATE SCHEMA {quote_identifier(schema)}")
            self.privileges[target] = ObjectPrivileges.on(target, self._former.catalog.access)

    def _can_reuse_sequence(self, sequence: FormerSequence) -> bool:
        """Return whether the restored table can use one of its sequences as it exists now, instead of a new one."""
        now = self._gateway.catalog.sequence(*sequence.kept.key)
        if now is None or (sequence.kept.owner == self._former.table.key and now.owner is not None):
            return False
        return self._history.is_continuous(sequence)

    def _plan_sequence(self, sequence: FormerSequence) -> Name:
        """Plan to recreate a sequence at its furthest value, renamed if necessary, and return its name."""
        entry = sequence.kept
        name = entry.schema, entry.name
        if entry.key in self._taken or (self._is_copy and entry.owner == self._former.table.key):
            name = self._name[0], self._unused_name(entry.name, lambda _: False)
            if entry.owner != self._former.table.key:
                self.notices.append(
                    _warning(f'sequence "{entry.name}" was restarted, so the table uses "{name[1]}" instead')
                )
        self._taken.add(table_key(name))
        self._ensure_schema(name[0])
        self.statements += self._former.sequence_statements(
            sequence, name, self._history.last_issued(sequence)
        )
        self.privileges[(RELATION, *table_key(name))] = self._history.privileges(entry.key)
        return name

    def _index_name(self, index: str) -> str:
        """Reserve and return a name for a restored index: a new one if the old is taken or the table is a copy."""
        with self._gateway.internal_connection() as connection:

            def is_used(name: str) -> bool:
                catalog, schema = self._gateway.catalog, self._name[0]
                return bool(owners_of_index(connection, catalog, (schema, name))) or any(
                    key[0] == fold(schema) and fold(name) in index_names(distributed.made_by)
                    for key, distributed in catalog.grouped.items()
                )

            name = self._unused_name(index, is_used) if self._is_copy or is_used(index) else index
        self._taken.add(table_key((self._name[0], name)))
        return name

    def _unused_name(self, former: str, is_used: Callable[[str], bool]) -> str:
        """Derive an unused name for a dependent object: `t_id_seq` becomes `t_before_id_seq` for `t_before`."""
        schema, table = self._name
        wanted = f"{table}_{former.removeprefix(f'{self._former.table.name}_')}"
        names = chain([wanted], (f"{wanted}{number}" for number in count(1)))
        return next(
            name for name in names if table_key((schema, name)) not in self._taken and not is_used(name)
        )

    def _plan_privileges(self) -> None:
        """Plan the restored table's owner and grants, and warn of those that were lost since then."""
        former_access, key = self._former.catalog.access, self._former.table.key
        target: Object = (RELATION, *table_key(self._name))
        original = ObjectPrivileges.on((RELATION, *key), former_access)
        self.privileges[target] = self._history.privileges(key)
        restored = ObjectPrivileges.on(
            target, self.privileges[target].given(target, self._gateway.catalog.access)
        )
        names = {role.identity: role.name for role in former_access.roles.values()}
        if restored.owner != original.owner:
            owner = names[original.owner]
            self.notices.append(
                _warning(f'the table is owned by the superusers because "{owner}" no longer owns it')
            )
        if lost := [
            names.get(role, role)
            for role, privileges in original.grants.items()
            if restored.grants.get(role) != privileges
        ]:
            self.notices.append(
                _warning(f"privileges lost since then were not restored for {', '.join(lost)}")
            )

    def _add_keys(self) -> None:
        """Plan the table's foreign keys, and warn that those of other tables to it are not restored."""
        for clause in self._former.foreign_keys:
            self._add(PostLoadStatement("a foreign key", f"ALTER TABLE {sql_name(self._name)} ADD {clause}"))
        for foreign_key in () if self._is_copy else self._former.referring:
            if self._gateway.catalog.listed_table(foreign_key.schema, foreign_key.name) is not None:
                what = f'a foreign key of "{display_name((foreign_key.schema, foreign_key.name))}"'
                self.notices.append(
                    PostLoadStatement(what, foreign_key.sql).skip_warning("other tables are not modified")
                )

    def _add_triggers(self) -> None:
        """Plan the table's triggers, and skip with a warning those whose owner no longer exists."""
        identities = {role.identity for role in self._gateway.catalog.access.roles.values()}
        for trigger in self._former.triggers:
            addition = PostLoadStatement(f'the trigger "{trigger.parts.name}"', trigger.definition.sql)
            target: Object = (TRIGGER, *trigger.definition.key[1:])
            privileges = ObjectPrivileges.on(target, self._former.catalog.access)
            # A trigger without an owner would run as a superuser.
            if privileges.owner and privileges.owner not in identities:
                self.notices.append(addition.skip_warning("its owner no longer exists"))
            elif self._add(addition):
                self.privileges[target] = privileges

    def _add(self, addition: PostLoadStatement) -> bool:
        """Plan a foreign key or trigger to be created after the rows are loaded, and return True.

        If the table is restored under another name, record a warning instead and return False.
        """
        if self._is_copy:
            self.notices.append(addition.skip_warning("the table has a different name"))
        else:
            self.additions.append(addition)
        return not self._is_copy


def _warning(message: str, hint: str | None = None) -> Notice:
    """Return a WARNING notice (01000) for the client."""
    return Notice(message, sqlstate="01000", hint=hint, severity="WARNING")
