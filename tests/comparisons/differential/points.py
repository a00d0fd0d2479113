"""This runs seeded point statements with the fast path on and off, and compares results, errors and tables.

They are interleaved with scans, bulk writes, DDL, savepoints, rollbacks, evictions and crashes. In every other round,
each cache hit is compared with DuckDB; the remaining rounds also use the session's cached plans.

python -m tests.comparisons.differential.points --statements 100000
"""

from __future__ import annotations

import random
import shutil
import tempfile
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from functools import partial
from pathlib import Path
from unittest.mock import patch
from uuid import UUID

import click

from duckraft.engine.database import Database
from duckraft.engine.dml.point import execution
from duckraft.engine.errors import Error

_INTEGERS = (
    [0, 1, 7, -3, 100, "12"],
    [2**31 - 1, -(2**31), 2**31, 2**63, 1.5, Decimal("2.5"), " 1", "x", True],
)
_TEXTS = ["", "a", "B", "it's", "né", "🦆"], ["longer than eight", "\0", "x" * 5000, 5, 1.0]
_VALUES = {
    "v": _INTEGERS,
    "s": _TEXTS,
    "d": (
        [Decimal("1.50"), Decimal("-0.0"), 3, "2.25"],
        [Decimal("1.005"), Decimal("9999.99"), 10**4, 0.1, "1e2"],
    ),
    "f": (
        [0.1, 3, Decimal("0.3"), "2.5", 0.0],
        [float("inf"), 1e308, 2**60 + 1, "nan", Decimal("0.1234567890123456789")],
    ),
    "b": ([True, False, "t"], [1, "yes"]),
    "day": ([date(2026, 1, 31), "1500-03-01"], ["infinity", "2026-02-30", date.max, datetime(2026, 1, 1, 5)]),
    "ts": ([datetime(2026, 1, 2, 3, 4, 5, 6), "2026-01-02 03:04:05.5"], ["-infinity", "2026-01-01 24:00:00"]),
    "tz": (
        [datetime(2026, 1, 2, tzinfo=timezone(timedelta(hours=2))), "2026-01-02 03:04:05-08:30"],
        ["2026-01-02 03:04:05", datetime(1000, 1, 1, tzinfo=UTC), "0100-01-01 00:00:00+00"],
    ),
    "u": ([UUID(int=1), str(UUID(int=2**127))], ["no uuid"]),
    "j": (['{"a": [1, 2.5]}', "null"], ["{", "NaN", '"\\ud800"', "1e999"]),
    "bin": ([b"", b"\0\xff"], ["abc"]),
}
"""This maps each column to its typical values, and to values at or beyond its type's limits."""
_KEYS = {"k": [*range(8), -1, 1023, 1024, 5000], "name": ["a", "A", "né"]}
_TABLES = {
    "plain": (
        "k INT PRIMARY KEY, v INT NOT NULL DEFAULT 5 CHECK (v <> 13), s VARCHAR(8), l INT[]",
        "k",
        "v s",
    ),
    "pair": (
        "v SMALLINT, name VARCHAR, k BIGINT, d DECIMAL(6, 2) DEFAULT 1, PRIMARY KEY (name, k)",
        "name k",
        "v d",
    ),
    "typed": (
        "name VARCHAR PRIMARY KEY, f DOUBLE, b BOOLEAN DEFAULT true, day DATE, ts TIMESTAMP, tz TIMESTAMPTZ, u UUID,"
        " j JSON, bin BLOB",
        "name",
        "f b day ts tz u j bin",
    ),
    "child": ("k INT PRIMARY KEY, v INT REFERENCES parent, s VARCHAR UNIQUE", "k", "v s"),
    "keyless": ("k INT, s VARCHAR CHECK (s IS NULL OR s NOT IN ('B', 'C'))", "k", "s"),
}
"""This maps each table to its column definitions, its key, and the other columns that statements use."""
_SETUP = (
    "CREATE TABLE parent (k INT PRIMARY KEY)",
    "INSERT INTO parent VALUES (0), (1), (7), (100)",
    *(f"CREATE TABLE {name} ({columns})" for name, (columns, _, _) in _TABLES.items()),
    "CREATE INDEX by_v ON plain (v)",
)
_DDL = (
    "ALTER TABLE plain ADD COLUMN more INT DEFAULT 2",
    "ALTER TABLE pair ALTER v TYPE INT",
    "ALTER TABLE pair ALTER v TYPE SMALLINT USING 1",
    "ALTER TABLE typed ADD COLUMN more VARCHAR DEFAULT 'm'",
    "ALTER TABLE typed DROP COLUMN more",
)
_ROUND = 1000
"""Each round has this many statements, with new templates, one DDL statement and a final crash."""


