"""A restricted role's statement is rewritten to honor the role's policies, and then run.

A rewrite is cached by its text, role and catalog version. It contains no session value: those are bound for each run.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from ..access.roles import Object
from ..adapter.composed_sql import at_position
from ..catalog.sources import API, REQUEST_STATEMENTS
from ..errors import ProgrammingError
from ..executor.context import Context, Handler
from ..executor.derived_tables import ROLLUP_ALIAS, TTL_JOB
from ..executor.layout_changes import MovedError
from ..executor.privileges.permission import may_have_policies
from ..executor.settings.security_settings import ROW_SECURITY, SecuritySettings
from ..gateway.connections.row_guard import RowGuard
from ..gateway.results.result import Result
from ..lazy import dataclass
from ..parser.classify import ROW_WRITES, StatementKind
from ..parser.edits import with_parameters_replaced
from ..parser.parameters import check_parameters, named_parameters, parameter_names
from ..parser.settable_operators import reinterpreting
from ..parser.statement import Statement
from ..types import Parameters
from .conditions import PREFIX, SessionParameters, Value, literal
from .inspector import Inspector
from .leakproof import fits
from .rewriter import BARRIER, Rewriter
from .writes import ListedValues, guards_of, listed_values

_TAKE_PARAMETERS = ROW_WRITES | {StatementKind.QUERY, StatementKind.ROW_LOCKS}
_READ_NO_ROWS = frozenset({StatementKind.TRANSACTION, StatementKind.LOCK, StatementKind.PREPARED})
"""These kinds read no rows themselves. The statement of an EXECUTE is dispatched separately."""


@dataclass(frozen=True, slots=True)
class Secured:
    """This statement honors the policies of `tables`, provided that its guards are applied."""

    statement: Statement
    parameters: Parameters
    tables: frozenset[Object]
    guards: Mapping[tuple[str, str], RowGuard]


@dataclass(frozen=True, slots=True)
class Rewrite:
    """This is a cached rewrite of a statement.

    `sql` has named session parameters. `numbered` numbers them after the user's `count` parameters, if that is
    possible. `copied` is as in `Rewriter`.
    """

    sql: str
    numbered: Statement | None
    count: int
    session_parameters: Sequence[str]
    source: SessionParameters
    tables: frozenset[Object]
    assumptions: frozenset[tuple[str, str]]
    guards: Mapping[Object, RowGuard]
    listed: Sequence[ListedValues] | None
    copied: frozenset[str]

    def suits(self, parameters: Parameters) -> bool:
        """Return whether the parameters have the types that the rewrite relies on to keep hidden rows from leaking."""
        given = named_parameters(parameters) if self.assumptions else {}
        return all(name in given and fits(given[name], kind) for name, kind in self.assumptions)

    def session_values(self, security: SecuritySettings) -> list[Value]:
        """Return the values of the parameters that `numbered` has after the user's. Raises errors.Error."""
        return [self.source.value(name, security.get) for name in self.session_parameters]


def apply_policies(context: Context, statement: Statement, parameters: Parameters) -> Secured | None:
    """Return a statement rewritten for its role's row-level security policies, or None if none apply.

    Its privileges must have been checked. Raises errors.Error.
    """
    rewrite = cached_rewrite(context, statement, parameters)
    with at_position(None):
        return None if rewrite is None else _bind(context, rewrite, statement, parameters)


def cached_rewrite(context: Context, statement: Statement, parameters: Parameters) -> Rewrite | None:
    """Return the rewrite of a statement that suits these parameters, or None if no policy applies.

    Raises errors.Error.
    """
    is_expiry = context.client.address == TTL_JOB and ROLLUP_ALIAS not in statement.written
    is_key = context.client.protocol == API and statement.written in REQUEST_STATEMENTS
    if not may_have_policies(context) or is_expiry or is_key or statement.reads_nothing:
        return None
    if (role := context.gateway.access.restricted_role(context.client)) is None:
        return None
    inspector = Inspector(context, role.name)
    with at_position(None):
        rewrite = inspector.cached(statement.written, _rewrite, context, inspector, statement, True)
        if rewrite and not rewrite.suits(parameters):
            rewrite = inspector.cached(
                f"\0{statement.written}", _rewrite, context, inspector, statement, False
            )
    if not inspector.is_current:
        raise MovedError
    return rewrite


def run_secured(proceed: Handler, context: Context, secured: Secured) -> Result:
    """Run a statement that was rewritten for row-level security, with the checks on its written rows active.

    Its nested statements on this node are not checked or rewritten again.
    """
    context.execution.has_policies = True
    with context.connections.guarded_by(secured.guards), at_position(None):
        return proceed(context.secured(), secured.statement, secured.parameters)


