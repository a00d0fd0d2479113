"""These generators produce the queries of incremental views, and other queries that such a view must answer."""

from __future__ import annotations

from dataclasses import dataclass, replace
from random import Random

_HOUR = "date_trunc('hour', f.ts)"
_FACTS = {
    "keys": ["f.k", "f.s", "f.id % 3", _HOUR, _HOUR, "f.v > 3", "coalesce(f.s, '-') || f.k"],
    "numbers": ["f.v", "f.d", "f.f", "f.v * f.k", "f.d + 1"],
    "ordered": ["f.s", "f.ts"],
    "filters": ["f.v > 2", "f.s IN ('a', 'b')", "f.k IS NOT NULL", "(f.d < 6 OR f.v IS NULL)"],
}
_LINES = {"keys": ["l.k", "l.v % 2"], "numbers": ["l.v"], "ordered": ["l.id"], "filters": ["l.v <> 1"]}
_KINDS = {
    "keys": ["r.name"],
    "numbers": ["r.v"],
    "ordered": ["r.name"],
    "filters": ["r.name IS DISTINCT FROM 'b'"],
}
_SOURCES = (
    *[("facts f", [_FACTS])] * 3,
    ("(SELECT * REPLACE (v + 1 AS v) FROM facts WHERE id % 7 > 0) f", [_FACTS]),
    ("lines l", [_LINES]),
    ("kinds r", [_KINDS]),
    ("facts f JOIN kinds r ON r.k = f.k", [_FACTS, _KINDS]),
    ("facts f JOIN lines l USING (id)", [_FACTS, _LINES]),
    ("facts f JOIN lines l ON l.id = f.id JOIN kinds r ON r.k = l.k", [_FACTS, _LINES, _KINDS]),
    ("lines l JOIN lines m ON l.id = m.id AND l.v <= m.v", [_LINES]),
    ("facts f LEFT JOIN kinds r ON r.k = f.k", [_FACTS, _KINDS]),
    ("facts f LEFT JOIN lines l ON l.id = f.id AND l.v > 0", [_FACTS, _LINES]),
    ("lines l LEFT JOIN facts f USING (id) LEFT JOIN kinds r ON r.k = f.k", [_FACTS, _LINES, _KINDS]),
)
_AGGREGATES = (
    *("count(*){only}", "sum({number}){only}") * 2,
    *("count({any}){only}", "avg({number}){only}", "min({any}){only}", "max({any}){only}"),
    *("count(*) * 2 - count({number})", "count_if({test})", "bool_or({test}){only}", "bool_and({test})"),
    *(
        "approx_count_distinct({any}){only}",
        "round(stddev({number}){only} + 1e-8, 5)",
        "bit_xor(hash({any}))",
    ),
    *("arg_max({any}, hash({any})){only}", "count(DISTINCT {any}){only}", "sum(DISTINCT {number})"),
    *("median({number}){only}", "quantile_cont({number}, 0.95)", "quantile_disc({any}, 0.3){only}"),
    "list({any} ORDER BY {any}){only}",
    # An approximate quantile is compared by whether it is within its error.
    "approx_quantile({number}, 0.5) BETWEEN quantile({number}, 0.3) - 0.01 AND quantile({number}, 0.7) + 0.01",
)
OUTER_QUERIES = (
    "FROM ({}) ORDER BY ALL LIMIT 3",
    "WITH c AS ({}) SELECT *, rank() OVER (ORDER BY c0) AS place FROM c",
    "SELECT c0, count(*) AS c1 FROM ({}) GROUP BY ALL",
    "SELECT CAST(c0 AS VARCHAR) AS c0 FROM ({}) UNION ALL SELECT CAST(sum(v) AS VARCHAR) FROM facts",
)
"""These templates wrap a query, or a read of a view, in an outer query."""


@dataclass(frozen=True)
class Query:
    source: str
    filters: tuple[str, ...]
    columns: tuple[str, ...]
    keys: tuple[str, ...] | None = None
    """This is None if the query is not grouped."""
    is_distinct: bool = False
    grouping: str = "{}"
    tail: str = ""
    around: str = "{}"

    def __str__(self):
        columns = ", ".join(f"{one} AS c{at}" for at, one in enumerate((*(self.keys or ()), *self.columns)))
        where = f" WHERE {' AND '.join(self.filters)}" if self.filters else ""
        grouping = f" GROUP BY {self.grouping.format(', '.join(self.keys))}" if self.keys else ""
        return self.around.format(
            f"SELECT {'DISTINCT ' * self.is_distinct}{columns} FROM {self.source}{where}{grouping}{self.tail}"
        )


def view_query(random: Random) -> Query:
    """Return a random query that an incremental view can maintain."""
    source, tables = random.choice(_SOURCES)
    keys, numbers, ordered, filters = ([one for table in tables for one in table[name]] for name in _FACTS)
    where, around = (
        tuple(random.sample(filters, random.randrange(2))),
        random.choice(("{}",) * 10 + OUTER_QUERIES),
    )
    if random.random() < 0.2:
        columns = (
            *random.sample(keys + numbers + ordered, random.randint(1, 3)),
            *["l.i"] * (_LINES in tables),
        )
        return Query(
            source, where, columns, is_distinct=random.random() < 0.3 and _LINES not in tables, around=around
        )

    def aggregate():
        return random.choice(_AGGREGATES).format(
            number=random.choice(numbers),
            any=random.choice(numbers + ordered),
            test=random.choice(filters),
            only=f" FILTER ({random.choice(filters)})" * (random.random() < 0.3),
        )

    grouped = tuple(dict.fromkeys(random.choices(keys, k=random.randrange(3))))
    if _HOUR in grouped and random.random() < 0.5:
        where += (f"{_HOUR} < now()",)
    columns = [aggregate() for _ in range(random.randint(1, 3))] + ["sum(count(*)) OVER ()"] * (
        random.random() < 0.1
    )
    grouping = random.choice(("{}", "{}", "{}", "ROLLUP ({})"))
    tail = random.choice(("", "", "", " HAVING count(*) > 1"))
    return Query(source, where, tuple(columns), grouped, False, grouping, tail, around)


def rewritable_query(view: Query, random: Random) -> Query:
    """Return a query with some of a grouped view's aggregates, equal or coarser groups, and filters on its keys."""
    keys = [
        random.choice((one, one, "f.ts::DATE" if one == _HOUR else f"({one}) IS NULL")) for one in view.keys
    ]
    filters = ["f.ts >= '2026-01-01 01:00'" if one == _HOUR else f"hash({one}) % 3 > 0" for one in view.keys]
    return replace(
        view,
        keys=tuple(one for one in keys if random.random() < 0.6),
        filters=view.filters + tuple(one for one in filters if random.random() < 0.4),
        columns=tuple(random.sample(view.columns, random.randint(1, len(view.columns)))),
        around="{}",
    )