def _template(rng):
    """Generate a point statement with `{column}` for each value, and return it with whether to bind parameters."""
    table = rng.choice(list(_TABLES))
    key, others = (names.split() for names in _TABLES[table][1:])
    some, one = rng.sample(others, rng.randint(1, min(3, len(others)))), rng.choice(others)
    where = " AND ".join(f"{name} = {{{name}}}" for name in key)
    where += rng.choice(
        ["", "", "", f" AND {one} >= {{{one}}}", f" AND ({one} IS NULL OR NOT {one} = {{{one}}})"]
    )
    forms = ["{0} + {{{0}}}", "{0} * {{{0}}}", "{{{0}}} - {0}"] * (one in "vdf")
    value = rng.choice([*forms, "{{{0}}}", "{{{0}}}", "DEFAULT", "coalesce({0}, {{{0}}})"]).format(one)
    row = f"({', '.join(f'{{{name}}}' for name in key + some)})"
    insert = f"INSERT INTO {table} ({', '.join(key + some)}) VALUES {row}"
    output = rng.choice(["*", ", ".join(some), f"{one.upper()} AS x, {key[0].upper()}"])
    last = key[-1]
    several = [f"{last} IN ({{{last}}}, {{{last}}}, {{{last}}})", f"{last} BETWEEN {{{last}}} AND {{{last}}}"]
    several = where.replace(f"{last} = {{{last}}}", rng.choice(several))
    whole_key = ", ".join(f"{name}{rng.choice(['', ' DESC'])}" for name in key)
    of_several = [
        f"SELECT {output} FROM {table} WHERE {several}",
        f"SELECT {', '.join(key + some)} FROM {table} WHERE {several} ORDER BY {one} DESC, {whole_key} LIMIT 2",
        f"SELECT DISTINCT {one} FROM {table} WHERE {several} ORDER BY {one}",
        f"SELECT count(*), COUNT({one.upper()}), min({one}) AS least, max({one}) FROM {table} WHERE {several}",
        f"SELECT sum({one}), CAST(sum({last}) AS SMALLINT) FROM {table} WHERE {several}",
    ]
    returning = rng.choice(["", "", f" RETURNING {output}"])
    sql = rng.choice(
        [
            *[f"SELECT {output} FROM {table} WHERE {where}"] * 2,
            *rng.sample(of_several, 3),
            *[f"UPDATE {table} SET {one} = {value} WHERE {where}{returning}"] * 2,
            *[f"DELETE FROM {table} WHERE {where}{returning}"] * 2,
            insert + returning,
            f"{insert}, {row}",
            f"{insert} ON CONFLICT DO NOTHING{returning}",
            f"{insert} ON CONFLICT ({', '.join(key)}) DO UPDATE SET {one} = excluded.{one}{returning}",
        ]
    )
    return sql, rng.random() < 0.7 or table == "typed"


def _fill_template(rng, template, has_parameters):
    """Fill a template with random values, and return its SQL and parameters."""
    parameters = []

    class Values:
        def __getitem__(self, column):
            usual, odd = (_KEYS[column], ["3"]) if column in _KEYS else _VALUES[column]
            value = rng.choice(usual if rng.random() < 0.93 else [None, *odd])
            if has_parameters or value == "\0":
                parameters.append(value)
                return "?"
            return (
                "'" + value.replace("'", "''") + "'"
                if isinstance(value, str)
                else "NULL"
                if value is None
                else value
            )

    return template.format_map(Values()), parameters or None


