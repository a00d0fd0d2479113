"""Policy statements configure row-level security. All functions raise errors.Error.

A policy is stored in DuckDB's SQL with qualified names, so that it means the same in every session.
"""

from __future__ import annotations

from dataclasses import replace

from ..access.policies import Policy, RowSecurity
from ..access.roles import PUBLIC, RELATION, Access, Object
from ..adapter import duck
from ..adapter.composed_sql import at_position
from ..catalog.table_options import TableOptions
from ..dml.subtransactions import atomic_block
from ..errors import Notice, NotSupportedError, ProgrammingError
from ..executor.context import Context
from ..executor.privileges import permission
from ..gateway.results.result import Result
from ..parser.conjuncts import unwrapped
from ..parser.dml import without_schema
from ..parser.edits import Edit, edited, without_comments
from ..parser.mentions import identifiers, keywords
from ..parser.parameters import parameter_names
from ..parser.policies import (
    CURRENT_USER,
    SESSION_USER,
    VIEW_OPTIONS,
    PolicyStatement,
    SecuritySwitch,
    extract_view_options,
    without_secure,
)
from ..parser.references import ReferenceKind
from ..parser.session_functions import SessionValue, with_session_values
from ..parser.statement import Statement
from ..row_security.inspector import qualified_in, table_sql, without_session_values
from ..types import fold, quote_identifier
from .roles import change_privileges

_UNSUPPORTED = {
    "duckraft_pg": "PostgreSQL's catalog",
    "duckraft_information": "information_schema",
    "current_setting": "current_setting() other than with the constant name of a custom setting",
    "getvariable": "getvariable() other than with the constant name of a custom setting",
    "#": "positional references",
}


def translated(context: Context, statement: Statement) -> Statement:
    """Return CREATE or ALTER POLICY with its conditions translated from the client's dialect and search path.

    This runs on the client's own node.
    """
    parsed = statement.policy
    context.nodes.catch_up()
    pieces = [
        (condition.offset or 0, condition.text)
        for condition in (parsed.using, parsed.check)
        if condition is not None
    ]
    with at_position(None):
        edits = [
            Edit(at, at + len(sql), _in_duckdb(context, _find(context, parsed.table), sql))
            for at, sql in pieces
        ]
    return Statement(edited(statement.text, edits))


def _in_duckdb(context: Context, table: Object, condition: str) -> str:
    """Translate a policy's condition to DuckDB's SQL, leaving session values such as the user unevaluated."""
    calls: dict[str, str] = {}

    def shield(_: SessionValue, call: str) -> str:
        """Hide a call from the dialect, which would replace it with its value in this session."""
        calls[marker := f"'duckraft session value {len(calls)}'"] = call
        return f"lower({marker})"

    query = (
        f"SELECT 1 FROM {table_sql(table)} WHERE ({with_session_values(without_comments(condition), shield)})"
    )
    reader = Statement(context.frontend.resolved(context.frontend.in_duckdb(query))).reader
    sql = reader.text[reader.lexemes[reader.find(0, "WHERE") or 0].end :]
    for marker, call in calls.items():
        sql = sql.replace(f"lower({marker})", call).replace(marker, call)
    return sql


def create_view_with_options(context: Context, statement: Statement) -> Result | None:
    """Run a CREATE VIEW … WITH (…), or return None if it has no options.

    DuckDB's SECURE means `security_barrier`, except for the views that only DuckDB keeps.
    """
    gateway, name = context.gateway, statement.name
    if is_in_catalog := not (statement.is_temporary or gateway.is_elsewhere(name)):
        name = gateway.schema_and_name(name)  # A temporary view may have the same name.
    if is_in_catalog and (sql := without_secure(statement.text)) is not None:
        options = "(security_barrier)"
    elif (found := extract_view_options(statement.text)) is not None:
        sql, options = found
    else:
        return None
    is_skipped = statement.if_exists and (RELATION, *map(fold, name)) in gateway.catalog.objects()
    with atomic_block(context):
        result = context.run(sql)
        if not (statement.is_temporary or is_skipped):  # A temporary view always runs as the current role.
            context.run(f"ALTER VIEW {'.'.join(map(quote_identifier, name))} SET {options}").close()
    return result


def change_row_security(context: Context, statement: Statement) -> Result:
    """Run CREATE, ALTER or DROP POLICY, or an ALTER that turns row-level security options on or off."""
    parsed = statement.policy if statement.object_kind == "POLICY" else statement.security_switch
    tag = f"{statement.verb} {'POLICY' if isinstance(parsed, PolicyStatement) else parsed.kind}"

    def changed(access: Access) -> Access:
        table = _find(context, parsed.table)
        role = context.gateway.access.restricted_role(context.client)
        if role is not None and not access.owns(role.name, table):
            raise ProgrammingError(f'must be owner of "{table[2]}"', sqlstate="42501")
        security = access.row_security.get(table, RowSecurity())
        if isinstance(parsed, SecuritySwitch):
            for field in parsed.fields:
                _check_kind(context, table, is_for_views=field in VIEW_OPTIONS.values())
            if (
                parsed.fields.get("is_forced")
                and context.gateway.catalog.options.get(table[1:], TableOptions()).query
            ):
                raise NotSupportedError(
                    "a materialized view cannot have FORCE, because its owner refreshes all rows"
                )
            return access.with_row_security(
                table, replace(security, policies=security.policies, **parsed.fields)
            )
        _check_kind(context, table, is_for_views=False)
        return access.with_row_security(table, _with_policy(context, table, security, parsed))

    try:
        change_privileges(context, statement, changed)
    except ProgrammingError as error:
        if not parsed.if_exists or error.sqlstate not in ("42P01", "42704"):
            raise
        context.notices.append(Notice(f"{error.message}, skipping"))
    return Result((), tag)


