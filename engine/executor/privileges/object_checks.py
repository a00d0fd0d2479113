"""Privileges on relations and functions are checked by name, and those for views and macros by their bodies.

A view runs with its owner's privileges, and a macro with its caller's. Inside a view, a macro is also limited to the
privileges of its own owner. A name that is not a relation may be a file path, and needs the privilege to read files.
`uses.py` finds what a statement uses, and `kinds.py` handles the statement kinds.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...access.builtin import (
    FILE_READERS,
    LOGS,
    MONITORING,
    SAFE_TABLE_FUNCTIONS,
    SEQUENCE_FUNCTIONS,
    SUPERUSER_SCALARS,
    is_hidden_setting,
    privilege_to_call,
)
from ...access.native import NativeNames
from ...access.principal import Principal, RolePrincipal
from ...access.privileges import Privilege, TablePrivilege
from ...access.roles import RELATION, Object
from ...access.visibility import sees_all_roles
from ...adapter import duck
from ...errors import ProgrammingError
from ...gateway.participants.markers import NUMBERED
from ...gateway.schema.columns import relation_columns
from ...gateway.settings.setting_macros import READER
from ...gateway.shards.binding import ROWS_PREFIX
from ...parser.lexer import significant
from ...parser.names import name_at
from ...types import fold, fold_sql, quote_identifier
from ...wal.rows import INPUT_ROWS
from .columns import ColumnSearch
from .refusals import denied, denied_on, missing_table_error
from .statistics import check_shows_no_values, check_statistics, reads_statistics
from .target_reads import read_targets
from .uses import Call, Name, Trace, Uses, query_of_view, uses_of_expressions, uses_of_query

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_BUILTIN_QUALIFIERS = frozenset({"memory", "main", "system", "pg_catalog", "information_schema"})
_STANDARD = frozenset({"pg_catalog", "information_schema", "duckraft_pg", "duckraft_information"})
_TABLE_SUFFIXES = ("_tables", "_indexes", "_sequences")
"""PostgreSQL's statistics relations with these suffixes only describe tables, as pg_class does."""
_SESSION_PREFIXES = ("pg_stat_", "pg_locks", "source_sessions", "source_locks")
"""Relations with these prefixes expose other sessions: PostgreSQL's relations, and their sources in duckraft."""
_UNFILTERED_PREFIXES = ("source_", "look_")
"""The system relations are derived from tables with these prefixes, which name all roles."""
_STANDARD_QUALIFIERS = [[schema] for schema in _STANDARD]
_INTERNAL_SCHEMAS = frozenset({"duckraft", "duckraft_pg", "duckraft_information"})
_POLICY_PRIVILEGES = frozenset(
    {TablePrivilege.SELECT, TablePrivilege.INSERT, TablePrivilege.UPDATE, TablePrivilege.DELETE}
)
_PLAIN = re.compile(r"\w+")
_FILE_TYPES = frozenset(
    {"csv", "tsv", "json", "jsonl", "ndjson", "parquet", "db", "duckdb", "gz", "zst"}
    | {"avro", "fgb", "geojson", "gpkg", "shp", "sqlite", "xlsx"}
)
"""DuckDB or an extension treats a name with one of these extensions as a file path."""
_MACROS = (
    "SELECT function_name, macro_definition, function_type, schema_name FROM system.main.duckdb_functions()"
    " WHERE database_name = 'memory' AND macro_definition IS NOT NULL"
)


