"""Checks that CREATE, ALTER, DROP and COMMENT have `Privilege.DEFINE` or ownership of the object."""

from __future__ import annotations

from ...access.native import native_names
from ...access.privileges import Privilege, TablePrivilege
from ...access.roles import RELATION
from ...adapter import duck
from ...errors import Error, NotSupportedError, ProgrammingError
from ...parser.bodies import enum_query
from ...parser.classify import StatementKind
from ...parser.mentions import calls_and_operators, referenced_tables
from ...parser.on_commit import extract_on_commit
from ...parser.statement import Statement
from ...types import fold, fold_sql
from .checker import Checker, schema_qualified
from .refusals import denied
from .uses import Name, query_of_view, unanalyzable_error, uses_of_query

OBJECT_KINDS = {
    "TABLE": (RELATION,),
    "VIEW": (RELATION,),
    "SEQUENCE": (RELATION,),
    "COLUMN": (RELATION,),
    "MACRO": ("MACRO", "MACRO TABLE"),
    "FUNCTION": ("MACRO", "MACRO TABLE"),
    "MACRO TABLE": ("MACRO", "MACRO TABLE"),
    "TYPE": ("TYPE",),
    "SCHEMA": ("SCHEMA",),
}
"""This maps the object keyword of a statement to the kinds under which the catalog stores such objects."""


def create_table(checker: Checker, statement: Statement) -> None:
    """Check the privileges for CREATE TABLE, including those for its query, expressions and foreign keys."""
    parts = statement.create_table
    sql = parts.without_storage(extract_on_commit(statement.text)[0])
    if not parts.temporary:
        checker.object_checker.require(Privilege.DEFINE)
        if parts.or_replace:
            checker.object_checker.owner(RELATION, parts.name, is_made=True)
        if checker.object_checker.target(RELATION, parts.name) is None:
            checker.object_checker.elsewhere(parts.name)
    if parts.query is not None:
        checker.query(parts.query)
        checker.words(sql[: parts.query_start])
    else:
        checker.words(sql)
    _check_calls_no_macro(checker, parts.columns_sql)
    _check_references(checker, parts.columns_sql, parts.name)


def _folded(name: Name) -> Name:
    """Return a name schema-qualified and case-folded, so that names can be compared."""
    return tuple(map(fold, schema_qualified(name)))


def _check_references(checker: Checker, sql: str, own: Name) -> None:
    """Require REFERENCES on each table that a foreign key references, except on `own`, the referencing table."""
    for name, _ in referenced_tables(sql):
        if _folded(name) != _folded(own):
            checker.object_checker.check_relation(schema_qualified(name), TablePrivilege.REFERENCES)


def _check_calls_no_macro(checker: Checker, sql: str) -> None:
    """Reject macros in a table definition: later users of the table would call whatever has replaced the macro."""
    macros = {
        fold(definition.name)
        for definition in checker.context.gateway.catalog.definitions
        if definition.kind == "MACRO"
    }
    for name in calls_and_operators(sql):
        if fold(name) in macros:
            raise denied(
                f'must be superuser to use macro "{name}" in a table definition, because macros '
                "can be replaced",
                hint="Use the body of the macro instead.",
            )


def create_definition(checker: Checker, statement: Statement) -> None:
    """Check the privileges to create or replace a view, macro, type or schema, and those that its body needs."""
    sql = statement.text
    kind = statement.object_kind
    is_macro = kind in ("MACRO", "FUNCTION")
    name = statement.name
    if is_macro and (statement.is_temporary or checker.object_checker.target("MACRO", name) is None):
        raise denied(
            "must be superuser to define temporary macros or macros in other databases",
            hint="Use CREATE MACRO to create a permanent macro in this database.",
        )
    if not statement.is_temporary:
        checker.object_checker.require(Privilege.DEFINE)
        if checker.object_checker.target(kind, name) is None:
            checker.object_checker.elsewhere(name)
    if is_macro:
        _check_overrides_no_builtin(checker, name)
    if statement.or_replace and not statement.is_temporary:
        for known in ("MACRO", "MACRO TABLE") if is_macro else (RELATION if kind == "VIEW" else kind,):
            checker.object_checker.owner(known, name, is_made=True)
    if is_macro:
        _check_new_macro(checker, sql, name)
    if kind == "VIEW":
        if statement.is_temporary:
            checker.object_checker.check(uses_of_query(checker.connection, query_of_view(sql)))
        else:
            _, schema, _ = checker.object_checker.target(RELATION, name) or (RELATION, "main", "")
            checker.object_checker.check_stored(checker.object_checker.uses_of_view(schema, sql))
    elif kind == "TYPE" and (body := enum_query(sql)):
        checker.query(sql[body.start : body.end])
        checker.words(sql[: body.start] + sql[body.end :])
    elif not is_macro:
        checker.words(sql)


