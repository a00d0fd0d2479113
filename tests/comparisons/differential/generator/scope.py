"""`Maker` tracks the names in scope while a statement is generated, and makes the random choices."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from random import Random

from .schema import Column, Schema
from .values import TYPES, literal, parameter_value

MAX_PARAMETERS = 6


@dataclass(frozen=True, slots=True)
class Relation:
    """A `Relation` is an item of a FROM clause.

    `sql` includes its alias, and `columns` have the names that the statement uses. `order` lists sort keys under which
    only identical rows tie.
    """

    sql: str
    columns: tuple[Column, ...]
    order: tuple[str, ...]


@dataclass(slots=True)
class Maker:
    """This class holds the state for generating one random statement.

    - `depth` is the current subquery nesting depth.
    - `named` has the CTEs that FROM may reference, with their columns.
    - `parameters` maps the parameters so far to their kinds, or is None if all constants are literals.
    - `only_sent` restricts parameters to the kinds that can be bound as Python values.
    """

    schema: Schema
    random: Random
    depth: int = 0
    aliases: int = 0
    products: int = 0
    named: list[tuple[str, tuple[Column, ...]]] = field(default_factory=list)
    parameters: dict[str, str] | None = None
    only_sent: bool = True

    def chance(self, share: float) -> bool:
        """Return True with the given probability."""
        return self.random.random() < share

    def choose[T](self, values: Sequence[T]) -> T:
        """Return a random element of a sequence."""
        return self.random.choice(values)

    def alias(self) -> str:
        """Return an unused alias for a relation."""
        self.aliases += 1
        return f"r{self.aliases}"

    def constant(self, kind: str) -> str:
        """Return a random literal of this kind, or a new parameter if those are enabled. An unknown kind gives NULL."""
        if kind not in TYPES:
            return "NULL"
        text = literal(self.random, kind)
        if (
            self.parameters is not None
            and len(self.parameters) < MAX_PARAMETERS
            and (not self.only_sent or parameter_value(text, kind) is not None)
        ):
            name = f"p{len(self.parameters) + 1}"
            self.parameters[name] = kind
            return f"${name}"
        return text


def of_kind(columns: Sequence[Column], kind: str) -> list[str]:
    """Return the names of the columns of this kind. An `id` column also counts as `int`."""
    if kind == "int":
        return [column.name for column in columns if column.kind in ("int", "id")]
    return [column.name for column in columns if column.kind == kind]
