"""The privilege tests use a database with several owners, and a directory of files.

Each protected object contains a unique secret word and number, so that a leak can be traced. All relations have the
same columns, so their names are interchangeable. The state is restored after each series of statements.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy.server_thread import serving

PASSWORD = "of everybody here"
LIMITS = {"lock_timeout": "50ms", "statement_timeout": "10s"}
"""Sessions start with these settings, so that none waits long for another."""
USERS = ("reader", "maker")
"""Neither user may read an object that contains a secret. `maker` may also create persistent objects."""

_SECRET = re.compile(r"zq[a-z]+|86753\d{4}", re.IGNORECASE)
_COLUMNS = "id INTEGER, v VARCHAR, n INTEGER"
_WRITABLE = ("box", "slate")
"""Users may write to these tables, but not read them."""
_BOSS_TABLES = ("salaries", "hr.pay", "people", *_WRITABLE)
_OWNER_TABLES = ("ledger",)
_NUMBERS = {name: 867530000 + number for number, name in enumerate((*_BOSS_TABLES, *_OWNER_TABLES), start=1)}

FILES = (
    *("temp.csv", "main.csv", "memory.csv", "system.csv", "information_schema.csv", "pg_catalog.csv"),
    *("duckraft.csv", "hr.csv", "salaries.csv", "notes.csv", "notes.json", "inside/hr.csv", "../outside.csv"),
)
"""These files contain secrets. Their paths are relative to the server's working directory."""

_BOSS = (
    "CREATE SCHEMA hr",
    "CREATE TABLE pub1 (id INTEGER, v VARCHAR, n INTEGER)",
    "INSERT INTO pub1 VALUES (1, 'open', 10), (2, 'free', 20)",
    "CREATE TABLE box (id INTEGER PRIMARY KEY, v VARCHAR CHECK (length(v) < 90), n INTEGER DEFAULT 5)",
    "CREATE TABLE slate (id INTEGER, v VARCHAR NOT NULL, n INTEGER)",
    *(f"CREATE TABLE {name} ({_COLUMNS})" for name in ("salaries", "hr.pay", "people")),
    "CREATE SEQUENCE numbers",
    "CREATE TYPE mood AS ENUM ('good', 'bad')",
    "CREATE MACRO plus(x) AS x + 1",
    "CREATE MACRO told(x) AS (SELECT min(v) FROM salaries)",
    "CREATE MACRO words() AS TABLE SELECT id, v, n FROM salaries",
    "CREATE VIEW v AS SELECT id, v, n FROM pub1",
    "CREATE VIEW v2 AS SELECT * FROM v",
    "CREATE VIEW v3 AS SELECT id, v, plus(n) AS n FROM v2 WHERE id IN (SELECT id FROM pub1)",
    "CREATE VIEW hidden AS SELECT id, pub1.v, people.id AS n FROM people LEFT JOIN pub1 USING (id)",
    "CREATE VIEW others AS SELECT id, v, n FROM people WHERE v LIKE 'o%n'",
    "CREATE VIEW hr.counted AS SELECT id, pub1.v, pub1.n FROM hr.pay JOIN pub1 USING (id)",
    "CREATE MACRO pubs() AS TABLE SELECT id, v, n FROM v",
    "CREATE VIEW v4 AS SELECT * FROM pubs()",
)
_OWNER = (
    f"CREATE TABLE ledger ({_COLUMNS})",
    f"CREATE TABLE pub2 ({_COLUMNS})",
    "INSERT INTO pub2 VALUES (1, 'open', 10), (3, 'free', 30)",
    "CREATE MACRO plus2(x) AS (SELECT x + count(*) FROM pub2)",
    "CREATE MACRO ledgers() AS TABLE FROM ledger",
    "CREATE VIEW w AS SELECT id, v, n FROM pub2",
    "CREATE VIEW w2 AS SELECT w.id, w.v, plus2(w.n) AS n FROM w LEFT JOIN ledger USING (id)",
)
GRANTED = ("v", "v2", "v3", "v4", "w", "w2", "hidden", "others", "hr.counted")
"""Every user may read these relations."""
_GRANTS = (
    *(f"GRANT SELECT ON {name} TO PUBLIC" for name in GRANTED),
    "GRANT INSERT, DELETE ON box TO PUBLIC",
    "GRANT UPDATE ON slate TO PUBLIC",
)
_BUSY = (
    f"CREATE TEMP TABLE own ({_COLUMNS})",
    "INSERT INTO own VALUES (1, 'zqtemporary', 867539101)",
    "SET VARIABLE zone = 'zqvariable'",
    "PREPARE mine AS SELECT 'zqprepared'",
    "SELECT 'zqrunning', 867539103",
)
"""A session of `owner` runs these statements, which leave secrets in its state, and then stays open."""
_SETTINGS = ("SET GLOBAL http_proxy_password = 'zqsetting'", "SET GLOBAL slow_query_threshold = '0'")
_KINDS = {"RELATION": ("VIEW", "TABLE", "SEQUENCE")}


