"""Enforces cross-shard constraints by running a write first, then its foreign key actions, then all checks.

Checks come last, so rows that several foreign keys delete in turn are not reported as orphans in between. A chain of
references may have any length.

`differences.py` finds the changed values, `actions.py` builds the actions, and `gateway/constraints/checks.py` runs the
checks.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial

from ...executor.context import Context
from ...gateway.connections.deferred_checks import PendingKeyWork
from ...gateway.connections.transactions import SessionTransactions
from ...gateway.constraints.checks import ForeignKeyCheck, UniqueCheck
from ...gateway.constraints.enforced_keys import BoundForeignKey, RowChange, TableKeys
from ...gateway.constraints.finder import Finder
from ...gateway.results.result import Result
from ...parser.statement import Statement
from ...types import Parameters
from ..policy_checks import without_row_security
from ..targets import write_targets
from ..write_target import WriteTarget
from .actions import Action
from .differences import Difference
from .key_updates import KeyUpdates

Change = Callable[[Context, Statement, Parameters], Result]


def enforce_constraints(
    context: Context, targets: Sequence[WriteTarget], run: Callable[[], Result], change: Change
) -> Result:
    """Call `run`, which writes the locked `targets`, enforce their constraints, and return its result.

    `change` runs another statement in the same transaction. Raises errors.Error.
    """
    breaking = [target for target in targets if target.breaks]
    if not breaking:
        return run()
    # The checks of a load restart no writer, so its rows need not be kept for that.
    is_load = all(target.change.only_inserts and target.keys is None for target in breaking)
    with constraint_scope(context.connections.transactions, has_several=not is_load) as work:
        return _Enforcer(context, change, work).run(breaking, run)


@contextmanager
def constraint_scope(
    transactions: SessionTransactions, *, has_several: bool = True
) -> Iterator[PendingKeyWork]:
    """Yield a queue for foreign key actions and constraint checks, and run them when the outermost scope ends.

    `has_several` lets several statements share an implicit transaction.
    """
    keys = transactions.keys
    if keys.work is not None:
        yield keys.work
        return
    transaction = transactions.open()
    is_implicit, work = transaction.implicit, PendingKeyWork()
    keys.work, transaction.implicit = work, is_implicit and not has_several
    try:
        yield work
        transactions.write_sets.spill()
        while work.actions:
            work.actions.popleft()()
        keys.check(work.checks)
        if is_implicit:
            keys.finish()
    finally:
        keys.work, transaction.implicit = None, is_implicit
        if is_implicit:
            keys.clear()


class _Enforcer:
    """An `_Enforcer` runs one statement, and queues the actions and checks that it requires."""

    def __init__(self, context: Context, change: Change, work: PendingKeyWork) -> None:
        self._context = context
        self._change = change
        self._work = work
        self._finder = Finder(context.gateway, context.connections)

    def run(self, targets: Sequence[WriteTarget], run: Callable[[], Result]) -> Result:
        """Run a write, queue the foreign key actions and constraint checks that it needs, and return its result.

        Only a TRUNCATE has several targets.
        """
        change, breaks = targets[0].change, targets[0].breaks
        if change.empties:
            result = run()
            links = [link for target in targets for link in target.breaks.children if result.rowcount]
            self._work.checks += [ForeignKeyCheck(self._finder, link, None, are_gone=True) for link in links]
            return result
        connections = self._context.connections
        updates = KeyUpdates([link for link in breaks.children if _needs_key_updates(link, change)])
        with ExitStack() as stack:
            difference = Difference(
                self._finder, targets[0], breaks.keys, stack, only_inserts=change.only_inserts
            )
            if updates.links:
                connections.transactions.keys.on_staged = partial(updates.note, connections.gateway)
            try:
                result = run()
            finally:
                connections.transactions.keys.on_staged = None
            if result.rowcount:
                difference.finish(result.rowcount)
                self._queue_for_added(breaks, difference, result.rowcount)
                for link in breaks.children:
                    self._queue_for_removed(link, change, difference, updates)
        return result

    def _queue_for_added(self, breaks: TableKeys, difference: Difference, rows: int) -> None:
        """Queue the uniqueness and foreign key checks for the key values that the statement added."""
        only_new = difference.newer is not None
        for unique in breaks.uniques:
            placed = difference.added_values(unique.key)
            if placed != ():
                self._work.checks.append(UniqueCheck(self._finder, unique, placed, rows))
        for link in breaks.parents:
            placed = difference.added_values(link.child)
            if placed != ():
                values = None if placed is None else frozenset(value for _, value in placed)
                self._work.checks.append(
                    ForeignKeyCheck(self._finder, link, values, are_gone=False, only_new=only_new)
                )

    def _queue_for_removed(
        self, link: BoundForeignKey, change: RowChange, difference: Difference, updates: KeyUpdates
    ) -> None:
        """Lock the parent keys that the statement removed, and queue a foreign key's actions and check for them."""
        definition, is_tracked = link.definition, link in updates.links
        acts_on_delete = change.deletes and link.acts_on_delete
        gone = difference.gone(link.parent, are_all_wanted=acts_on_delete and not is_tracked)
        actions: list[Action] = []
        if acts_on_delete and (deleted := updates.deleted[link] if is_tracked else gone):
            actions.append(Action(link, definition.on_delete, dict.fromkeys(deleted)))
        if is_tracked and link.acts_on_update and updates.updated[link]:
            actions.append(Action(link, definition.on_update, updates.updated[link]))
        if gone is not None and not (gone := gone.union(*(action.values for action in actions))):
            return
        verbs = [definition.on_delete] * change.deletes + [definition.on_update] * change.may_set(link.parent)
        values = gone if gone is not None and len(gone) <= difference.max_values else None
        check = ForeignKeyCheck(self._finder, link, values, are_gone=True, is_restricted="RESTRICT" in verbs)
        check.lock()  # Lock now even if the check is deferred, so that no new row references these values.
        self._work.actions += [partial(self._run_action, action) for action in actions]
        self._work.checks.append(check)

    def _run_action(self, action: Action) -> None:
        """Run a foreign key action on the child table, if any row references the changed keys."""
        context = self._context
        found = action.statement(self._finder, partial(write_targets, context.gateway))
        if found is not None:
            wants_exact, shards = context.connections.wants_exact, context.execution.shards
            with without_row_security(context.connections):
                self._change(context, *found)
            context.connections.wants_exact = wants_exact
            context.execution.shards = {*shards, *context.execution.shards}


def _needs_key_updates(link: BoundForeignKey, change: RowChange) -> bool:
    """Return whether an action needs per-row old and new keys, which comparing before and after cannot supply."""
    sets = change.renews and change.may_set(link.parent)
    return (sets and link.acts_on_update) or (
        change.deletes and link.acts_on_delete and (sets or change.inserts)
    )
