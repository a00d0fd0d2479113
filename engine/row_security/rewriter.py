"""The rewriter adds the conditions of policies to the text of a statement.

A statement on one table gets them in its own WHERE clause, so that it keeps all fast paths:

    WHERE policy AND leakproof conditions AND CASE WHEN policy THEN (the user's condition) END

Anywhere else the table becomes a subquery, into which OFFSET keeps DuckDB from pushing the user's conditions:

    (SELECT * FROM t WHERE policy AND leakproof conditions OFFSET 0)

A view with `security_barrier` becomes such a subquery too, without a policy.

Views and macros that lead to such a table are expanded first. Each text is then checked once more with the rewritten
names blanked out. If DuckDB's parser still finds a protected table in that probe, the statement is refused.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from ..access.privileges import TablePrivilege
from ..access.roles import Object
from ..errors import NotSupportedError, ProgrammingError
from ..executor.privileges.statistics import READING_STATISTICS
from ..executor.privileges.uses import Trace
from ..parser.bodies import expanded_call, view_query
from ..parser.classify import ROW_WRITES, StatementKind
from ..parser.conjuncts import conjuncts
from ..parser.edits import Edit, edited
from ..parser.mentions import identifiers
from ..parser.reader import Reader
from ..parser.references import Reference, ReferenceKind
from ..parser.statement import Statement
from ..parser.writable_ctes import find_writable_ctes
from ..types import fold, quote_identifier
from ..wal.rows import INPUT_ROWS
from .clauses import MARKER, Clauses, clauses_of, may_be_simple
from .conditions import Condition, SessionParameters, all_of, applicable_conditions
from .inspector import Inspector, table_sql
from .leakproof import leakproof

BARRIER = "OFFSET 0"

_BLANK_TARGET = quote_identifier(INPUT_ROWS)
_WITHOUT_ALIAS = frozenset({"DESCRIBE", "DESC", "SUMMARIZE", "SHOW", "TABLE"})


def unsupported(what: str, table: Object, hint: str) -> NotSupportedError:
    """Return the error for something that cannot honor a policy."""
    return NotSupportedError(f'{what} is not supported with row-level security on "{table[2]}"', hint=hint)


class Rewriter:
    """A `Rewriter` applies the policies to one statement. Its methods raise errors.Error.

    With `trusts_parameters`, comparisons with the user's parameters count as leakproof, subject to `assumptions`.
    """

    def __init__(
        self, inspector: Inspector, parameters: SessionParameters, *, trusts_parameters: bool
    ) -> None:
        self._inspector = inspector
        self._parameters = parameters
        self._trusts_parameters = trusts_parameters
        self._expanding: list[object] = []
        self.assumptions: set[tuple[str, str]] = set()
        self.copied: set[str] = set()
        """These are the texts of the policies, views and macros that have become a part of the statement."""
        self.filters_target = False
        """This is true if the rewritten text itself keeps an UPDATE or DELETE away from hidden rows."""

    def statement(self, statement: Statement, trace: Trace) -> str:
        """Return the statement's SQL with the policies' conditions added. Its parameters must be numbered."""
        role, table = self._inspector.role, min(trace.protected)
        if functions := trace.functions & READING_STATISTICS:
            raise unsupported(f"{min(functions)}()", table, "It could reveal values of hidden rows.")
        if statement.kind is StatementKind.COPY_FROM:
            raise unsupported("COPY FROM a file", table, "Use INSERT INTO … SELECT * FROM 'file'.")
        if statement.kind is StatementKind.COPY_TO and (copy := statement.copy_to) and copy.table:
            statement = Statement(f"COPY ({copy.query}) {copy.rest}")
        if (text := self._rewrite_in_place(statement, trace)) is not None:
            return text
        if trace.locks_rows:
            raise unsupported(
                "locking rows in a join or subquery", table, "Lock them by a query of this table alone."
            )
        return self._with_subqueries(statement, role, trace, is_outermost=True)

    def conditions(self, role: str, table: Object, command: str, *, is_new: bool = False) -> list[Condition]:
        """Return the policy conditions that a role's existing or new rows of a table must meet for a command.

        Policies are applied to the subqueries in those conditions too.
        """
        access, found = self._inspector.access, list[Condition]()
        for stored in applicable_conditions(
            access.row_security[table], access.effective_roles(role), command, is_new=is_new
        ):
            self.copied.add(stored.sql)
            trace = self._inspector.policy_trace(role, table, stored.sql)
            for condition in self._inspector.cached(stored, self._parameters.parameterized, stored):
                if trace.protected:
                    with self._recursion_guard((role, table, stored), table[2]):
                        sql = self._query(f"SELECT {condition.sql}", role).removeprefix("SELECT ")
                found.append(replace(condition, sql=sql) if trace.protected else condition)
        return found

    def visible(self, table: Object, trace: Trace, command: str) -> list[Condition]:
        """Return the policy conditions for the rows that an UPDATE or DELETE may touch.

        If the statement reads those rows, the conditions of the SELECT policies are included.
        """
        role = self._inspector.role
        read = self.conditions(role, table, "SELECT") if table in trace.inspected else []
        return self.conditions(role, table, command) + read

    def _rewrite_in_place(self, statement: Statement, trace: Trace) -> str | None:
        """Add the policies to the WHERE clause of a single-table statement, or return None if it needs subqueries."""
        inspector, reader, text = self._inspector, statement.reader, statement.text
        names = [
            reference for reference in statement.references.names if reference.sort is ReferenceKind.RELATION
        ]
        if len(names) != 1 or not may_be_simple(reader) or inspector.calls_macro(trace):
            return None
        (name,), table = names, inspector.relation(names[0].name)
        if table is None or trace.protected != {table} or inspector.view(table) is not None:
            return None
        clauses = clauses_of(reader, name.start, name.end)
        if clauses.where is None or not inspector.is_simple(
            edited(text, [Edit(*clauses.where, f" WHERE {MARKER} ")]), statement.verb
        ):
            return None
        if is_write := statement.kind in ROW_WRITES:
            policy = all_of(self.visible(table, trace, statement.verb))
        else:
            commands = ("SELECT", "UPDATE") if trace.locks_rows else ("SELECT",)
            policy = all_of(
                condition for each in commands for condition in self.conditions(inspector.role, table, each)
            )
        if not (policy := _with_alias(policy, table[2], fold(clauses.alias or table[2]))):
            return None
        self._verify(edited(text, [Edit(name.start, name.end, _BLANK_TARGET)]), None, table)
        safe, is_complete = self._leakproof(table, clauses)
        guarded = [] if is_complete else [f"CASE WHEN {policy} THEN ({clauses.condition}) END"]
        self.filters_target = is_write
        return edited(text, [Edit(*clauses.where, f" WHERE {' AND '.join([policy, *safe, *guarded])} ")])

    def _query(self, sql: str, role: str) -> str:
        """Return the body of a view, macro or policy with the policies that apply to `role` added."""
        trace = self._inspector.body_trace(role, sql)
        return self._with_subqueries(Statement(sql), role, trace) if trace.protected else sql

    def _with_subqueries(
        self, statement: Statement, role: str, trace: Trace, *, is_outermost: bool = False
    ) -> str:
        """Return the SQL with a filtered subquery for each protected table, and each view or macro that reads one."""
        reader, targets = statement.reader, _targets(statement)
        edits, blanks = list[Edit](), [Edit(*span, _BLANK_TARGET) for span in targets]
        for name in statement.references.names:
            if name.in_string or (name.start, name.end) in targets:
                continue
            if name.sort is ReferenceKind.RELATION:
                end, clauses = name.end, clauses_of(reader, name.start, name.end)
                query = self._relation(name, clauses, role, trace)
            elif name.sort is ReferenceKind.FUNCTION and (query := self._macro(statement, name, role)):
                end = _end_of_call(reader, name)
                clauses = clauses_of(reader, name.start, end) if name.is_source else Clauses("", "")
            else:
                continue
            if query is not None:
                edits += [*_as_subquery(reader, name, end, clauses, query), *_without_schema(reader, name)]
                blanks += _as_subquery(reader, name, end, clauses, "SELECT 1")
        self._verify(edited(statement.text, blanks), None if is_outermost else role, min(trace.protected))
        return edited(statement.text, edits)

    def _relation(self, name: Reference, clauses: Clauses, role: str, trace: Trace) -> str | None:
        """Return the policy-filtered query that replaces a table or view, or None if no policy affects it."""
        inspector = self._inspector
        if (temporary := inspector.temporary_view(name.name)) is not None:
            return self._expanded(temporary, role, name.name[-1])
        table = inspector.relation(name.name)
        if table is None or (role, table, TablePrivilege.SELECT) not in trace.relations:
            return None
        source = None
        if (view := inspector.view(table)) is not None:
            body = inspector.qualified(view_query(view.sql), view.schema)
            source = self._expanded(body, inspector.access.reader_of(table, inspector.role), table[2])
        if inspector.access.policies_apply(role, table):
            filters = [all_of(self.conditions(role, table, "SELECT")), *self._leakproof(table, clauses)[0]]
        elif view is not None and inspector.access.is_barrier_for(inspector.role, table):
            # A condition on a computed column would evaluate the view's expression, which may fail, for hidden rows.
            filters = ["true", *(self._leakproof(table, clauses)[0] if inspector.only_filters(body) else ())]
        else:
            return source
        rows = table_sql(table) if source is None else f"({source}\n) AS {quote_identifier(table[2])}"
        return f"SELECT * FROM {rows} WHERE {' AND '.join(filters)} {BARRIER}"

    def _macro(self, statement: Statement, call: Reference, role: str) -> str | None:
        """Return a macro call's inlined body with policies applied, or None if it needs none or runs as another role.

        In another role's view, the macro's owner could redefine it to read with that role's privileges.
        """
        macro = self._inspector.macro(call) if role == self._inspector.role else None
        body = None if macro is None else expanded_call(macro.sql, statement.text, call)
        return None if body is None else self._expanded(body, role, call.name[-1])

    def _expanded(self, body: str, role: str, name: str) -> str | None:
        """Return a view's or macro's body with policies applied, or None if it reads no protected table."""
        if not self._inspector.body_trace(role, body).protected:
            return None
        self._inspector.check_binds(body)
        self.copied.add(body)
        with self._recursion_guard((role, body), name):
            return self._query(body, role)

    def _leakproof(self, table: Object, clauses: Clauses) -> tuple[list[str], bool]:
        """Return the user's leakproof conditions on a table, and whether there are no others."""
        if not clauses.condition:
            return [], True
        types, parts = self._inspector.column_types(table), conjuncts(clauses.condition)
        found = [leakproof(part, clauses.alias or table[2], types) for part in parts]
        safe = [
            condition
            for condition in found
            if condition is not None and (self._trusts_parameters or not condition.parameters)
        ]
        self.assumptions.update(*(condition.parameters for condition in safe))
        return [condition.sql for condition in safe], len(safe) == len(parts)

    def _verify(self, probe: str, role: str | None, table: Object) -> None:
        """Raise NotSupportedError if DuckDB's parser finds a table with policies that the rewrite has missed.

        `probe` is the SQL with the rewritten names blanked out. `role` runs a body, and is None for the statement
        itself.
        """
        inspector = self._inspector
        try:
            trace = inspector.trace(Statement(probe)) if role is None else inspector.body_trace(role, probe)
        except ProgrammingError:
            trace = None
        if trace is None or trace.protected:
            hint = "Name the table in a FROM clause. A macro that reads it must be called with constant arguments."
            raise unsupported("this form of statement", min(trace.protected) if trace else table, hint)

    @contextmanager
    def _recursion_guard(self, key: object, name: str) -> Iterator[None]:
        """Mark a policy or body as being expanded in the block. Raises ProgrammingError (42P17) on recursion."""
        if key in self._expanding:
            raise ProgrammingError(
                f'infinite recursion detected in policy for relation "{name}"', sqlstate="42P17"
            )
        self._expanding.append(key)
        yield
        self._expanding.pop()


