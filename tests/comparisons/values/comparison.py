"""Each spelling is sent to PostgreSQL and duckraft through every input path, and the values are compared as text.

An outcome is `equal` if both servers give the same value, `invalid` if both fail, `refused` if only duckraft fails, and
`different` in every other case, which includes a value from duckraft for text that PostgreSQL rejects.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial
from itertools import count

import psycopg

from duckraft.engine.database import Database
from duckraft.engine.types import quote_string
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy import postgresql
from tests.proxy.server_thread import serving

from .spellings import Spelling

SESSIONS = (("UTC", "MDY"), ("America/New_York", "DMY"), ("Asia/Kolkata", "YMD"))
"""These are the time zones and date orders of the sessions."""
_ids = count(step=1000)


@dataclass
class Report:
    """`counts` is keyed by (type or way, outcome). `details` maps refused and different spellings to their ways."""

    counts: Counter = field(default_factory=Counter)
    details: dict = field(default_factory=lambda: defaultdict(lambda: defaultdict(list)))


@contextmanager
def servers(dsn: str = "") -> Iterator[tuple[psycopg.Connection, psycopg.Connection]]:
    """Yield connections to a new PostgreSQL, and to the duckraft at `dsn` or else a new one."""
    with postgresql.private_server(["fsync=off"]) as address, ExitStack() as stack:
        if not dsn:
            database = stack.enter_context(Database.open(None, shards=2))
            running = stack.enter_context(serving(database, PostgresConnection))
            dsn = f"host=127.0.0.1 port={running.port} user=bob dbname=duckraft sslmode=disable"
        with (
            psycopg.connect(address, autocommit=True) as theirs,
            psycopg.connect(dsn, options="-c dialect=postgresql", autocommit=True) as ours,
        ):
            yield theirs, ours


def compare(
    connections: Sequence[psycopg.Connection],
    spellings: Sequence[Spelling],
    session: tuple[str, str],
    report: Report,
) -> None:
    """Try the spellings through every input path, and add the outcomes to the report."""
    for kind in dict.fromkeys(spelling.kind for spelling in spellings):
        for connection, placement in zip(connections, ("", "SHARD BY HASH (id)"), strict=True):
            connection.execute("SET TimeZone = '{}'; SET DateStyle = 'ISO, {}'".format(*session))
            connection.execute(f"CREATE TABLE spelled (id bigint PRIMARY KEY, v {kind}) {placement}")
        for spelling in (spelling for spelling in spellings if spelling.kind == kind):
            for name, way in WAYS.items():
                theirs, ours = (_attempt(way, connection, spelling) for connection in connections)
                outcome = (
                    ("invalid", "equal")[bool(ours)] if ours == theirs else "different" if ours else "refused"
                )
                report.counts.update([(kind, outcome), (name, outcome)])
                if ours != theirs:
                    report.details[outcome][
                        f"{kind} {spelling.text!r} in {session}: {theirs}, not {ours}"
                    ].append(name)
        for connection in connections:
            connection.execute("DROP TABLE spelled")


def _attempt(way: Callable, connection: psycopg.Connection, spelling: Spelling) -> set[bytes | None] | None:
    """Return the distinct values that a server has read, or None if it has rejected the text."""
    try:
        result = way(connection, spelling).pgresult
    except psycopg.DataError, psycopg.NotSupportedError:
        return None
    return {result.get_value(row, 0) for row in range(result.ntuples)}


def _stored(connection: psycopg.Connection, first: int) -> psycopg.Cursor:
    return connection.execute(f"SELECT v FROM spelled WHERE id >= {first}")


def _write(template: str, connection: psycopg.Connection, spelling: Spelling) -> psycopg.Cursor:
    sql = template.format(id=(first := next(_ids)), text=quote_string(spelling.text))
    connection.execute(sql, [spelling.text] if "%s" in template else None, prepare=False)
    return _stored(connection, first)


def _select(template: str, connection: psycopg.Connection, spelling: Spelling) -> psycopg.Cursor:
    return connection.execute(
        template.format(kind=spelling.kind, text=quote_string(spelling.text)), prepare=False
    )


def _element(connection: psycopg.Connection, spelling: Spelling) -> psycopg.Cursor:
    if not spelling.kind.endswith("]"):
        spelling = Spelling(f"{spelling.kind}[]", '{"' + re.sub(r'["\\]', r"\\\g<0>", spelling.text) + '"}')
    return _select("SELECT ({text}::{kind})[1]", connection, spelling)


def _copy(form: str, rows: int, connection: psycopg.Connection, spelling: Spelling) -> psycopg.Cursor:
    text, first = spelling.text, next(_ids)
    rest = ',"' + text.replace('"', '""') + '"' if form == "csv" else "\t" + text.replace("\\", "\\\\")
    with connection.cursor().copy(f"COPY spelled FROM STDIN (FORMAT {form})") as copy:
        copy.write("".join(f"{first + row}{rest}\n" for row in range(rows)))
    return _stored(connection, first)


WAYS = {
    "literal": partial(_write, "INSERT INTO spelled VALUES ({id}, {text})"),
    "writing CTE": partial(
        _write, "WITH w AS (INSERT INTO spelled SELECT {id}, {text} RETURNING id) SELECT * FROM w"
    ),
    "parameter": partial(_write, "INSERT INTO spelled VALUES ({id}, %s)"),
    "cast": partial(_select, "SELECT CAST({text} AS {kind})"),
    "cast of a column": partial(_select, "SELECT t::{kind} FROM (VALUES (concat({text}))) AS texts (t)"),
    "array element": _element,
    **{f"COPY {form}, {rows}": partial(_copy, form, rows) for form in ("text", "csv") for rows in (1, 1000)},
}
