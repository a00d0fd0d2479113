"""Queries run on PostgreSQL and duckraft, and the result of each case is compared.

An outcome is `equal` if both servers give the same value or both fail, `refused` if only duckraft fails, `accepted` if
duckraft runs a statement that PostgreSQL rejects before it reads a row, `listed` if the manual explains the
difference, and `different` in every other case.
"""

from __future__ import annotations

import math
import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from decimal import Decimal

import psycopg

from duckraft.engine.database import Database
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy import postgresql
from tests.proxy.server_thread import serving

from .differences import Case, listed_as
from .queries import Failure, Query, Rows, queries, table_of
from .samples import ENUM, type_of
from .signatures import Signature

_NUMERIC, _REAL, _DOUBLE = 1700, 700, 701
_NO_SUCH_FUNCTION = re.compile(r"function \w+ does not exist")
_NO_OVERLOAD = "No function matches"
_FAILURES_PER_KIND = 3
"""Of a query's cases that PostgreSQL rejects with one SQLSTATE, only so many are tried, since each takes a query."""


@dataclass
class Report:
    """A report counts the cases of one signature by outcome, and describes those that are not equal."""

    counts: Counter = field(default_factory=Counter)
    details: dict = field(default_factory=lambda: defaultdict(list))
    listed: set = field(default_factory=set)

    @property
    def outcome(self) -> str:
        """Return the worst outcome, or `missing` if duckraft has refused whatever PostgreSQL answered."""
        if self.counts["refused"] and not any(
            self.counts[name] for name in ("answered", "listed", "different")
        ):
            return "missing"
        return next((name for name in ("different", "listed", "refused") if self.counts[name]), "equal")


@contextmanager
def reference_server() -> Iterator[str]:
    """Run PostgreSQL with a database that sorts bytewise, and yield its connection string."""
    with postgresql.private_server(["fsync=off", "jit=off"]) as address:
        with psycopg.connect(address, autocommit=True) as connection:
            connection.execute("CREATE DATABASE c LOCALE 'C' LC_CTYPE 'C.UTF-8' TEMPLATE template0")
        with psycopg.connect(address, dbname="c", autocommit=True) as connection:
            connection.execute(ENUM)
        yield f"{address} dbname=c"


class Servers:
    """This is a connection to each server. Tables of arguments are created when they are first needed."""

    def __init__(self, theirs: psycopg.Connection, ours: psycopg.Connection) -> None:
        self.theirs, self.ours = theirs, ours
        self._tables: set[str] = set()

    def compare(self, signature: Signature, every: int = 1) -> Report:
        """Run each n-th query of a signature, and its first two, on both servers."""
        report = Report()
        nulls = signature.template.format(*(f"NULL::{type_of(kind)}" for kind in signature.types))
        found = (
            _run(self.ours, Query(f"SELECT 0, {nulls} WHERE 0 IN ({{}})", {}), [0])
            if "{{" not in signature.template
            else {}
        )
        if isinstance(found, Failure) and _NO_SUCH_FUNCTION.match(found.message) and "_each" not in nulls:
            report.counts["refused"] += 1
            return report
        self._load(signature)
        for number, query in enumerate(queries(signature)):
            if number < 2 or number % every == 0:
                self._compare(signature, query, report)
            if (
                number == 0
                and report.outcome == "missing"
                and all(_NO_OVERLOAD in line for line in report.details["refused"])
            ):
                break
        return report

    def _compare(self, signature: Signature, query: Query, report: Report) -> None:
        theirs = _results(self.theirs, query, list(query.cases))
        failing = defaultdict(list)
        for case, answer in theirs.items():
            if isinstance(answer, Failure):
                failing[answer.sqlstate].append(case)
        ours = _results(self.ours, query, [case for case in theirs if isinstance(theirs[case], Rows)])
        for cases in failing.values():
            for case in cases[:: math.ceil(len(cases) / _FAILURES_PER_KIND)]:
                ours |= _results(self.ours, query, [case])
        for case, answer in ours.items():
            outcome = _outcome(theirs[case], answer)
            if outcome == "different" and (
                example := listed_as(Case(str(signature), query.sql, query.cases[case], theirs[case], answer))
            ):
                outcome = "listed"
                report.listed.add(example)
            report.counts[outcome] += 1
            report.counts["answered"] += outcome == "equal" and isinstance(answer, Rows)
            if outcome != "equal":
                call = query.sql.format("").removeprefix("SELECT id, ").partition(" WHERE id IN")[0]
                report.details[outcome].append(
                    f"{call} with {query.cases[case]}: {theirs[case]}, but {answer}"
                )

    def _load(self, signature: Signature) -> None:
        table, rows = table_of(signature)
        if table in self._tables:
            return
        self._tables.add(table)
        columns = ", ".join(f"a{at} {type_of(kind)}" for at, kind in enumerate(signature.types))
        for connection, prefix in ((self.theirs, "TEMP"), (self.ours, "")):
            connection.execute(f"CREATE {prefix} TABLE {table} (id integer, n integer, {columns})")
            with connection.cursor().copy(f"COPY {table} FROM STDIN") as copy:
                for number, (case, values) in enumerate(rows):
                    copy.write_row((case, number, *values))


