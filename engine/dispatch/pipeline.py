"""Every statement passes through these stages, including those that other statements run.

The session has translated its dialect, resolved its names and made a `Statement` of it. A stage is called with the rest
of the pipeline as `proceed`. It may answer by itself, refuse, or call `proceed` any number of times.
"""

from __future__ import annotations

from functools import partial

from ..executor.context import Handler
from ..executor.uncommitted_ddl import wait_for_ddl
from .authorization import apply_policies, authorize
from .execution import execute, use_result_cache
from .retries import retry
from .rewrites import create_deferred, handle_dependents, inline_views, intercept, rewrite
from .routing import distribute, route
from .sequences import reserve_sequences
from .transaction_scope import join_transaction

STAGES = (
    # On the client's node:
    intercept,
    retry,
    join_transaction,
    handle_dependents,
    route,
    # On the node that runs the statement, whose catalog therefore decides on privileges:
    wait_for_ddl,
    create_deferred,
    authorize,
    apply_policies,
    reserve_sequences,
    inline_views,
    rewrite,
    use_result_cache,
    distribute,
)

run: Handler = execute
"""This runs a statement through all stages and executes it. It raises errors.Error."""
for _stage in reversed(STAGES):
    run = partial(_stage, run)