def _with_alias(condition: str, table: str, alias: str) -> str:
    """Make a condition refer to its table by an alias. Return "" if a name could then mean something else."""
    if alias == table:
        return condition
    reader = Reader(condition)
    named = [at for at, lexeme in enumerate(reader.lexemes) if fold(lexeme.identifier) == table]
    if alias in identifiers(condition) or any(
        reader.symbol(at + 1) != "." or reader.symbol(at - 1) == "." for at in named
    ):
        return ""
    lexemes = (reader.lexemes[at] for at in named)
    return edited(condition, (Edit(lexeme.start, lexeme.end, quote_identifier(alias)) for lexeme in lexemes))


def _targets(statement: Statement) -> list[tuple[int, int]]:
    """Return the spans of the names of the tables that a statement writes."""
    writes = [(0, statement)] if statement.kind in ROW_WRITES else []
    writes += zip(
        (cte.start for cte in find_writable_ctes(statement.text)), statement.nested_writes, strict=True
    )
    return [(at + span[1], at + span[2]) for at, write in writes if (span := write.target_span) is not None]


def _end_of_call(reader: Reader, call: Reference) -> int:
    """Return the text offset just after the closing parenthesis of a function call."""
    opening = next(at for at, lexeme in enumerate(reader.lexemes) if lexeme.start >= call.end)
    return reader.lexemes[reader.closing(opening) or opening].end


