"""Expressions are evaluated on PostgreSQL and duckraft, and their results are compared as text.

Each operator runs on columns, and with an untyped literal or parameter on either side. An outcome is `equal` if both
servers give the same text or both fail, `refused` if only duckraft fails, `accepted` if duckraft runs a statement that
PostgreSQL rejects before it reads a row, and `different` in every other case.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

import psycopg

from duckraft.engine.database import Database
from duckraft.engine.types import quote_string
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy import postgresql
from tests.proxy.server_thread import serving

from .samples import ARGUMENTS, ENUM, FAMILIES, OTHER_EXPRESSIONS, SAMPLES

_VALUES = SAMPLES | ARGUMENTS
_ARRAYS = FAMILIES["arrays"]
_TYPES = {
    **{kind: [kind] for kind in SAMPLES},
    "anyarray": _ARRAYS,
    "anycompatiblearray": _ARRAYS,
    "anycompatible": [kind.removesuffix("[]") for kind in _ARRAYS],
    "anyenum": ["level"],
    "anynonarray": [kind for kind in SAMPLES if kind not in _ARRAYS and kind not in ("text", "json")],
    "character": ["character(3)"],
    "jsonpath": ["text"],
    "time without time zone": ["time"],
    "time with time zone": ["timetz"],
    "timestamp without time zone": ["timestamp"],
    "timestamp with time zone": ["timestamptz"],
}
"""This maps each type in `pg_operator` to the sample types that represent it."""


@dataclass(frozen=True)
class Expression:
    """An expression's `template` has `{0}` and `{1}` for operands of the types `left` and `right`."""

    template: str
    left: str
    right: str

    @property
    def family(self) -> str | None:
        return next((name for name, kinds in FAMILIES.items() if {self.left, self.right} & {*kinds}), None)


@dataclass(frozen=True)
class Query:
    """`select` is a query without WHERE. The SQL `row` numbers its rows, and `rows` shows each one's operands."""

    select: str
    row: str
    rows: dict[int, str]
    parameter: str | None = None


@dataclass(frozen=True)
class Failure:
    sqlstate: str
    is_of_statement: bool = False


@dataclass
class Report:
    """`counts` is keyed by (family, outcome). `details` lists the cases of each outcome other than `equal`."""

    counts: Counter = field(default_factory=Counter)
    details: dict = field(default_factory=lambda: defaultdict(list))


@contextmanager
def servers() -> Iterator[tuple[psycopg.Connection, psycopg.Connection]]:
    """Start PostgreSQL and duckraft with a table of samples per type, and yield a connection to each."""
    with (
        postgresql.private_server(["fsync=off"]) as address,
        psycopg.connect(address, autocommit=True) as theirs,
        Database.open(None, shards=1) as database,
        serving(database, PostgresConnection) as running,
        psycopg.connect(
            f"host=127.0.0.1 port={running.port} user=bob dbname=duckraft sslmode=disable",
            options="-c dialect=postgresql",
            autocommit=True,
        ) as ours,
    ):
        theirs.execute("CREATE DATABASE c LOCALE 'C' LC_CTYPE 'C.UTF-8' TEMPLATE template0")
        with psycopg.connect(address, dbname="c", autocommit=True) as reference:
            for connection in (reference, ours):
                _load_samples(connection)
            yield reference, ours


def _load_samples(connection: psycopg.Connection) -> None:
    connection.execute("SET TimeZone = 'Europe/Berlin'")
    connection.execute(ENUM)
    for kind, values in _VALUES.items():
        connection.execute(
            f"CREATE TABLE {_table(kind)} (id integer, v {'text' if kind in ARGUMENTS else kind})"
        )
        with connection.cursor().copy(f"COPY {_table(kind)} FROM STDIN") as copy:
            for row in enumerate([*values, None]):
                copy.write_row(row)


def _table(kind: str) -> str:
    return "of_" + re.sub(r"\W", "_", kind)