def _check_overrides_no_builtin(checker: Checker, name: Name) -> None:
    """Reject a macro that would override a built-in DuckDB function in the statements of all users."""
    native = native_names()
    target = checker.object_checker.target("MACRO", name)
    if target is not None and target[1] == "main" and target[2] in native.scalars | native.tables:
        raise denied(
            f'must be superuser to override DuckDB function "{name[-1]}" with a macro, because it would '
            "affect all users",
            hint="Use a different name, or create the macro in another schema.",
        )


def _check_new_macro(checker: Checker, sql: str, name: Name) -> None:
    """Reject a macro whose body needs privileges that its creator lacks.

    Callers are checked as well, but the macro could be replaced between that check and the execution of their
    statement.
    """
    with checker.context.gateway.write_lock:
        duck.begin(checker.connection)
        try:
            duck.execute(checker.connection, sql)
            checker.object_checker.check_new_macro(fold(name[-1]))
        finally:
            duck.clean_up(checker.connection, "ROLLBACK")


def check_ownership(checker: Checker, statement: Statement) -> None:
    """Check ALTER, DROP, COMMENT or CREATE INDEX, which only the object's owner may run."""
    sql = statement.text
    kind = statement.target_kind
    # Only the first object would be checked.
    if statement.kind is StatementKind.DROP and statement.has_comma:
        raise ProgrammingError(
            "DROP supports only one object at a time",
            sqlstate="42501",
            hint="Use a separate DROP statement for each object.",
        )
    if statement.kind is StatementKind.CREATE_INDEX or kind == "INDEX":
        _check_index_owner(checker, statement)
        return
    if kind not in OBJECT_KINDS:
        raise _superuser_only_error(checker, statement, kind)
    name = statement.target
    if not name:
        raise unanalyzable_error()
    for known in OBJECT_KINDS[kind]:
        checker.object_checker.owner(known, name)
    if statement.kind is not StatementKind.DROP:
        checker.words(sql)
    if statement.kind is StatementKind.ALTER:
        _check_calls_no_macro(checker, sql)
        _check_references(checker, sql, name)


def _superuser_only_error(checker: Checker, statement: Statement, kind: str) -> Error:
    """Return the error for ALTER, DROP or COMMENT on a kind of object that has no owner or is not supported."""
    verb = statement.verb
    what = f"{'COMMENT ON' if verb == 'COMMENT' else verb} {kind}"
    try:
        duck.parse(checker.connection, statement.text)
    except Error:
        return NotSupportedError(f"{what} is not supported")
    return denied(f"permission denied: only superusers can run {what}")


def _check_index_owner(checker: Checker, statement: Statement) -> None:
    """Require ownership of the table for CREATE, DROP or COMMENT ON INDEX. ALTER INDEX is refused."""
    name = statement.target
    if not name or statement.kind is StatementKind.ALTER:
        raise _superuser_only_error(checker, statement, "INDEX")
    if statement.kind is StatementKind.COMMENT:
        checker.words(statement.text)
    if statement.kind is StatementKind.CREATE_INDEX:
        checker.words(statement.text)
        checker.object_checker.owner(RELATION, name, must_exist=True)
        return
    rows = duck.rows(
        checker.connection,
        "SELECT DISTINCT schema_name, table_name FROM system.main.duckdb_indexes()"
        f" WHERE {fold_sql('index_name')} = {fold_sql('$1')}",
        [name[-1]],
    )
    rows += [table.key for table in checker.context.gateway.catalog.ready_tables() if table.index(name[-1])]
    for schema, table in rows:
        checker.object_checker.owner(RELATION, (schema, table), must_exist=True)


def create_sequence(checker: Checker, statement: Statement) -> None:
    """Check the privileges for CREATE SEQUENCE: DEFINE unless it is temporary, and ownership to replace one."""
    checker.words(statement.text)
    if statement.is_temporary:
        return
    name = statement.name
    checker.object_checker.require(Privilege.DEFINE)
    if statement.or_replace:
        checker.object_checker.owner(RELATION, name, is_made=True)
    if checker.object_checker.target(RELATION, name) is None:
        checker.object_checker.elsewhere(name)
