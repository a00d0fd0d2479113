"""These random queries have results that do not depend on the plan or the order of evaluation."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from tests.engine.cluster.distributed.both import Both

_GROUPS = "ON GROUPS (east, west, north)"
_TABLES = {
    "a": ("(k INTEGER, x INTEGER, s VARCHAR, m DECIMAL(9, 2), d DATE)", f"SHARD BY HASH (k) {_GROUPS}"),
    "b": ("(k INTEGER, x INTEGER, s VARCHAR, m DECIMAL(9, 2), d DATE)", f"SHARD BY HASH (k) {_GROUPS}"),
    "c": (
        "(k BIGINT, x INTEGER, s VARCHAR, m DECIMAL(9, 2), d DATE)",
        "SHARD BY HASH (x) ON GROUPS (west, north)",
    ),
    "e": ("(k SMALLINT, x INTEGER, s VARCHAR, m DECIMAL(9, 2), d DATE)", "ON GROUPS (east)"),
    "r": ("(k INTEGER, x INTEGER, s VARCHAR, m DECIMAL(9, 2), d DATE)", f"REFERENCE {_GROUPS}"),
    "q": ("(k INTEGER, x INTEGER, s VARCHAR, m DECIMAL(9, 2), d DATE)", "REFERENCE ON GROUPS (north, west)"),
    "h": ("(k INTEGER, x INTEGER, s VARCHAR, m DECIMAL(9, 2), d DATE)", "SHARD BY HASH (k)"),
}
_KINDS = {"k": "n", "x": "n", "s": "s", "m": "n", "d": "d"}
"""This maps the columns, which all tables share, to their kinds: number, string or date."""

Columns = Sequence[tuple[str, str]]
"""These are the (expression, kind) pairs of the columns in scope."""


def fill(both: Both) -> None:
    """Create and fill the tables that the queries read, with duplicates and NULLs."""
    for number, (name, (columns, clause)) in enumerate(_TABLES.items()):
        both.create(name, columns, clause)
        both.change(
            f"INSERT INTO {name} SELECT i * {number % 3 + 1} % 50, nullif(i % {number + 7}, 3), 's' || i % 11,"
            f" (i * 7 % 90) / 4, DATE '2026-01-01' + (i % 20)::INTEGER FROM range({60 - number * 6}) r(i)"
        )


class Queries:
    """This class generates an endless sequence of queries over those tables, determined by the seed."""

    def __init__(self, seed: int) -> None:
        self._random = Random(seed)
        self._names = 0

    def next(self) -> str:
        """Generate the next random query."""
        self._names = 0
        pick = self._random.random()
        if pick < 0.12:
            verbs = ("UNION", "UNION ALL", "INTERSECT", "EXCEPT")
            text = f"{self._select(1, 2)} {self._random.choice(verbs)} {self._select(1, 2)}"
        elif pick < 0.24:
            parts = self._select(1, 3)
            name = self._name()
            columns = [(f"{name}.c{number}", "n") for number in (1, 2)]
            other, more = self._source(1)
            text = (
                f"WITH {name}(c1, c2, c3) AS ({parts}) SELECT {self._select_list([*columns, *more], 2)}"
                f" FROM {name} JOIN {other} ON {name}.c1 = {more[0][0]}"
            )
        else:
            return self._select(2, self._random.randint(1, 3), may_end=True)
        return text + self._end(0.4)

    def _name(self) -> str:
        self._names += 1
        return f"t{self._names}"

    def _source(self, depth: int) -> tuple[str, Columns]:
        """Generate an aliased table or subquery, and return its SQL and columns."""
        alias = self._name()
        if depth > 0 and self._random.random() < 0.15:
            return f"({self._select(depth - 1, 2)}) AS {alias}(c1, c2)", [
                (f"{alias}.c1", "n"),
                (f"{alias}.c2", "n"),
            ]
        table = self._random.choice([*_TABLES, "a", "b"])
        return f"{table} AS {alias}", [(f"{alias}.{name}", kind) for name, kind in _KINDS.items()]

    def _from(self, depth: int) -> tuple[str, Columns]:
        text, columns = self._source(depth)
        for _ in range(self._random.choice((0, 0, 1, 1, 1, 2, 2, 3))):
            other, more = self._source(depth)
            kind = self._random.choice(("", "", "", "LEFT ", "LEFT ", "RIGHT ", "FULL ", "SEMI ", "ANTI "))
            on = f"{self._column(columns, 'n')} = {self._column(more[:2], 'n')}"
            if self._random.random() < 0.25:
                on += f" AND {self._condition([*columns, *more], 0)}"
            text += f" {kind}JOIN {other} ON {on}"
            columns = columns if kind in ("SEMI ", "ANTI ") else [*columns, *more]
        return text, columns

    def _select(self, depth: int, count: int, *, may_end: bool = False) -> str:
        """Generate a SELECT with `count` numeric columns."""
        source, columns = self._from(depth)
        where = f" WHERE {self._condition(columns, depth)}" if self._random.random() < 0.6 else ""
        pick = self._random.random()
        if pick < 0.45:
            text = self._grouped(columns, count, source, where)
        elif pick < 0.55:
            key, order = self._column(columns, "n"), ", ".join(name for name, _ in columns)
            function = self._random.choice(("rank()", "row_number()", f"sum({key})"))
            window = f"{function} OVER (PARTITION BY {key} ORDER BY {order})"
            text = (
                f"SELECT {self._select_list(columns, count - 1) + ', ' if count > 1 else ''}{window}"
                f" FROM {source}{where}"
            )
        else:
            distinct = "DISTINCT " if self._random.random() < 0.2 else ""
            text = f"SELECT {distinct}{self._select_list(columns, count)} FROM {source}{where}"
        return text + (self._end(0.5) if may_end else "")

    def _grouped(self, columns: Columns, count: int, source: str, where: str) -> str:
        keys = [self._column(columns, "n") for _ in range(self._random.randint(0, count - 1))]
        wanted = [*keys, *(self._aggregate(columns) for _ in range(count - len(keys)))]
        text = f"SELECT {', '.join(wanted)} FROM {source}{where}"
        if keys:
            text += f" GROUP BY {', '.join(dict.fromkeys(keys))}"
            if self._random.random() < 0.3:
                text += f" HAVING {self._aggregate(columns)} > {self._random.randint(0, 9)}"
        return text

    def _aggregate(self, columns: Columns) -> str:
        name = self._column(columns, "n")
        return self._random.choice(
            (
                "count(*)",
                f"count({self._column(columns)})",
                f"count(DISTINCT {name})",
                f"sum({name})",
                f"min({name})",
                f"max({name})",
                f"round(avg({name}), 6)",
                f"round(stddev({name}), 6)",
                f"median({name})",
                f"length(max({self._column(columns, 's')}))"
                if any(kind == "s" for _, kind in columns)
                else "count(*)",
                f"sum({name}) FILTER (WHERE {self._condition(columns, 0)})",
            )
        )

    def _column(self, columns: Columns, kind: str = "") -> str:
        return self._random.choice([name for name, known in columns if kind in (known, "")])

    def _select_list(self, columns: Columns, count: int) -> str:
        def number() -> str:
            name = self._column(columns, "n")
            return self._random.choice((name, name, f"{name} + 1", f"coalesce({name}, -1)"))

        return ", ".join(number() for _ in range(count))

    def _condition(self, columns: Columns, depth: int) -> str:
        name, value = self._column(columns, "n"), self._random.randint(0, 40)
        pick = self._random.random()
        if depth > 0 and pick < 0.12:
            source, more = self._source(0)
            return f"{self._random.choice(('', 'NOT '))}EXISTS (SELECT 1 FROM {source} WHERE {more[0][0]} = {name})"
        if depth > 0 and pick < 0.24:
            return f"{name} {self._random.choice(('', 'NOT '))}IN ({self._select(0, 1)})"
        if depth > 0 and pick < 0.32:
            source, more = self._source(0)
            return (
                f"{name} >= (SELECT min({self._column(more, 'n')}) FROM {source} WHERE {more[1][0]} = {name})"
            )
        if depth > 0 and pick < 0.45:
            word = self._random.choice(("AND", "OR"))
            return f"({self._condition(columns, depth - 1)} {word} {self._condition(columns, 0)})"
        texts = [name for name, kind in columns if kind == "s"]
        if texts and pick < 0.55:
            return f"{self._random.choice(texts)} {self._random.choice(('=', '<', '>='))} 's{value % 11}'"
        return self._random.choice(
            (
                f"{name} = {value}",
                f"{name} < {value}",
                f"{name} > {value // 2}",
                f"{name} IS NOT NULL",
                f"{name} IN ({value}, {value + 3}, 5)",
                f"{name} BETWEEN {value // 3} AND {value}",
                f"{name} <> {self._column(columns, 'n')}",
            )
        )

    def _end(self, share: float) -> str:
        """Return ORDER BY ALL, usually with a LIMIT, with the probability `share`, and otherwise ""."""
        if self._random.random() > share:
            return ""
        limit = f" LIMIT {self._random.randint(1, 20)}" if self._random.random() < 0.8 else ""
        offset = f" OFFSET {self._random.randint(1, 9)}" if limit and self._random.random() < 0.3 else ""
        return f" ORDER BY ALL{limit}{offset}"