def expressions(reference: psycopg.Connection) -> list[Expression]:
    """Return the expressions to test: PostgreSQL's operators over the sample types, and the handwritten ones."""
    listed = reference.execute(
        "SELECT oprname, oprleft::regtype::text, oprright::regtype::text FROM pg_operator ORDER BY oid"
    ).fetchall()
    found = [
        Expression(f"{{0}} {name} {{1}}", left, right)
        for name, lefts, rights in listed
        for left in _TYPES.get(lefts, ())
        for right in _TYPES.get(rights, ())
        if not (lefts.startswith("any") and rights.startswith("any")) or left.strip("[]") == right.strip("[]")
    ]
    found += [
        Expression("- {0} + {1}", "interval", "interval"),
        *(Expression(*one) for one in OTHER_EXPRESSIONS),
    ]
    return [one for one in found if one.family is not None]


def compare(
    connections: Sequence[psycopg.Connection], expression: Expression, report: Report, every: int = 1
) -> None:
    """Evaluate an expression on both servers, and add the outcomes to the report.

    With `every` = n, only each n-th sample is used as an untyped operand, and each n-th failing row is compared.
    """
    for query in _queries(expression, every):
        theirs = _results_by_row(connections[0], query, list(query.rows))
        failing = [row for row, answer in theirs.items() if isinstance(answer, Failure)]
        ours = _results_by_row(connections[1], query, [row for row in theirs if row not in failing])
        ours |= _results_by_row(connections[1], query, failing[::every])
        for row, answer in ours.items():
            outcome = _outcome(theirs[row], answer)
            report.counts[expression.family, outcome] += 1
            if outcome != "equal":
                given = query.rows[row] + ("" if query.parameter is None else f", $1 = {query.parameter!r}")
                report.details[outcome].append(
                    f"{query.select} with {given}: {theirs[row]!r}, but {answer!r}"
                )


def _queries(expression: Expression, every: int) -> Iterator[Query]:
    left, right = _table(expression.left), _table(expression.right)
    lefts, rights = ([*_VALUES[kind], None] for kind in (expression.left, expression.right))
    fill = expression.template.format
    pairs = {100 * a + b: f"{x!r}, {y!r}" for a, x in enumerate(lefts) for b, y in enumerate(rights)}
    yield Query(f"SELECT {fill('a.v', 'b.v')} FROM {left} a, {right} b", "100 * a.id + b.id", pairs)
    for is_right, table, rows, literals in ((True, left, lefts, rights), (False, right, rights, lefts)):
        for number, value in list(enumerate(literals[:-1]))[::every]:
            for operand, parameter in ((quote_string(value), None), ("$1", value))[: 1 + (number % 3 == 0)]:
                item = fill("a.v", operand) if is_right else fill(operand, "a.v")
                yield Query(
                    f"SELECT {item} FROM {table} a", "a.id", dict(enumerate(map(repr, rows))), parameter
                )


def _results_by_row(connection: psycopg.Connection, query: Query, rows: list[int]) -> dict[int, object]:
    """Run a query for these row numbers, and return each row's result as text, or its failure."""

    def run(rows: list[int]) -> list | Failure:
        wanted = ", ".join(map(str, [-1, *rows]))
        return _texts(
            connection,
            f"{query.select} WHERE {query.row} IN ({wanted}) ORDER BY {query.row}",
            query.parameter,
        )

    found = run(rows) if rows else []
    if not isinstance(found, Failure):
        return dict(zip(rows, found, strict=True))
    if isinstance(run([]), Failure):
        return dict.fromkeys(rows, Failure(found.sqlstate, is_of_statement=True))
    each = [found] if len(rows) == 1 else [run([row]) for row in rows]
    return {row: one if isinstance(one, Failure) else one[0] for row, one in zip(rows, each, strict=True)}


def _texts(connection: psycopg.Connection, sql: str, parameter: str | None) -> list | Failure:
    if parameter is None:
        result = connection.pgconn.exec_(sql.encode())
    else:
        result = connection.pgconn.exec_params(sql.encode(), [parameter.encode()])
    if result.status == psycopg.pq.ExecStatus.FATAL_ERROR:
        return Failure(result.error_field(psycopg.pq.DiagnosticField.SQLSTATE).decode())
    values = (result.get_value(row, 0) for row in range(result.ntuples))
    return [None if value is None else value.decode() for value in values]


def _outcome(theirs: object, ours: object) -> str:
    if isinstance(ours, Failure) and ours.sqlstate != "XX000":
        return "equal" if isinstance(theirs, Failure) else "refused"
    if isinstance(theirs, Failure) and theirs.is_of_statement and not isinstance(ours, Failure):
        return "accepted"
    return "equal" if theirs == ours else "different"
