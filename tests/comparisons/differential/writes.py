"""This runs seeded DML on plain DuckDB, an embedded database and two groups, and compares results and tables.

python -m tests.comparisons.differential.writes --statements 20000
"""

from __future__ import annotations

import random
from collections import Counter
from contextlib import closing

import click
import duckdb

from duckraft.engine.errors import IntegrityError
from tests.support.configurations.deployment import Configuration, Deployment

_TABLES = {
    "keyed": ("k INT PRIMARY KEY, v INT CHECK (v <> 13), s VARCHAR", "SHARD BY HASH (k)"),
    "elsewhere": ("k INT PRIMARY KEY, v INT, s VARCHAR", "SHARD BY HASH (v)"),
    "copied": ("k INT PRIMARY KEY, v INT NOT NULL, s VARCHAR", "REFERENCE"),
    "collated": ("k INT, v INT, s VARCHAR COLLATE nocase", "SHARD BY HASH (k)"),
    "heap": ("k INT, v INT, s VARCHAR", "SHARD BY EVENLY"),
}


def statement(rng):
    """Generate DML whose outcome does not depend on row order, and return its table, SQL and parameters."""
    table, other = rng.choice(list(_TABLES)), rng.choice(list(_TABLES))
    parameters = {f"p{at}": rng.randrange(30) for at in range(3)}

    def number():
        return rng.choice([str(rng.randrange(30)), f"$p{rng.randrange(3)}"])

    def text():
        return rng.choice(["'a'", "'A'", "'b'", "'B'", "NULL"])

    condition = rng.choice(
        [
            f"t.k = {number()}",
            f"t.v > {number()} AND t.s = {text()}",
            f"t.k IN (SELECT v FROM {other} WHERE k < {number()})",
            f"NOT EXISTS (FROM {other} x WHERE x.k = t.v)",
            f"t.s IN (SELECT s FROM {other} WHERE k = {number()})",
        ]
    )
    value = rng.choice([number(), "(t.v + t.k) % 30", f"(SELECT max(x.v) FROM {other} x WHERE x.k < t.k)"])
    source = (
        f"(SELECT (k + {number()}) % 30 AS k, max(v) AS v, {text()}::VARCHAR AS s FROM {other} GROUP BY 1)"
    )
    rows = ", ".join(f"({key}, {number()}, {text()})" for key in rng.sample(range(30), rng.randint(1, 6)))
    conflict = rng.choice(["", "ON CONFLICT DO NOTHING", "ON CONFLICT (k) DO UPDATE SET v = excluded.v"])
    conflict *= "PRIMARY" in _TABLES[table][0]
    join = rng.choice(["t.k = o.k", "t.v = o.k"])
    sql = rng.choice(
        [
            *[f"INSERT INTO {table} VALUES {rows} {conflict}"] * 2,
            f"INSERT INTO {table} FROM {source} WHERE v < {number()} {conflict}",
            f"INSERT INTO {table} VALUES ({number()}, (SELECT count(*) % 30 FROM {other}), {text()}) {conflict}",
            f"UPDATE {table} t SET v = {value} WHERE {condition}",
            f"UPDATE {table} t SET k = {number()} WHERE k = {number()}",
            f"UPDATE {table} t SET v = o.v, s = o.s FROM {source} o WHERE {join}",
            f"DELETE FROM {table} t WHERE {condition}",
            f"DELETE FROM {table} t USING {source} o WHERE {join} AND o.v > {number()}",
            f"MERGE INTO {table} t USING {source} o ON t.k = o.k WHEN MATCHED AND o.v > {number()} THEN DELETE"
            " WHEN MATCHED THEN UPDATE SET v = o.v WHEN NOT MATCHED THEN INSERT VALUES (o.k, o.v, o.s)",
        ]
    )
    sql += rng.choice(["", " RETURNING k, v + 1, s"])
    return table, sql, {name: one for name, one in parameters.items() if f"${name}" in sql} or None


def _outcome(session, sql, parameters=None):
    try:
        result = session.execute(sql, parameters)
        has_rows = isinstance(session, duckdb.DuckDBPyConnection) or result.columns
        return Counter(result.fetchall() if has_rows else [(result.rowcount,)])
    except IntegrityError, duckdb.ConstraintException:
        return "violation"


def compare(seed, count):
    """Compare `count` random writes with plain DuckDB, and return how many violated a constraint.

    Raises AssertionError if the outcomes differ.
    """
    rng, violations = random.Random(seed), 0
    with (
        duckdb.connect() as plain,
        closing(Deployment(Configuration.EMBEDDED)) as embedded,
        closing(Deployment(Configuration.DISTRIBUTED)) as distributed,
    ):
        sessions = {"": embedded.database.session(), "ON GROUPS (g1, g2)": distributed.database.session()}
        for name, (columns, clause) in _TABLES.items():
            plain.execute(f"CREATE TABLE {name} ({columns})")
            for place, session in sessions.items():
                session.execute(f"CREATE TABLE {name} ({columns}) {clause} {place}")
        for number in range(count):
            table, sql, parameters = statement(rng)
            expected = _outcome(plain, sql, parameters), _outcome(plain, f"FROM {table}")
            violations += expected[0] == "violation"
            for place, session in sessions.items():
                try:
                    found = _outcome(session, sql, parameters), _outcome(session, f"FROM {table}")
                    assert found == expected, f"{found} instead of {expected}"
                except Exception as error:
                    error.add_note(f"seed {seed}, statement {number} {place}: {sql} {parameters}")
                    raise
    return violations


@click.command(help=__doc__)
@click.option("--seed", default=0, show_default=True)
@click.option("--statements", default=1000, show_default=True)
def main(seed, statements):
    violations = compare(seed, statements)
    click.echo(f"{statements} statements, {violations} of them refused by a constraint: no difference")


if __name__ == "__main__":
    main()