def _as_subquery(reader: Reader, name: Reference, end: int, clauses: Clauses, query: str) -> Sequence[Edit]:
    """Return the edit that replaces a table name or call by a subquery, aliased to that name if necessary."""
    has_alias = clauses.alias is not None or clauses.previous in _WITHOUT_ALIAS
    text = f"({query}\n)" if has_alias else f"({query}\n) AS {quote_identifier(name.name[-1])}"
    if clauses.previous in _WITHOUT_ALIAS:
        text = f"SELECT * FROM {text}"
    if clauses.previous not in ("TABLE", "ONLY"):
        return [Edit(name.start, end, text)]
    return [Edit(max(lexeme.start for lexeme in reader.lexemes if lexeme.start < name.start), end, text)]


def _without_schema(reader: Reader, table: Reference) -> Iterator[Edit]:
    """Yield the edits that shorten `schema.table.column` to `table.column`, because a subquery has no schema."""
    wanted = [fold(("main", *table.name)[-2]), ".", fold(table.name[-1]), "."]
    names = [fold(lexeme.identifier) for lexeme in reader.lexemes]
    for at, name in enumerate(names):
        if name == wanted[0] and names[at : at + 4] == wanted and names[at - 1] != ".":
            yield Edit(reader.lexemes[at].start, reader.lexemes[at + 2].start, "")
