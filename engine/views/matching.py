"""Matching finds the SELECTs of a query that existing cores can answer, and reports why the others do not match.

A match holds for all values of its `Template`. The rewritten query has the names and types of the original.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ..adapter.settings import Settings, without_time
from ..errors import DataError, NotSupportedError, ProgrammingError
from ..gateway.participants.time_literals import with_time_literals
from ..lazy import dataclass
from ..types import Column, Parameters, quote_identifier, quote_string
from .analysis import check_columns, open_parser, reduces, with_selects
from .core_builder import GROUPS, CoreBuilder
from .definition import Core
from .delta_merge import DeltaMerge, full_compute_sql
from .flattening import FlatSelect
from .inlining import Inliner
from .select_rewrite import SelectRewriter
from .syntax import MismatchError, Node, Parser, reason_of, signature
from .templates import Template
from .times.expressions import TimeProof, TimeProver
from .times.ranges import Split, range_condition

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway

_OWN_FUNCTIONS = frozenset(
    {"date_trunc", "day", "epoch_us", "greatest", "lag", "least", "month", "time_bucket", "timezone", "year"}
    | {"make_timestamp", "make_timestamptz", "to_microseconds", "to_months"}
)
"""Matches call these in addition to `analysis.OWN_FUNCTIONS`."""
_KEY = re.compile(rf"{GROUPS}\.(k\d+)\b")


@dataclass(frozen=True, slots=True)
class Read:
    """One SELECT reads these `keys` of a core under the name `slot`. With a `proof`, it also reads the time.

    `is_additive` is as in `SelectRewriter`.
    """

    slot: str
    core: Core
    keys: frozenset[str]
    proof: TimeProof | None
    is_additive: bool

    @property
    def columns(self) -> list[Column]:
        """Return the columns of the slot."""
        times = [] if self.proof is None else [self.proof.key.time]
        return [*self.core.columns, *(Column(time.name, time.type) for time in times)]

    @property
    def is_zoned(self) -> bool:
        """Return whether the SELECT computes with time zones, which is slow."""
        computes = any(key.name in self.keys and not key.column for key in self.core.keys)
        if self.proof is None:
            return computes and self.core.has_instants
        return bool(self.proof.zones) or (self.core.has_instants and (computes or self.proof.has_steps))

    def sql(self, merge: DeltaMerge, split: Split, *, may_fail: bool) -> str:
        """Return the query for the slot. `may_fail` is as in `CoreStorage.read_sql`."""
        core, merge = self.core, replace(merge, core=self.core, is_netted=not may_fail)
        # Unmerged rows include those of groups that are gone, for which an expression may fail.
        merges = not (self.is_additive and may_fail) or self.is_zoned
        read = partial(merge.read_by, is_guarded=may_fail, merges=merges)
        if self.proof is None:
            return read(self.keys, "true")
        key, time = self.proof.key.key, self.proof.key.time
        condition = (
            range_condition(key.name, key.type, split.stored) + f" OR {key.name} IS NULL" * split.needs_nulls
        )
        groups = read(self.keys | {key.name}, condition)
        stored = f"SELECT *, {self.proof.key.start_sql} AS {time.name} FROM ({groups})"
        if not split.edges:
            return stored
        within = range_condition(f"({time.sql})", time.type, split.edges)
        keys = (key if key.name in self.keys else replace(key, sql="NULL") for key in core.keys)
        edges = replace(core, keys=(*keys, time), condition=f"{core.condition} AND {within}")
        names = ", ".join(column.name for column in self.columns)
        return f"{stored} UNION ALL SELECT {names} FROM ({full_compute_sql(edges)})"


@dataclass(frozen=True, slots=True)
class Match:
    """This is a template whose `sql` has the slots of `reads`. `names` are those of `Inliner.names`."""

    sql: str
    reads: tuple[Read, ...]
    names: frozenset[str]
    reads_clock: bool


def match(
    gateway: Gateway, template: Template, parameters: Parameters, settings: Settings, cores: Sequence[Core]
) -> list[Match | str]:
    """Return for each core a match that prefers it to the others, or the reason why it answers no SELECT."""
    found: list[Match | str] = []
    with open_parser(gateway, settings, parameters, template) as parser:
        for core in cores:
            try:
                found.append(_Matcher(gateway, parser, settings).match(template.sql, core, cores))
            except (DataError, NotSupportedError, ProgrammingError, RecursionError) as error:
                found.append(reason_of(error))
    return found


class _Matcher:
    """A matcher rewrites one query."""

    def __init__(self, gateway: Gateway, parser: Parser, settings: Settings) -> None:
        self._gateway = gateway
        self._parser = parser
        self._settings = settings
        self._reads: list[Read] = []
        self._refusal: NotSupportedError = MismatchError("the query does not aggregate its tables")

    def match(self, query: str, preferred: Core, cores: Sequence[Core]) -> Match:
        """Rewrite a query in which the preferred core answers a SELECT. Raises errors.Error."""
        if hidden := sorted(filter(self._gateway.has_macro, _OWN_FUNCTIONS)):
            raise MismatchError(f"a macro hides DuckDB's {hidden[0]}()")
        parser, inliner = self._parser, Inliner(self._gateway, self._parser, keeps_incremental=True)
        tree = with_selects(inliner.expand(query, "main"), partial(self._answer, preferred))
        if not self._reads:
            raise self._refusal
        for core in cores:
            tree = tree if core is preferred else with_selects(tree, partial(self._answer, core))
        if signature(parser.query(parser.query_sql(parser.query(query)))) != signature(parser.query(query)):
            raise MismatchError("DuckDB does not write the query as it has read it")
        sql = timed = parser.query_sql(tree)
        if any(read.proof and read.proof.inputs for read in self._reads):
            timed = with_time_literals(parser.connection, sql).sql
        check_columns(
            parser, timed, {read.slot: read.columns for read in self._reads}, parser.describe(query)
        )
        return Match(sql, tuple(self._reads), frozenset(inliner.names), timed != sql)

    def _answer(self, core: Core, select: Node, is_nested: bool) -> Node | None:
        """Return a grouped SELECT that reads a core in place of its tables, or None if it cannot."""
        if not reduces(select):
            return None
        try:
            flat = FlatSelect(self._gateway, self._parser, select, is_nested=is_nested)
            _check_sources(core, flat)
        except NotSupportedError as error:
            self._refusal = error
            return None
        settings = dict(self._settings)
        zone = quote_string(settings.get("TimeZone", "UTC"))
        for key in (None, *(() if "Calendar" in settings else core.time_keys)):
            try:
                return self._rewrite(core, select, flat, TimeProver(flat, key, zone) if key else None)
            except NotSupportedError as error:
                self._refusal = error if key in (None, *core.time_keys[:1]) else self._refusal
        return None

    def _rewrite(self, core: Core, select: Node, flat: FlatSelect, prover: TimeProver | None) -> Node:
        """Rewrite a SELECT, and record what it reads. Raises NotSupportedError."""
        builder = CoreBuilder(
            flat, core, is_utc=without_time(self._settings) == self._settings, prover=prover
        )
        slot = f"{core.slot}_{len(self._reads)}_"
        rewriter = SelectRewriter(select, builder, has_unique_rows=prover is None and not builder.lookups)
        rewritten, _ = rewriter.rewrite(self._gateway, slot)
        keys = frozenset(_KEY.findall(self._parser.query_sql(rewritten)))
        self._reads.append(Read(slot, core, keys, prover.proof if prover else None, rewriter.is_additive))
        return rewritten


def _check_sources(core: Core, flat: FlatSelect) -> None:
    """Raise MismatchError unless a SELECT has the joins and filters of a core. It may join further tables."""
    inner = {source.alias for source in core.sources if not source.is_left_joined}
    own = [source.table.key for source in core.sources]
    if (
        not core.join_signature <= flat.join_signature
        or not inner.isdisjoint(map(quote_identifier, flat.left_joins))
        or sum(table.key in own for table in flat.tables.values()) > len(own)
    ):
        raise MismatchError("the query has other tables or joins")
    if not core.condition_signatures <= {*map(flat.signature_of, flat.conditions)}:
        raise MismatchError("the query lacks one of its conditions")