@contextmanager
def servers(address: str) -> Iterator[Servers]:
    """Start duckraft, and connect to it and to the PostgreSQL at `address`."""
    with (
        psycopg.connect(address, autocommit=True) as theirs,
        Database.open(None, shards=1, threads=1) as database,
        serving(database, PostgresConnection) as running,
        psycopg.connect(
            f"host=127.0.0.1 port={running.port} user=bob dbname=duckraft sslmode=disable",
            options="-c dialect=postgresql",
            autocommit=True,
        ) as ours,
    ):
        ours.execute(ENUM)
        for connection in (theirs, ours):
            connection.execute("SET TimeZone = 'Europe/Berlin'")
            connection.execute("SET statement_timeout = '5s'")
        yield Servers(theirs, ours)


def _results(connection: psycopg.Connection, query: Query, cases: list[int]) -> dict[int, Rows | Failure]:
    """Run a query for these cases. If it fails, find those that fail by bisection."""

    def bisected(cases: list[int], found: dict[int, Rows] | Failure) -> dict[int, Rows | Failure]:
        if not isinstance(found, Failure):
            return found
        if len(cases) == 1:
            return {cases[0]: found}
        first, second = cases[: len(cases) // 2], cases[len(cases) // 2 :]
        return bisected(first, _run(connection, query, first)) | bisected(
            second, _run(connection, query, second)
        )

    found = _run(connection, query, cases) if cases else {}
    may_be_of_statement = isinstance(found, Failure) and (len(cases) > 1 or found.sqlstate.startswith("42"))
    if may_be_of_statement and isinstance(_run(connection, query, []), Failure):
        return dict.fromkeys(cases, Failure(found.sqlstate, found.message, is_of_statement=True))
    return bisected(cases, found)


def _run(connection: psycopg.Connection, query: Query, cases: list[int]) -> dict[int, Rows] | Failure:
    sql = query.sql.format(", ".join(map(str, [-1, *cases]))).encode()
    if query.parameters:
        values = [None if value is None else value.encode() for value in query.parameters]
        result = connection.pgconn.exec_params(sql, values)
    else:
        result = connection.pgconn.exec_(sql)
    if result.status == psycopg.pq.ExecStatus.FATAL_ERROR:
        fields = psycopg.pq.DiagnosticField
        return Failure(
            *(result.error_field(name).decode()[:100] for name in (fields.SQLSTATE, fields.MESSAGE_PRIMARY))
        )
    found = {case: Rows([], result.ftype(result.nfields - 1)) for case in cases}
    for row in range(result.ntuples):
        case, *values = (result.get_value(row, column) for column in range(result.nfields))
        found[int(case)].texts.append(tuple(None if value is None else value.decode() for value in values))
    for rows in found.values() if " AS r " in query.sql else ():
        rows.texts.sort(key=repr)  # A join has no order.
    return found


def _outcome(theirs: Rows | Failure, ours: Rows | Failure) -> str:
    if isinstance(ours, Failure):
        return (
            "different" if ours.sqlstate == "XX000" else "equal" if isinstance(theirs, Failure) else "refused"
        )
    if isinstance(theirs, Failure):
        return "accepted" if theirs.is_of_statement and theirs.sqlstate.startswith("42") else "different"
    if [len(row) for row in theirs.texts] != [len(row) for row in ours.texts]:
        return "different"
    pairs = (pair for rows in zip(theirs.texts, ours.texts, strict=True) for pair in zip(*rows, strict=True))
    return "equal" if all(_is_same(*pair, theirs.oid, ours.oid) for pair in pairs) else "different"


def _is_same(theirs: str | None, ours: str | None, their_oid: int, our_oid: int) -> bool:
    """Compare two values. Numbers may differ in trailing zeros, and floats in their last digit."""
    if theirs is None or ours is None or theirs == ours:
        return theirs == ours
    try:
        if {their_oid, our_oid} & {_REAL, _DOUBLE}:
            return math.isclose(float(theirs), float(ours), rel_tol=2e-7 if their_oid == _REAL else 1e-14)
        return their_oid == _NUMERIC and Decimal(theirs) == Decimal(ours)
    except ValueError, ArithmeticError:
        return False