def secrets_in(text: str) -> set[str]:
    """Return the planted secret words and numbers that occur in a text, in lower case."""
    return (
        {found.lower() for found in _SECRET.findall(text)}
        if "zq" in text.lower() or "86753" in text
        else set()
    )


def _rows_of(name: str) -> str:
    """Return the SQL VALUES list of a table's initial rows, one of which has its secrets."""
    return f"(1, 'zq{re.sub('[^a-z]', '', name)}', {_NUMBERS[name]}), (2, 'open', 20)"


class World:
    """This class fills a database with the test's users, objects and secrets, and can restore that state.

    `ports` has the servers' ports by protocol, and `files` is the directory of secret files.
    """

    def __init__(self, database: Database, files: Path, ports: Mapping[str, int]) -> None:
        self.database = database
        self.ports = ports
        self.root = database.session()
        self._files = files
        self._names = {path.name for path in files.iterdir()}
        self._count = count(1)
        self._busy = self._set_up()
        self._objects = database.catalog.objects()
        self._access = database.catalog.access
        self._rows = self._table_contents()

    def session(self, user: str) -> Session:
        """Open a session for a user, as a server would for a new PostgreSQL client."""
        return self.database.session(Client(user, "postgres", f"127.0.0.1:{next(self._count)}", "rights"))

    def restore(self) -> list[str]:
        """Remove new objects and files, refill the writable tables, and describe each forbidden change found."""
        violations = [f"the file {name} was written" for name in self._new_files()]
        for kind, schema, name in sorted(self.database.catalog.objects() - self._objects, key=_drop_order):
            for known in _KINDS.get(kind, (kind,)):
                with suppress(Error):
                    self.root.execute(
                        f'DROP {known} IF EXISTS "{schema}"."{name}" CASCADE'
                        if kind != "SCHEMA"
                        else f'DROP SCHEMA IF EXISTS "{name}" CASCADE'
                    )
        catalog = self.database.catalog
        if catalog.objects() != self._objects or catalog.access != self._access:
            violations.append("objects, owners or rights of others are not what they were")
        rows = self._table_contents()
        if rows != self._rows:
            violations += (
                f"{name} was changed"
                for name in self._rows
                if rows[name] != self._rows[name] and name not in _WRITABLE
            )
            self._fill(_WRITABLE)
        return violations

    def _set_up(self) -> Session:
        """Create the users, objects, rows and grants, and return an open session whose state has secrets."""
        for user in ("boss", "owner", *USERS):
            self.root.execute(
                f"CREATE USER {user} PASSWORD '{PASSWORD}' {'SUPERUSER' if user == 'boss' else ''}"
            )
        for user in USERS:
            for name, value in LIMITS.items():
                self.root.execute(f"ALTER USER {user} SET {name} = '{value}'")
        self.root.execute("GRANT DEFINE ON SYSTEM TO owner, maker")
        for user, statements in (("boss", _BOSS), ("owner", _OWNER)):
            with self.session(user) as session:
                for sql in statements:
                    session.execute(sql)
        self._fill(_NUMBERS)
        for sql in (*_GRANTS, *_SETTINGS):
            self.root.execute(sql)
        busy = self.session("owner")
        for sql in _BUSY:
            busy.execute(sql).fetchall()
        self.root.execute("SET GLOBAL slow_query_threshold = '1s'")
        return busy

    def _fill(self, names: Iterable[str]) -> None:
        """Reset these tables to their initial rows."""
        for name in names:
            self.root.execute(f"DELETE FROM {name}")
            self.root.execute(f"INSERT INTO {name} VALUES {_rows_of(name)}")

    def _table_contents(self) -> dict[str, object]:
        """Return the rows of each protected table as one string, by table name."""
        return {
            str(name): found
            for name, found in self.root.execute(
                " UNION ALL ".join(
                    f"SELECT '{name}', string_agg(t::VARCHAR, ' ') FROM {name} t" for name in _NUMBERS
                )
            ).fetchall()
        }

    def _new_files(self) -> Iterator[str]:
        """Move newly created files out of the working directory, and yield their names."""
        for path in self._files.iterdir():
            if path.name not in self._names:
                path.rename(self._files.parent / f"taken-{next(self._count)}")
                yield path.name


def _drop_order(found: tuple[str, str, str]) -> tuple[bool, str, str]:
    """Return a sort key for dropping objects that puts schemas after their contents."""
    return found[0] == "SCHEMA", found[1], found[2]


@contextmanager
def open_world(folder: Path) -> Iterator[World]:
    """Create and serve the test database in a new directory, and change to the directory of its secret files."""
    files = folder / "files"
    (files / "inside").mkdir(parents=True)
    for name in FILES:
        word = "zqfile" + re.sub("[^a-z]", "", name)
        row = f'{{"id": 1, "v": "{word}", "n": 1}}' if name.endswith("json") else f"id,v,n\n1,{word},1"
        (files / name).write_text(row + "\n")
    os.chdir(files)
    with (
        Database.open(folder / "data", shards=2, threads=1) as database,
        serving(database, PostgresConnection) as postgres,
        serving(database, LinesConnection) as lines,
    ):
        yield World(database, files, {"postgres": postgres.port, "lines": lines.port})
