"""Generated statements run under generated policies on duckraft and on a real PostgreSQL."""

from __future__ import annotations

import re
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass, field

import psycopg

from tests.faults.privileges.world import PASSWORD
from tests.proxy.postgresql import private_server

from .generator import SETUP, SHARD_KEYS, TABLES, Generator

_PER_SCENARIO, _PER_SESSION = 50, 5
_CONTENTS = "SELECT 'doc', * FROM doc UNION ALL SELECT 'item', * FROM item"


@dataclass
class Report:
    """This class collects a run's findings. `outcomes` counts the statements by kind of outcome."""

    outcomes: Counter = field(default_factory=Counter)
    findings: list[str] = field(default_factory=list)

    def __str__(self):
        counts = (f"{count:6} {outcome}" for outcome, count in self.outcomes.most_common())
        total = f"{self.outcomes.total()} statements, {len(self.findings)} findings"
        return "\n".join([*self.findings, *counts, total])


def compare(layout, seed, statements):
    """Run random statements on duckraft and PostgreSQL, and report differing rows, SQLSTATEs or table contents."""
    report, generator = Report(), Generator(seed)
    with private_server(["fsync=off"]) as address, ExitStack() as stack:
        admins = [
            stack.enter_context(one)
            for one in (layout.connect("boss"), psycopg.connect(address, autocommit=True))
        ]
        admins[0].execute("SET dialect = 'postgresql'")
        for name, columns in TABLES.items():
            admins[0].execute(f"CREATE TABLE {name} {columns} SHARD BY HASH ({SHARD_KEYS[name]}){layout.on}")
            admins[1].execute(f"CREATE TABLE {name} {columns}")
        _run(admins, [f"CREATE USER pool PASSWORD '{PASSWORD}' NOINHERIT", *SETUP])
        pools = [layout.connect("pool"), psycopg.connect(address, user="pool", autocommit=True)]
        pools = [stack.enter_context(one) for one in pools]
        pools[0].execute("SET dialect = 'postgresql'")
        while (left := statements - report.outcomes.total()) > 0:
            _scenario(generator, admins, pools, report, min(left, _PER_SCENARIO))
    return report


def _scenario(generator, admins, pools, report, count):
    scenario = _run(admins, list(generator.scenario()))
    for number in range(count):
        if number % _PER_SESSION == 0:
            session = _run(pools, generator.session())
        ours, message = _outcome(pools[0], sql := generator.statement())
        is_refused = ours == "0A000"
        theirs = ours if is_refused else _outcome(pools[1], sql)[0]
        refusal = "refused: " + re.sub('"[^"]*"', "…", message)
        report.outcomes[refusal if is_refused else f"error {ours}" if message else sql.split()[0]] += 1
        if ours == theirs and not sql.startswith(("SELECT", "TABLE")):
            ours, theirs = (_outcome(one, _CONTENTS)[0] for one in admins)
        if ours != theirs:
            setup = [one for one in scenario if one.startswith(("CREATE", "ALTER", "GRANT S"))]
            lines = [f"DIFFERENT {sql}", f"ours {ours} {message}", f"theirs {theirs}", *session, *setup]
            report.findings.append("\n    ".join(lines))
            return


def _run(connections, statements):
    for connection in connections:
        for sql in statements:
            connection.execute(sql)
    return statements


def _outcome(connection, sql):
    try:
        cursor = connection.execute(sql)
    except psycopg.Error as error:
        return error.sqlstate, error.diag.message_primary
    return (cursor.rowcount, sorted(cursor.fetchall() if cursor.description else [], key=repr)), ""
