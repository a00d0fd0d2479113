"""Sessions scan the catalog during a workload, and a subscriber, the replicas and a restore must agree with its result.

All work on an embedded or a remote database. A check needs the writers to pause, and raises AssertionError.
"""

from __future__ import annotations

import itertools
import re
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

from duckraft.engine.adapter.returning import texts
from duckraft.engine.errors import Error

_SCANS = (
    "SELECT count(*) FROM duckdb_tables(), range(100000) r(i) WHERE hash(i, table_name) = 0",
    "SELECT count(*) FROM information_schema.columns",
    "SELECT count(*) FROM duckdb_schemas(), range(100000) r(i) WHERE hash(i, schema_name) = 0",
    "SHOW ALL TABLES",
)
_DATABASES = "SELECT database_name FROM duckdb_databases() WHERE NOT internal"
_NEGATIVE_ZERO = re.compile(r"-0\.0\b")
"""DuckDB's UPDATE may leave 0.0 in place of -0.0, and may behave differently on a copy."""


def _rows(session, sql):
    return session.execute(sql).fetchall()


@contextmanager
def catalog_scans(databases, count):
    """Scan the catalog in a session of each database during the block, and afterwards raise what a scan has raised."""
    is_over = threading.Event()

    def scan(database):
        with database.session() as session:
            for sql in itertools.cycle(_SCANS):
                began_s = time.monotonic()
                _rows(session, sql)
                assert (found := _rows(session, _DATABASES)) == [("memory",)], f"a session sees {found}"
                count({"catalog scans": 1})
                # Without rests, the scans would leave the writers little CPU time.
                if is_over.wait((time.monotonic() - began_s) * len(databases)):
                    return

    with ThreadPoolExecutor(len(databases)) as pool:
        scans = [pool.submit(scan, database) for database in databases]
        try:
            yield
        finally:
            is_over.set()
    for each in scans:
        each.result()


def image(values):
    """Return a row of texts as one comparable string."""
    return _NEGATIVE_ZERO.sub("0.0", repr(tuple(values)))


def contents(database, names):
    """Return the images of the rows of each named table."""
    with database.session() as session:
        session.execute("SET TimeZone = 'UTC'")
        return {name: Counter(map(image, session.execute(f"FROM {name}", arrow=texts))) for name in names}


def check_same(expected, found, where):
    """Compare two results of `contents`."""
    for name, rows in expected.items():
        missing, extra = list(rows - found[name]), list(found[name] - rows)
        assert missing == extra == [], f"{name} has {extra[:2]} in place of {missing[:2]} {where}"


class Subscriber:
    """This maintains a copy of a table from its change stream. It can be pickled, to outlast its process."""

    def __init__(self, name):
        self._name, self._rows = name, None
        self._position = ""

    def check(self, database, counts):
        """Apply the changes so far, and compare the copy with the table."""
        with database.session() as session:
            try:
                self._catch_up(session, counts)
            except Error as error:
                if error.sqlstate != "42P16":  # DDL has changed the columns.
                    raise
                self._rows = None
                self._catch_up(session, counts)
        check_same(contents(database, [self._name]), {self._name: self._rows}, "at the subscriber")

    def _catch_up(self, session, counts):
        start = f"FROM '{self._position}'"
        if self._rows is None:
            self._rows, start = Counter(), "WITH SNAPSHOT"
        with closing(session.execute(f"SUBSCRIBE TO {self._name} {start} UNTIL NOW", arrow=texts)) as result:
            for position, _, _, table, kind, *values in result:
                if table is None:
                    self._position = position
                else:
                    self._rows[image(values)] += -1 if kind in ("delete", "update_old") else 1
                    counts["streamed changes"] += kind != "snapshot"


def check_replicas(database, counts):
    """Compare the checksums of a cluster's replicas."""
    with database.session() as session:
        found = _rows(session, "CHECK REPLICAS")
    assert {row[1] for row in found} == {"same"}, f"CHECK REPLICAS gave {found}"
    counts["replica checks"] += 1


def check_restore(database, name, counts):
    """Restore the archive, and compare the checksums of all local tables and the rows of the named one."""
    with database.session() as session:
        _rows(session, "VERIFY BACKUP")
        _rows(session, "DROP TABLE IF EXISTS restored")
        _rows(session, f"RESTORE TABLE {name} AS OF 'now' AS restored")
        found = contents(database, [name, "restored"])
        _rows(session, "DROP TABLE restored")
    check_same({name: found[name]}, {name: found["restored"]}, "after a restore")
    counts["restores"] += 1