class ObjectChecker:
    """This class checks the privileges of one principal on database objects.

    `temporaries` has the folded names of the session's temporary tables and views. `monitored` returns the privilege
    needed to read a system table. `view_texts` returns the definitions of the temporary views with a given name.
    `lends` means that the checked SQL is inside a view of the principal, which other roles read.
    """

    def __init__(
        self,
        gateway: Gateway,
        connection: duck.Connection,
        native: NativeNames,
        principal: Principal,
        monitored: Callable[[str], Privilege | None],
        temporaries: frozenset[str] = frozenset(),
        view_texts: Callable[[str], Sequence[str]] = lambda _: (),
        *,
        lends: bool = False,
        trace: Trace | None = None,
    ) -> None:
        self.trace = trace or Trace(principal.name)
        self._gateway = gateway
        self._connection = connection
        self._native = native
        self._principal = principal
        self._monitored = monitored
        self._temporaries = temporaries
        self._view_texts = view_texts
        self._runs_as_owner = lends
        self._seen: set[tuple[str, str, object]] = set()

    @property
    def reads_files_as_owner(self) -> bool:
        """Return whether a file is read with the privileges of a view's owner."""
        return any(kind == "file" for _, kind, _ in self._seen)

    def check(self, uses: Uses) -> None:
        """Raise ProgrammingError if the principal may not use an object (42501), or if it does not exist (42P01)."""
        for names, privilege in (
            (uses.reads, TablePrivilege.SELECT),
            (uses.inserts, TablePrivilege.INSERT),
            (uses.updates, TablePrivilege.UPDATE),
            (uses.deletes, TablePrivilege.DELETE),
        ):
            for name in sorted(names):
                self.check_relation(name, privilege, uses)
        inspected = (*uses.inspected, *read_targets(self._gateway, uses, self._temporaries))
        self.trace.inspected.update(filter(None, (self.target(RELATION, name) for name in inspected)))
        self._record_names(uses)
        for shown in uses.shown:
            self._check_shown(shown)
        for call in uses.calls:
            self._check_call(call)
        if self._runs_as_owner:
            self._record_files(uses)
        check_statistics(self._gateway.catalog, self.trace)

    def check_as(self, role: str, uses: Uses) -> None:
        """Raise ProgrammingError unless `role` has the privileges for a view's body. "" stands for a superuser."""
        if self._has_all_privileges(role):
            self._check_superuser_view(uses)
        else:
            self._checker_for(role).check(uses)

    def _record_names(self, uses: Uses) -> None:
        """Record the names of the called functions and of the CTEs in the trace."""
        self.trace.functions.update(fold(call.name[-1]) for call in uses.calls)
        self.trace.ctes.update(map(fold, uses.ctes))

    def check_stored(self, uses: Uses) -> None:
        """Check the privileges for a view's or macro's body. A table with a file-like name also needs READ_FILES.

        The definition would read a file once that table is gone.
        """
        if any(map(_may_become_file, uses.reads)):
            self.require(Privilege.READ_FILES)
        self.check(uses)

    def require(self, privilege: Privilege) -> None:
        """Raise ProgrammingError (42501) unless the principal has a system privilege."""
        if not self._principal.may(privilege):
            raise denied(f"permission denied: privilege {privilege} is required", privilege)

    def owner(self, kind: str, name: Name, *, must_exist: bool = False, is_made: bool = False) -> None:
        """Raise ProgrammingError (42501) if an object exists and the principal does not own it.

        `is_made` means that the statement replaces the object. Otherwise a temporary table hides a permanent one.
        """
        target = self.target(kind, name)
        is_hidden = self.is_temporary(name)
        if is_hidden and not is_made and ("main", fold(name[0])) in self._gateway.catalog.tables:
            return
        if target is None:
            self.elsewhere(name)
        elif target in self._gateway.catalog.objects():
            if not self._principal.owns(target):
                raise denied(f'must be owner of "{name[-1]}"')
        elif must_exist and not is_hidden:
            raise missing_table_error(name)

    def is_temporary(self, name: Name) -> bool:
        """Return whether a name resolves to a temporary table or view of the session."""
        return len(name) == 1 and fold(name[0]) in self._temporaries

    def target(self, kind: str, name: Name) -> Object | None:
        """Return the (kind, schema, name) that a name denotes, existing or not, or None if in another database."""
        folded = tuple(fold(part) for part in name)
        if kind == "SCHEMA":
            return (kind, "main", folded[-1]) if len(folded) == 1 or folded[0] == "memory" else None
        if folded[0] in ("temp", "system") and len(folded) > 1:
            return None
        if len(folded) > 1 and self._gateway.is_elsewhere(name):
            return None
        schema, last = self._gateway.schema_and_name(name)
        return kind, fold(schema), fold(last)

    def elsewhere(self, name: Name) -> None:
        """Require the file privileges for a name in an attached database. Allow `temp`, and refuse internal ones."""
        first = fold(name[0])
        if first.startswith("duckraft") and first != "duckraft":
            raise denied(f'"{name[0]}" is internal to duckraft', hint="Refer to the table by its own name.")
        if first != "temp":
            self.require(Privilege.READ_FILES)
            self.require(Privilege.WRITE_FILES)

    def check_relation(self, name: Name, privilege: TablePrivilege, uses: Uses | None = None) -> None:
        """Raise ProgrammingError unless the principal has a privilege on a relation, or on the columns used."""
        if _may_become_file(name) and not self._has_relation(name):
            self._check_external(name, privilege)
            return
        folded: Name = tuple(fold(part) for part in name)
        if len(folded) > 1 and folded[0] == "memory":
            folded = folded[1:]
        if self.is_temporary(name):
            self._check_temporary(fold(name[0]))
            return
        if len(name) == 2 and fold(name[0]) == "main" and fold(name[1]) in self._temporaries:
            self._check_temporary(fold(name[1]))  # In DuckDB, temporary objects are also in schema "main".
        if len(folded) == 1 and folded[0] == INPUT_ROWS:
            return
        if self._is_temp_or_system(folded, privilege):
            return
        if len(folded) <= 2:
            target = (RELATION, folded[0] if len(folded) == 2 else "main", fold(name[-1]))
            if target in self._gateway.catalog.objects():
                if not self._principal.has_table_privilege(target, privilege):
                    self._check_columns(name, target, privilege, uses)
                self.trace.relations.add((self._principal.name, target, privilege))
                if privilege in _POLICY_PRIVILEGES and self._gateway.catalog.access.policies_apply(
                    self._principal.name, target
                ):
                    self.trace.protected.add(target)
                self._check_view(target)
                return
        if len(name) == 1 and _PLAIN.fullmatch(name[0]):
            raise missing_table_error(name)
        self._check_external(name, privilege)

    def _check_columns(
        self, name: Name, target: Object, privilege: TablePrivilege, uses: Uses | None
    ) -> None:
        """Raise ProgrammingError unless column privileges cover every column that the statement may use."""
        catalog, error = self._gateway.catalog, denied_on(name, privilege)
        granted = catalog.access.granted_columns(self._principal.name, target, privilege)
        columns = relation_columns(self._gateway, *target[1:]) if granted else None
        if columns is None or uses is None or not uses.trees:
            raise error
        others = columns - granted
        if privilege is TablePrivilege.SELECT:
            search = ColumnSearch(
                target[2],
                others | {"rowid"},
                granted,
                lambda macro: (body.trees for body, _ in self._macros(macro)),
            )
            is_denied = search.reads_hidden_column(uses.trees)
        else:
            is_denied = any((name, privilege, column) in uses.assigned for column in (*others, None))
        if others and is_denied:
            error.detail = f"The role has {privilege} only on these columns: {', '.join(sorted(granted))}."
            raise error

    def _has_relation(self, name: Name) -> bool:
        """Return whether DuckDB resolves a name to a relation for this session. Otherwise it looks for a file."""
        *qualifiers, last = map(fold, name)
        if qualifiers in ([], ["temp"], ["temp", "main"]) and last in self._temporaries:
            return True
        try:
            # This function follows DuckDB's search path and name comparison, and never takes a name for a file.
            duck.execute(
                self._connection,
                "SELECT 1 FROM system.main.pragma_table_info($1)",
                [".".join(map(quote_identifier, name))],
            )
        except ProgrammingError as error:
            if error.sqlstate != "42P01":
                raise
            return False
        return True

    def _is_temp_or_system(self, folded: Name, privilege: TablePrivilege) -> bool:
        """Return whether a relation is in the `temp` database or is a system relation, and if so, check the access to
        it.
        """
        *qualifiers, last = folded
        if qualifiers[:1] == ["temp"]:
            self._check_temporary(last)
            return True
        is_native = last in self._native.relations
        if _INTERNAL_SCHEMAS.intersection(qualifiers) and not sees_all_roles(self._principal):
            self.trace.filtered_sources.add(last)
            if last.startswith(_UNFILTERED_PREFIXES):
                self.require(Privilege.MONITOR)
        if qualifiers == ["duckraft"]:
            self._check_read_only(privilege)
            check_shows_no_values(self._gateway.catalog, self._principal, last)
            needed = self._monitored(last)
            if needed is not None:
                self.require(needed)
            return True
        is_standard = qualifiers[-1:] in _STANDARD_QUALIFIERS and qualifiers[:-1] in ([], ["system"])
        if is_standard or qualifiers[:1] == ["system"]:
            self._check_read_only(privilege)
        elif qualifiers or not is_native or (RELATION, "main", last) in self._gateway.catalog.objects():
            return False
        exposes_sessions = last.startswith(_SESSION_PREFIXES) and not last.endswith(_TABLE_SUFFIXES)
        exposes_instance = last in MONITORING and qualifiers != ["duckraft_pg"]
        if last in LOGS:
            raise denied(f"permission denied for {last}", hint="Only superusers can read it.")
        if exposes_instance or exposes_sessions:
            self.require(Privilege.MONITOR)
        elif qualifiers and not is_native and not is_standard:
            return False
        return True

    def _check_read_only(self, privilege: TablePrivilege) -> None:
        """Raise ProgrammingError for any access to a system table other than SELECT."""
        if privilege is not TablePrivilege.SELECT:
            raise denied("system tables are read-only")

    def _check_temporary(self, name: str) -> None:
        """Check the privileges that a temporary view's query needs. A temporary table needs none."""
        if self._is_first_visit("temporary view", name):
            for text in self._view_texts(name):
                self.check(uses_of_query(self._connection, query_of_view(text)))

    def _check_view(self, target: Object) -> None:
        """If the target is a view, check its body with the privileges of the role that it runs as."""
        catalog = self._gateway.catalog
        view = next(
            (definition for definition in catalog.definitions if definition.key == ("VIEW", *target[1:])),
            None,
        )
        if catalog.access.is_barrier_for(self.trace.role, target):
            self.trace.protected.add(target)
        if view is None or not self._is_first_visit("view", target):
            return
        owner = catalog.access.reader_of(target, self.trace.role)
        uses = self.uses_of_view(view.schema, view.sql)
        if self._has_all_privileges(owner):
            self._check_superuser_view(uses)
            return
        try:
            self._checker_for(owner).check(uses)
        except ProgrammingError as error:
            whose = "its owner" if owner == catalog.access.owners.get(target) else "its caller"
            error.detail = f'View "{view.name}" runs with the privileges of {whose}, "{owner}".'
            raise

    def uses_of_view(self, schema: str, sql: str) -> Uses:
        """Return what a view's definition uses. Unqualified names resolve to the view's schema if they exist there."""
        uses = uses_of_query(self._connection, query_of_view(sql))
        place, objects = fold(schema), self._gateway.catalog.objects()
        if place != "main":
            uses.reads = {
                (schema, *name) if len(name) == 1 and (RELATION, place, fold(name[0])) in objects else name
                for name in uses.reads
            }
        return uses

    def _check_superuser_view(self, uses: Uses) -> None:
        """Check the privileges of the views and macros that a superuser's view uses, and record what it reads.

        Its privileges do not extend to the views and macros of other roles, who could change them.
        """
        self._record_files(uses)
        self._record_names(uses)
        for name in uses.reads:
            target = self.target(RELATION, name)
            if target is not None:
                self.trace.relations.add(("", target, TablePrivilege.SELECT))
                self._check_view(target)
        for call in uses.calls:
            for inner, owner in self._macros(fold(call.name[-1])):
                if not self._has_all_privileges(owner):
                    self._checker_for(owner).check(replace(inner, trees=[]))
                elif self._is_first_visit("lent macro", fold(call.name[-1])):
                    self._check_superuser_view(inner)

    def _record_files(self, uses: Uses) -> None:
        """Record the files that the body of a view reads."""
        names = (name for name in uses.reads if _may_become_file(name) and not self._has_relation(name))
        calls = (call.name for call in uses.calls if fold(call.name[-1]) in FILE_READERS)
        for name in (*names, *calls):
            self._is_first_visit("file", name)
            self.trace.filtered_sources.add(".".join(name))

    def _checker_for(self, owner: str) -> ObjectChecker:
        """Return a checker for the body of a view, with the privileges of its owner."""
        principal = RolePrincipal(self._gateway.catalog.access, owner)
        checker = ObjectChecker(
            self._gateway,
            self._connection,
            self._native,
            principal,
            self._monitored,
            lends=True,
            trace=self.trace,
        )
        checker._seen = self._seen
        return checker

    def _has_all_privileges(self, owner: str) -> bool:
        """Return whether an owner has all privileges, which is true of a superuser and of the empty name."""
        return not owner or self._gateway.catalog.access.is_superuser(owner)

    def _check_external(self, name: Name, privilege: TablePrivilege) -> None:
        """Require READ_FILES, or WRITE_FILES for a write, for a name that may be a file or an attached table."""
        first = fold(name[0])
        if first.startswith("duckraft") or fold(name[-1]).startswith(ROWS_PREFIX):
            raise denied(f'"{name[0]}" is internal to duckraft', hint="Refer to the table by its own name.")
        needed = Privilege.READ_FILES if privilege is TablePrivilege.SELECT else Privilege.WRITE_FILES
        if not self._principal.may(needed):
            if self._is_missing_table(name):
                raise missing_table_error(name[1:] if fold(name[0]) == "main" else name)
            raise denied(
                f'''"{".".join(name)}" is not a table in this database, and reading files requires '''
                f"privilege {needed}",
                needed,
            )

    def _is_missing_table(self, name: Name) -> bool:
        """Return whether an unknown name is meant as a table of this database, whether or not its schema exists."""
        if len(name) == 2 and _PLAIN.fullmatch(name[1]) and self._gateway.has_schema(name[0]):
            return True
        is_path = _may_become_file(name) or any("/" in part for part in name)
        return not is_path and not self._gateway.is_elsewhere(name)

    def _check_shown(self, shown: Name) -> None:
        """Check `SHOW name`, which needs READ_FILES for a file path, and MONITOR for a hidden setting."""
        kind, *path = shown
        name = tuple(path)
        if kind == "SHOW" and not all(map(_PLAIN.fullmatch, name)):
            self._check_external(name, TablePrivilege.SELECT)
        if (
            kind == "SHOW"
            and is_hidden_setting(name[-1])
            and (RELATION, "main", fold(name[-1])) not in (self._gateway.catalog.objects())
        ):
            self.require(Privilege.MONITOR)

    def _check_call(self, call: Call) -> None:
        """Raise ProgrammingError unless the principal may call this function or macro with these arguments."""
        *qualifiers, last = (fold(part) for part in call.name)
        known = self._native.tables if call.is_table else self._native.scalars | SUPERUSER_SCALARS
        is_ours = (
            qualifiers[-1:] != []
            and qualifiers[-1] in _INTERNAL_SCHEMAS
            and qualifiers[:-1] in ([], ["memory"])
        )
        schemas = {key[2] for key in self._gateway.catalog.objects() if key[0] == "SCHEMA"}
        if not is_ours and not _BUILTIN_QUALIFIERS.union(schemas).issuperset(qualifiers):
            if last not in known and not self._gateway.has_macro(last):
                self._check_extension(last, is_table=call.is_table)
            self.require(Privilege.READ_FILES)
            self.require(Privilege.LOAD_EXTENSIONS)
        # If a macro has the name of a DuckDB function, the call may resolve to either.
        if (self._check_macro(last) or is_ours) and last not in known and last != READER:
            return
        if reads_statistics(call) and self._principal.name:
            self.trace.statistics_calls.add((self._principal.name, last))
        if call.is_table:
            self._check_table_function(last)
        elif last in SUPERUSER_SCALARS or last.startswith("__internal_"):
            raise denied(f"permission denied for function {last}", hint="Only superusers can call it.")
        elif last in SEQUENCE_FUNCTIONS:
            self._check_sequence(call)
        elif last in ("current_setting", "set_config", READER):
            if not call.constants or call.constants[0] is None or is_hidden_setting(call.constants[0]):
                self.require(Privilege.MONITOR)
        elif last not in known and last not in SAFE_TABLE_FUNCTIONS:
            self._check_extension(last, is_table=False)

    def check_word(self, name: str, constant: str | None) -> None:
        """Raise ProgrammingError if a token names a function that may not be called, in whatever position.

        `constant` is the first argument if that is a string literal.
        """
        if name in self._native.tables and privilege_to_call(name) is not None:
            raise denied(f"permission denied for function {name}")
        if name in SUPERUSER_SCALARS:
            raise denied(f"permission denied for function {name}", hint="Only superusers can call it.")
        if name in SEQUENCE_FUNCTIONS:
            self._check_sequence(Call((name,), (constant,), is_table=False))
        self._check_macro(name)

    def is_table(self, name: Name) -> bool:
        """Return whether a name denotes an existing table, local or distributed."""
        target = self.target(RELATION, name)
        return target is not None and self._gateway.catalog.listed_table(*target[1:]) is not None

    def _check_table_function(self, name: str) -> None:
        """Raise ProgrammingError unless the principal has the privilege that a table function needs."""
        if (
            quote_identifier(name) == NUMBERED
            and self._gateway.groups is None
            and not self._gateway.has_macro(name)
        ):
            return  # It is expanded for a coordinator, and unknown to DuckDB otherwise.
        if name not in self._native.tables and name not in FILE_READERS:
            self._check_extension(name, is_table=True)
            return
        check_shows_no_values(self._gateway.catalog, self._principal, name)
        needed = privilege_to_call(name)
        if needed is True:
            raise denied(f"permission denied for function {name}", hint="Only superusers can call it.")
        if isinstance(needed, Privilege) and not self._principal.may(needed):
            raise denied(f"permission denied for function {name}: privilege {needed} is required", needed)

    def _check_extension(self, name: str, *, is_table: bool) -> None:
        """Require LOAD_EXTENSIONS for calling a function that is neither built into DuckDB nor duckraft's own."""
        found = duck.rows(
            self._connection,
            "SELECT database_name, internal, function_type FROM system.main.duckdb_functions()"
            f" WHERE {fold_sql('function_name')} = $1",
            [name],
        )
        if any(database == "memory" and not internal for database, internal, _ in found):
            return  # duckraft created this macro. User macros were checked earlier.
        if any(kind != "pragma" and kind.startswith("table") == is_table for *_, kind in found):
            self.require(Privilege.LOAD_EXTENSIONS)
        elif not self._principal.may(Privilege.LOAD_EXTENSIONS):
            # DuckDB would look for an extension that has it.
            raise ProgrammingError(
                f"function {name} does not exist",
                sqlstate="42883",
                hint=f"It can only be called {'outside' if is_table else 'in'} FROM."
                if name in self._native.scalars | self._native.tables
                else "Check its name. The functions of an extension exist only once that is loaded.",
            )

    def _check_macro(self, name: str) -> bool:
        """Return whether a name denotes a user's macro, and if so, require the privileges that its bodies need."""
        if not self._gateway.has_macro(name):
            return False
        if not self._is_first_visit("macro", name):
            return True
        # The macro may predate the session's temporary tables, and mean other tables by the same names.
        temporaries, self._temporaries = self._temporaries, frozenset()
        try:
            for uses, owner in self._macros(name):
                uses.trees = []  # Its arguments may name any column, so column privileges do not count.
                self.check(uses)
                if (
                    self._runs_as_owner
                    and owner != self._principal.name
                    and not self._has_all_privileges(owner)
                ):
                    self._checker_for(owner).check(uses)
        finally:
            self._temporaries = temporaries
        return True

    def check_new_macro(self, name: str) -> None:
        """Raise ProgrammingError unless the principal may use all that the uncommitted macro `name` (folded) uses."""
        for uses, _ in self._bodies(name):
            self.check_stored(uses)

    def _macros(self, name: str) -> list[tuple[Uses, str]]:
        """Return for each user macro of this name the relations and functions that its body uses, and its owner."""
        return self._bodies(name) if self._gateway.has_macro(name) else []

    def _bodies(self, name: str) -> list[tuple[Uses, str]]:
        """Return the objects used by each macro of this name in DuckDB, even an uncommitted one, and its owner."""
        found: list[tuple[Uses, str]] = []
        for known, text, function_type, schema in duck.rows(self._connection, _MACROS):
            if fold(str(known)) != name:
                continue
            is_table = function_type == "table_macro"
            analyze = uses_of_query if is_table else uses_of_expressions
            target = ("MACRO TABLE" if is_table else "MACRO", fold(str(schema)), name)
            owner = self._gateway.catalog.access.owners.get(target, "")
            found.append((analyze(self._connection, str(text)), owner))
        return found

    def _check_sequence(self, call: Call) -> None:
        """Require UPDATE on the sequence of a call such as `nextval`, whose name must be a string literal."""
        text = call.constants[0] if call.constants else None
        found = name_at(significant(text), 0) if text else None
        if found is None:
            raise denied(
                f"{call.name[-1]} requires the sequence name as a string literal", hint="nextval('name')"
            )
        target = self.target(RELATION, found[0])
        if target is not None and target in self._gateway.catalog.objects():
            if not self._principal.has_table_privilege(target, TablePrivilege.UPDATE):
                raise denied_on(found[0], TablePrivilege.UPDATE)
        elif target is None:
            self.elsewhere(found[0])

    def _is_first_visit(self, kind: str, key: object) -> bool:
        """Mark an object as visited for this principal, and return whether it is new. This breaks cycles."""
        visit = (self._principal.name, kind, key)
        is_first = visit not in self._seen
        self._seen.add(visit)
        return is_first


def _may_become_file(name: Name) -> bool:
    """Return whether a name denotes a file when no relation has that name, as in `FROM notes.csv`."""
    ending = fold(name[-1]).partition("?")[0]  # DuckDB treats the rest as a URL's query string.
    return any("." in part for part in name) or (len(name) > 1 and ending in _FILE_TYPES)