def _other_statement(rng, state):
    """Generate a transaction command, scan or bulk write that suits the session's transaction state."""
    if state == "failed":
        return rng.choice(["ROLLBACK", "ROLLBACK TO s"])
    table = rng.choice(list(_TABLES))
    ends = ["BEGIN", "BEGIN", "BEGIN ISOLATION LEVEL SERIALIZABLE"]
    if state != "idle":
        ends = ["COMMIT"] * 6 + ["ROLLBACK", "SAVEPOINT s", "ROLLBACK TO s"]
    bulk = [
        "UPDATE plain SET v = v % 9, l = [k]",
        f"DELETE FROM {table} WHERE hash({_TABLES[table][1].split()[-1]}) % 3 > 0",
    ]
    return rng.choice([*ends, f"FROM {table}", rng.choice(bulk)])


def _outcome(session, sql, parameters=None):
    try:
        result = session.execute(sql, parameters)
        rows = list(map(repr, result.fetchall()))
        return result.tag, result.columns, rows if "ORDER BY" in sql else sorted(rows)
    except Error as error:
        # Two rows may fail on two shards, and either is reported.
        return error.sqlstate[:2] if "), (" in sql else error.sqlstate


def _session(database, mode):
    session = database.session()
    session.execute(f"SET fast_path = '{mode}'")
    session.execute("SET TimeZone = 'UTC'")
    return session


def _round(rng, fast, slow, first, count):
    def check(sql, parameters=None):
        found, expected = _outcome(fast, sql, parameters), _outcome(slow, sql, parameters)
        assert found == expected, f"{sql} {parameters}: {found} instead of {expected}"

    templates = [_template(rng) for _ in range(40)]
    for sql in (*first, *(f"FROM {table}" for table in _TABLES)):
        check(sql)
    for number in range(count):
        while slow.transaction_state == "failed" or rng.random() < 0.08:
            check(_other_statement(rng, slow.transaction_state))
        if number == count // 2:
            check(rng.choice(_DDL))
        check(*_fill_template(rng, *rng.choice(templates)))
    for sql in ("COMMIT", *(f"FROM {table}" for table in _TABLES)):
        check(sql)


def compare(seed, count):
    """Compare `count` point statements with the fast path on and off, and return how many took it.

    Raises AssertionError if the outcomes differ.
    """
    rng, taken = random.Random(seed), []

    def counted(run, *arguments):
        result = run(*arguments)
        taken.append(result is not None)
        return result

    def counted_task(task, *arguments):
        result = yield from task(*arguments)
        taken.append(result is not None)
        return result

    with (
        tempfile.TemporaryDirectory() as folder,
        Database.open(shards=2, threads=1) as reference,
        patch.object(execution, "run_point", partial(counted, execution.run_point)),
        patch.object(execution, "try_point", partial(counted, execution.try_point)),
        patch.object(execution, "write_task", partial(counted_task, execution.write_task)),
    ):
        slow, path = _session(reference, "off"), Path(folder, "0")
        for start in (*range(0, count, _ROUND), count):  # The last round only checks the recovery.
            with (
                patch.object(execution, "_CACHE_BYTES_MAX", rng.choice([8000, 1 << 20])),
                Database.open(path, shards=2, threads=1) as database,
            ):
                _round(
                    rng,
                    _session(database, "on" if start // _ROUND % 2 else "verify"),
                    slow,
                    () if start else _SETUP,
                    min(_ROUND, count - start),
                )
                crashed = shutil.copytree(path, Path(folder, f"after {start}"))
            shutil.rmtree(path)
            path = crashed
    return sum(taken)


@click.command(help=__doc__)
@click.option("--seed", default=0, show_default=True)
@click.option("--statements", default=5000, show_default=True)
def main(seed, statements):
    click.echo(f"{statements} point statements, {compare(seed, statements)} on the fast path: no difference")


if __name__ == "__main__":
    main()
