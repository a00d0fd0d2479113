"""Chooses the matching view that saves the most, or none, for each execution of a query that names no view."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any

from ..adapter import duck
from ..errors import DataError, NotSupportedError, ProgrammingError
from ..gateway.participants.time_literals import with_time_literals
from ..lazy import dataclass
from ..parser.lexer import significant
from ..parser.parameters import parameters_in
from ..settings import VIEW_REWRITE
from ..types import Parameters
from .costs import Estimate, estimate
from .definition import Core
from .matching import Match, Read, match
from .storage import CoreStorage, incremental_views
from .templates import Template, template_of
from .times.ranges import Split
from .times.zones import zone_named

if TYPE_CHECKING:
    from ..executor.context import Context

_TABLE_IS_CHEAPER = "the table is cheaper"


@dataclass(frozen=True, slots=True)
class Choice:
    """A `Choice` is a query with its own values, and what each of its slots reads."""

    sql: str
    reads: Sequence[tuple[Read, CoreStorage, Split]]
    saving: float


class Chooser:
    """A chooser serves one execution. `reasons` says why each storage was not chosen."""

    def __init__(self, context: Context, query: str, parameters: Parameters) -> None:
        self.reasons: dict[CoreStorage, str] = {}
        self._context = context
        self._query = query
        self._parameters = parameters
        self._is_forced = context.settings.own.get(VIEW_REWRITE) == "always"
        self._estimates: dict[CoreStorage, Estimate] = {}
        self._values: dict[str, Sequence[Any]] = {}

    def choose(self, usable: Mapping[CoreStorage, Core], *, is_explained: bool) -> Choice | None:
        """Return the best choice among some storages, each with its core as this session evaluates it."""
        for storage in usable if len(usable) > self._is_forced else ():
            if found := estimate(self._context.gateway, storage, self._query, self._parameters):
                self._estimates[storage] = found
        if not (
            self._is_forced or is_explained or any(cost.saving() > 0 for cost in self._estimates.values())
        ):
            return None
        template = _template(self._query, frozenset[str]().union(*(storage.literals for storage in usable)))
        choices = []
        for storage, matched in zip(usable, self._matches(template, usable), strict=True):
            choice = matched if isinstance(matched, str) else self._bind(template, matched, usable)
            if isinstance(choice, str) or not (self._is_forced or choice.saving > 0):
                self.reasons[storage] = choice if isinstance(choice, str) else _TABLE_IS_CHEAPER
            else:
                self.reasons[storage] = "another view is cheaper"
                choices.append(choice)
        return max(choices, key=lambda choice: choice.saving, default=None)

    def _matches(self, template: Template, usable: Mapping[CoreStorage, Core]) -> Sequence[Match | str]:
        """Return the cached result of `match`."""
        gateway, settings = (
            self._context.gateway,
            self._context.connections.transactions.nondefault_settings(),
        )
        known, key = (
            incremental_views(gateway).matches,
            (template, template.key_of(self._parameters), settings, *usable),
        )
        found: Sequence[Match | str] | None = known.get(key)
        if found is None:
            found = known[key] = match(gateway, template, self._parameters, settings, [*usable.values()])
        return found

    def _bind(self, template: Template, matched: Match, usable: Mapping[CoreStorage, Core]) -> Choice | str:
        """Give a match this execution's values, or return why it cannot take them."""
        if not matched.names.isdisjoint(self._context.temporaries.names):
            return "a temporary table hides one of its tables"
        find_zone, reads, saving = partial(zone_named, self._context.connections.gateway), [], 0.0
        try:
            sql, values = self._evaluate(template, matched)
            for read in matched.reads:
                if (split := Split() if read.proof is None else read.proof.split(values, find_zone)) is None:
                    return "the offset of a time zone is not a multiple of its buckets"
                storage = next(storage for storage, core in usable.items() if core is read.core)
                reads.append((read, storage, split))
                if storage in self._estimates:
                    saving += self._estimates[storage].saving(split, is_zoned=read.is_zoned)
        except DataError, NotSupportedError, ProgrammingError, ValueError, OverflowError:
            return "a time or a time zone of the query is invalid or out of range"
        return Choice(sql, reads, saving)

    def _evaluate(self, template: Template, matched: Match) -> tuple[str, Mapping[str, Any]]:
        """Return the SQL of a match and the inputs of its proofs, with one `now()` for both. Raises errors.Error."""
        inputs = [*dict.fromkeys(sql for read in matched.reads if read.proof for sql in read.proof.inputs)]
        connection, sql, query = self._context.connections.gateway, matched.sql, f"SELECT {', '.join(inputs)}"
        if matched.reads_clock:
            separator = f" /* {matched.reads[0].slot} */ "
            sql, query = with_time_literals(connection, sql + separator + query).sql.split(separator)
        if inputs and query not in self._values:
            filled = template.filled(query)
            (self._values[query],) = duck.rows(connection, filled, parameters_in(filled, self._parameters))
        return template.filled(sql), dict(zip(inputs, self._values.get(query, ()), strict=True))


@lru_cache(256)
def _template(query: str, kept: frozenset[str]) -> Template:
    """Return the cached template of a query."""
    return template_of(query, significant(query), kept)