def restore_column_names(
    context: Context, result: Result, statement: Statement, parameters: Parameters
) -> Result:
    """Restore the names of the columns that DuckDB has named after a rewritten subquery."""
    if statement.kind is StatementKind.QUERY and any(BARRIER in column.name for column in result.columns):
        context.execution.has_renamed_columns = True
        result.complete(context.gateway.scratch.path)
        with context.binder.given(parameters) as binder:
            named = binder.describe(statement.numbered.text) or result.columns
        result.columns = tuple(
            replace(column, name=own.name) for column, own in zip(result.columns, named, strict=True)
        )
    return result


def _rewrite(
    context: Context, inspector: Inspector, statement: Statement, trusts_parameters: bool
) -> Rewrite | None:
    """Build the cacheable rewrite of a statement for the role's policies, or return None if none applies."""
    statement, gateway = statement.numbered, context.gateway
    if _reads_no_rows(statement) or not (trace := inspector.trace(statement)).protected:
        return None
    rewriter = Rewriter(inspector, inspector.parameters, trusts_parameters=trusts_parameters)
    sql = rewriter.statement(statement, trace)
    guards = guards_of(gateway, rewriter, statement, trace)
    own = parameter_names(statement.text)
    added = sorted(name for name in parameter_names(sql) if name.startswith(PREFIX))
    numbers = {name: f"${at}" for at, name in enumerate(added, len(own) + 1)}
    is_numbered = statement.kind in _TAKE_PARAMETERS and own == {str(at + 1) for at in range(len(own))}
    return Rewrite(
        sql,
        Statement(with_parameters_replaced(sql, numbers.get)) if is_numbered else None,
        len(own),
        added,
        inspector.parameters,
        frozenset(table for table in trace.protected if inspector.access.row_security[table].is_enabled),
        frozenset(rewriter.assumptions),
        guards,
        listed_values(gateway, rewriter, statement, trace) if guards else None,
        frozenset(rewriter.copied),
    )


def _reads_no_rows(statement: Statement) -> bool:
    """Return whether a statement reads no table rows, like CREATE VIEW or DESCRIBE, and so needs no policies."""
    if statement.kind is StatementKind.CREATE_DEFINITION:
        return statement.object_kind != "TYPE"
    if statement.kind is StatementKind.QUERY and statement.verb in ("DESCRIBE", "DESC", "SHOW"):
        return set(statement.operands[1::2]) <= {"."}
    return statement.kind in _READ_NO_ROWS


def _bind(context: Context, rewrite: Rewrite, original: Statement, parameters: Parameters) -> Secured:
    """Return a runnable statement by filling the session's settings into a cached row-level security rewrite.

    The checks on written rows are dropped if an INSERT's VALUES already pass. Raises ProgrammingError (42501) if
    `row_security` is off, or if a setting would change what a policy permits.
    """
    session, setting = rewrite.source, context.security.get
    if rewrite.tables and setting(ROW_SECURITY) == "off":
        raise ProgrammingError(
            f'query would be affected by row-level security policy for table "{min(rewrite.tables)[2]}"',
            sqlstate="42501",
            hint="Run SET row_security = on, or use a role with BYPASSRLS.",
        )
    if name := reinterpreting(context.connections.nondefault_settings(), rewrite.copied):
        raise ProgrammingError(
            f"{name} would change the meaning of a row-level security policy or of a view that it protects",
            sqlstate="42501",
            hint=f"Run RESET {name}.",
        )

    def with_literals(sql: str) -> str:
        return with_parameters_replaced(
            sql, lambda name: literal(session.value(name, setting)) if name.startswith(PREFIX) else None
        )

    passes = rewrite.listed is not None and all(
        listed.match(session.value(listed.parameter, setting), named_parameters(parameters).get)
        for listed in rewrite.listed
    )
    guards = {} if passes else {key[1:]: guard.mapped(with_literals) for key, guard in rewrite.guards.items()}
    if rewrite.numbered is None or isinstance(parameters, Mapping) or len(parameters or ()) != rewrite.count:
        check_parameters(original.numbered.text, parameters)
        return Secured(Statement(with_literals(rewrite.sql)), parameters, rewrite.tables, guards)
    values = [*(parameters or ()), *rewrite.session_values(context.security)]
    return Secured(rewrite.numbered, values or None, rewrite.tables, guards)