def _find(context: Context, name: tuple[str, ...]) -> Object:
    """Resolve the table or view of a row-level security statement. It must exist and be permanent."""
    gateway = context.gateway
    if name[1:] and fold(name[-2]) == "public" and not gateway.has_schema("public"):
        name = ("main", name[-1])
    if gateway.is_elsewhere(name) or (len(name) == 1 and fold(name[0]) in context.temporaries.names):
        raise NotSupportedError("row-level security is not supported for temporary or attached tables")
    schema, last = gateway.schema_and_name(name)
    if (table := (RELATION, fold(schema), fold(last))) not in gateway.catalog.objects():
        raise ProgrammingError(f'relation "{".".join(name)}" does not exist', sqlstate="42P01")
    return table


def _check_kind(context: Context, relation: Object, *, is_for_views: bool) -> None:
    """Raise ProgrammingError unless a relation is a table or materialized view; with `is_for_views`, a view."""
    catalog, key = context.gateway.catalog, relation[1:]
    has_rows = (
        catalog.listed_table(*key) is not None or catalog.options.get(key, TableOptions()).is_incremental
    )
    if has_rows == is_for_views or catalog.sequence(*key) is not None:
        raise ProgrammingError(
            f'"{key[1]}" is not a {"view" if is_for_views else "table or materialized view"}',
            sqlstate="42809",
            hint="Tables and materialized views have policies; views have security_barrier and security_invoker.",
        )


def _with_policy(
    context: Context, table: Object, security: RowSecurity, parsed: PolicyStatement
) -> RowSecurity:
    """Validate CREATE, ALTER or DROP POLICY, and return the table's row security with it applied."""
    old, taken = security.find(parsed.name), parsed.name if parsed.verb == "CREATE" else parsed.new_name
    if old is None and parsed.verb != "CREATE":
        raise ProgrammingError(
            f'policy "{parsed.name}" for table "{table[2]}" does not exist', sqlstate="42704"
        )
    if security.find(taken) is not None:
        raise ProgrammingError(f'policy "{taken}" for table "{table[2]}" already exists', sqlstate="42710")
    if parsed.verb == "DROP":
        return security.replacing(old, None)
    new = old or Policy(parsed.name, parsed.command, parsed.is_permissive, (PUBLIC,))
    if parsed.using and new.command == "INSERT":
        raise ProgrammingError("only WITH CHECK expression allowed for INSERT", sqlstate="42601")
    if parsed.check and new.command in ("SELECT", "DELETE"):
        raise ProgrammingError("WITH CHECK cannot be applied to SELECT or DELETE", sqlstate="42601")
    own = {CURRENT_USER: context.client.current_user, SESSION_USER: context.client.user}
    roles = tuple(dict.fromkeys(own.get(name, name).lower() for name in parsed.roles))
    context.gateway.catalog.access.check_grantees(roles)
    with at_position(None):
        using = _validated_condition(context, table, parsed.using.text) if parsed.using else new.using
        check = _validated_condition(context, table, parsed.check.text) if parsed.check else new.check
    new = replace(new, name=parsed.new_name or new.name, roles=roles or new.roles, using=using, check=check)
    return security.replacing(old, new)


def _validated_condition(context: Context, table: Object, condition: str) -> str:
    """Check that a policy's condition is Boolean, permitted and supported; return it with qualified names."""
    if parameter_names(condition):
        raise ProgrammingError("a policy cannot have parameters", sqlstate="42P02")
    sql = qualified_in(context.gateway, without_schema(unwrapped(without_comments(condition)), *table[1:]))
    if keywords(sql).isdisjoint(("SELECT", "FROM")):
        sql = _without_qualifier(sql, table[2])
    bindable = without_session_values(sql)
    if found := identifiers(bindable) & _UNSUPPORTED.keys():
        raise NotSupportedError(f"a policy cannot use {_UNSUPPORTED[min(found)]}")
    query = f"SELECT ({bindable}) FROM {table_sql(table)} WHERE ({bindable})"
    permission.check(context, Statement(query))
    for call in (
        reference.name
        for reference in Statement(query).references.names
        if reference.sort is ReferenceKind.FUNCTION
    ):
        # A macro in a new schema `a` would take the place of the function in `a.f()`.
        is_method = (
            call[1:]
            and fold(call[-2]) not in ("main", "pg_catalog")
            and not context.gateway.has_schema(call[-2])
        )
        if is_method or fold(call[-1]) == "columns":
            raise NotSupportedError(
                "a policy cannot use COLUMNS() or method calls", hint="Write f(a) for a.f()."
            )
    with context.gateway.internal_connection() as connection:
        kind = duck.rows(connection, f"DESCRIBE {query}")[0][1]
    if kind not in ("BOOLEAN", '"NULL"'):
        raise ProgrammingError(
            f"the condition of a policy must be of type BOOLEAN, not {kind}", sqlstate="42804"
        )
    return sql


def _without_qualifier(condition: str, table: str) -> str:
    """Remove the table's name before its columns, so that the condition survives an alias or a rename."""
    lexemes = Statement(condition).lexemes
    names = ["", *(fold(lexeme.identifier) for lexeme in lexemes)]
    starts = (at for at in range(len(lexemes)) if names[at] != "." and names[at + 1 : at + 3] == [table, "."])
    return edited(condition, (Edit(lexemes[at].start, lexemes[at + 1].end, "") for at in starts))
