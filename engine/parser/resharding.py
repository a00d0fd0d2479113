"""The resharding parser reads the statements that reshard, and those that control resharding tasks.

Syntax errors raise ProgrammingError (42601) with a position. Values stay as SQL text. `classify.py` recognizes the
statements, and `cluster/resharding` executes them.
"""

from __future__ import annotations

from dataclasses import field
from enum import StrEnum

from ..lazy import dataclass
from .clauses import ClauseParser, ShardClause
from .durations import milliseconds
from .lexer import Kind

Values = tuple[str, ...]


class Verb(StrEnum):
    """These are the resharding operations. STEP is internal: a task sends it to a database."""

    ALTER = "ALTER TABLE"
    ADD_BOUND = "ADD BOUND"
    DROP_BOUND = "DROP BOUND"
    MOVE_BOUND = "MOVE BOUND"
    MOVE_VALUES = "MOVE VALUES"
    SPLIT = "SPLIT SHARD"
    MERGE = "MERGE SHARDS"
    MOVE = "MOVE SHARD"
    REBALANCE = "REBALANCE"
    REWRITE = "REWRITE"
    PAUSE = "PAUSE TASK"
    RESUME = "RESUME TASK"
    CANCEL = "CANCEL TASK"
    CONFIRM = "CONFIRM TASK"
    REVERSE = "REVERSE TASK"
    WAIT = "WAIT FOR TASK"
    STEP = "RESHARD STEP"


TASK_VERBS = (Verb.PAUSE, Verb.RESUME, Verb.CANCEL, Verb.CONFIRM, Verb.REVERSE, Verb.WAIT)
ALTER_VERBS = (Verb.ALTER, Verb.ADD_BOUND, Verb.DROP_BOUND, Verb.MOVE_BOUND, Verb.MOVE_VALUES)


@dataclass(frozen=True, slots=True)
class Request:
    """A `Request` is a parsed resharding statement. Each verb uses some of the fields.

    - `numbers` are shard numbers or the task number.
    - `values` is a range bound or directory values, and `to_values` is a bound's new value.
    - `clause` has ALTER TABLE's sharding clauses, or the group or node after TO.
    - `reversible_ms` is None if unspecified, and `end` is the offset after the last word.
    - `is_new` (AS NEW) requests the layout that CREATE TABLE … AS would give the rows with these clauses.
    """

    verb: Verb
    table: tuple[str, ...] = ()
    numbers: tuple[int, ...] = ()
    values: Values = ()
    to_values: Values = ()
    clause: ShardClause = field(default_factory=ShardClause)
    if_exists: bool = False
    is_new: bool = False
    cascades: bool = False
    reversible_ms: int | None = None
    is_check: bool = False
    is_nowait: bool = False
    end: int = 0

    @property
    def waits(self) -> bool:
        """Return whether the statement blocks until its resharding tasks are done, unlike CHECK, NOWAIT and STEP."""
        return not (self.is_check or self.is_nowait or self.verb is Verb.STEP)

    @property
    def expressions(self) -> list[str]:
        """Return the SQL expressions of all range bounds and directory values in the resharding request."""
        listed = (*self.clause.bounds, *(entry.values for entry in self.clause.entries))
        return [value for values in (self.values, self.to_values, *listed) for value in values]


def parse_resharding(text: str) -> Request:
    """Parse a statement that reshards tables or controls a resharding task. Raises ProgrammingError."""
    return _Parser(text).request()


class _Parser(ClauseParser):
    """This parser collects the fields of a `Request` in `fields`."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.fields: dict[str, object] = {}

    def request(self) -> Request:
        """Parse a whole resharding or task control statement, including a trailing CHECK or NOWAIT."""
        verb = next((verb for verb in Verb if self.take(*verb.split())), None)
        if verb is None:
            raise self.error("a resharding statement (see HELP)")
        if verb is Verb.STEP:
            return Request(verb)
        if verb in TASK_VERBS:
            self.fields["numbers"] = (self.number(),)
        elif verb is Verb.ALTER:
            verb = self.alteration()
        elif verb not in (Verb.REBALANCE, Verb.REWRITE):
            self.shard_operation(verb)
        elif self.current.text not in ("", ";") and self.current.upper not in ("CHECK", "NOWAIT"):
            self.fields["table"] = self.qualified_name()
        is_check = verb not in TASK_VERBS and self.take("CHECK")
        is_nowait = not is_check and verb is not Verb.WAIT and self.take("NOWAIT")
        end = self.lexemes[self.index - 1].end
        self.take(";")
        if self.current.text:
            raise self.error("the end of the statement")
        return Request(verb, is_check=is_check, is_nowait=is_nowait, end=end, **self.fields)  # type: ignore[arg-type]

    def alteration(self) -> Verb:
        """Parse the table and new layout of a resharding ALTER TABLE into `fields`, and return the operation."""
        self.fields["if_exists"] = self.take("IF", "EXISTS")
        self.fields["table"] = self.qualified_name()
        verb = self.bound_or_value_change()
        if verb is not None:
            return verb
        self.fields["clause"] = self.clauses()
        self.fields["is_new"] = self.take("AS", "NEW")
        self.fields["cascades"] = self.take("CASCADE")
        if self.take("REVERSIBLE"):
            self.expect("FOR")
            if self.current.kind is not Kind.STRING:
                raise self.error("a time such as '10min'")
            self.fields["reversible_ms"] = milliseconds(self.current.text[1:-1], "REVERSIBLE FOR")
            self.index += 1
        return Verb.ALTER

    def bound_or_value_change(self) -> Verb | None:
        """Parse ADD, DROP or MOVE BOUND, or ADD or MOVE VALUES, into `fields`; return its verb, or None if absent."""
        if self.take("ADD", "VALUES") or self.take("MOVE", "VALUES"):
            self.fields["values"] = self.expressions()
            self.expect("TO", "SHARD")
            self.fields["numbers"] = (self.number(),)
            return Verb.MOVE_VALUES
        for verb in (Verb.ADD_BOUND, Verb.DROP_BOUND, Verb.MOVE_BOUND):
            if self.take(*verb.split()):
                self.fields["values"] = self.expressions()
                if verb is Verb.MOVE_BOUND:
                    self.expect("TO")
                    self.fields["to_values"] = self.expressions()
                return verb
        return None

    def shard_operation(self, verb: Verb) -> None:
        """Parse the shard numbers, table, split point and destination of a SPLIT, MERGE or MOVE into `fields`."""
        numbers = [self.number()]
        if verb is Verb.MERGE:
            self.expect(",")
            numbers.append(self.number())
        self.expect("OF")
        self.fields.update(numbers=tuple(numbers), table=self.qualified_name())
        if verb is Verb.SPLIT and self.take("AT"):
            self.fields["values"] = self.expressions()
        if verb is Verb.MOVE or (verb is Verb.SPLIT and self.current.upper == "TO"):
            self.expect("TO")
            position = self.current.start + 1
            if self.take("GROUP"):
                self.fields["clause"] = ShardClause(groups=(self.name(),), position=position)
            else:
                self.take("NODE")
                self.fields["clause"] = ShardClause(nodes=(self.name(),), position=position)
