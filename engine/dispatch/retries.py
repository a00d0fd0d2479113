"""This stage repeats a statement that has had no effect, after a change of layout or a lack of memory."""

from __future__ import annotations

from .. import interruption
from ..errors import OperationalError
from ..executor import admission, fencing, layout_changes
from ..executor.context import Context, Handler
from ..gateway.results.result import Result
from ..parser.statement import Statement
from ..types import Parameters
from . import out_of_memory
from .routing import check_is_local


def retry(proceed: Handler, context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run the later stages, repeating a statement that resharding, DDL or a lack of memory ended without effect."""
    outer = context.begun
    if outer is not None:
        admission.enter_nested(context, outer[1])
    try:
        while True:
            try:
                _begin_attempt(context, statement)
                return proceed(context, statement, parameters)
            except layout_changes.OutdatedTranslationError:
                raise
            except layout_changes.MovedError:
                interruption.allow_cancel()
            except OperationalError as error:
                if outer is not None or not out_of_memory.may_retry(context, statement, error):
                    raise
    finally:
        context.begun = outer


def _begin_attempt(context: Context, statement: Statement) -> None:
    """Wait out any resharding cutover of a statement's tables, and record the shard layout's version.

    A request from a node with a stale catalog is refused. That does not abort the transaction.
    """
    resharding = context.gateway.catalog.resharding
    layout = layout_changes.wait(context, statement) if resharding.closed else resharding.layout
    context.begun = layout, statement
    if context.catalog_version is not None or context.switches is not None:
        fencing.check(context, statement)
    if context.client.node and context.connections.transactions.explicit is not None:
        check_is_local(context, statement)
