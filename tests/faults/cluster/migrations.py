"""An application writes and migrates PostgreSQL tables, while a reader checks their mirrors.

Each transaction also stores, in the table `ledger`, a query of the table that it has changed and that query's result. A
reader that runs the query and reads the ledger in one statement must get that result, or a warning that the table is
stale.
"""

from __future__ import annotations

import random
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import psycopg

from . import mirror

_TABLES = 4
LIVE_TABLES = _TABLES + 1  # This includes the ledger.
_COLUMNS = (
    "SELECT attname FROM pg_attribute WHERE attrelid = %s::regclass AND attname LIKE 'v%%' ORDER BY attnum"
)
_FILL = "INSERT INTO {t} (id, {c}) SELECT g, g + {n} FROM generate_series(1, 300, 2) g"
_CREATE = f"CREATE TABLE {{t}} (id int PRIMARY KEY, {{c}} int); {_FILL}"
_WRITES = (
    "INSERT INTO {t} (id, {c}) VALUES ({k}, {n}) ON CONFLICT DO NOTHING",
    "UPDATE {t} SET {c} = {n} WHERE id BETWEEN {k} AND {k} + 5",
    "DELETE FROM {t} WHERE id = {k}",
)
_COLUMN_MIGRATIONS = (
    "ALTER TABLE {t} ADD v{n} int",
    "ALTER TABLE {t} ADD v{n} int DEFAULT 7",
    "ALTER TABLE {t} ADD v{n} int DEFAULT (random() * 9)::int",
    "ALTER TABLE {t} DROP {c}",
    "ALTER TABLE {t} DROP {c}, ADD {c} int",
    "ALTER TABLE {t} RENAME {c} TO v{n}",
    "ALTER TABLE {t} ALTER {c} TYPE bigint",
    "ALTER TABLE {t} ALTER {c} TYPE numeric(12, 2)",
    "ALTER TABLE {t} ALTER {c} TYPE int USING {c} + 1",
    f"TRUNCATE {{t}}; {_FILL}",
)
_TABLE_MIGRATIONS = (
    "ALTER TABLE {t} ALTER id TYPE bigint",
    "ALTER TABLE {t} RENAME TO t{n}",
    f"DROP TABLE {{t}}; {_CREATE}",
    f"DROP TABLE {{t}}; {_CREATE.replace('{t}', 't{n}')}",
    "CREATE TABLE new (LIKE {t} INCLUDING ALL); INSERT INTO new SELECT * FROM {t} WHERE id % 3 > 0;"
    " ALTER TABLE {t} RENAME TO old; ALTER TABLE new RENAME TO {t}; DROP TABLE old",
)
_PARTITION_MIGRATIONS = (
    "CREATE TABLE p{n} PARTITION OF {t} FOR VALUES IN (-{n}); INSERT INTO {t} (id, {c}) VALUES (-{n}, 1)",
    "CREATE TABLE p{n} (LIKE {t}); INSERT INTO p{n} (id, {c}) VALUES (-{n}, 1);"
    " ALTER TABLE {t} ATTACH PARTITION p{n} FOR VALUES IN (-{n})",
    f"DROP TABLE rest; CREATE TABLE rest PARTITION OF {{t}} DEFAULT; {_FILL}",
)


class Application:
    """The application stores its state in the publisher, so a transaction that is lost in a crash does no harm."""

    def __init__(self, address, seed):
        self._address, self._random, self._number = address, random.Random(seed), _TABLES
        self.migrations = self.writes = 0
        with psycopg.connect(address) as connection:
            connection.execute(
                "CREATE TABLE ledger (slot int PRIMARY KEY, name text, query text, result bigint)"
            )
            connection.execute("CREATE TABLE t0 (id int PRIMARY KEY, v0 int) PARTITION BY LIST (id)")
            connection.execute("CREATE TABLE rest PARTITION OF t0 DEFAULT")
            for slot in range(_TABLES):
                connection.execute((_CREATE if slot else _FILL).format(t=f"t{slot}", c="v0", n=0))
                connection.execute("INSERT INTO ledger VALUES (%s, %s, 'SELECT 0', 0)", [slot, f"t{slot}"])
            connection.execute("CREATE PUBLICATION p FOR ALL TABLES WITH (publish_via_partition_root)")

    def run(self, migrations, pause_s, is_over):
        """Run about 40 writes a second and one migration per `pause_s`, until `migrations` are done or it is
        stopped."""
        while self.migrations < migrations and not is_over.wait(0.1):
            with suppress(psycopg.OperationalError), psycopg.connect(self._address) as connection:
                while self.migrations < migrations and not is_over.wait(0.025):
                    self._transact(connection, migrates=self._random.random() < 0.025 / pause_s)

    def _transact(self, connection, *, migrates):
        pick, slot = self._random.choice, self._random.randrange(_TABLES)
        ((name,),) = connection.execute("SELECT name FROM ledger WHERE slot = %s", [slot])
        self._number += 1
        migration = [
            pick(_COLUMN_MIGRATIONS + (_TABLE_MIGRATIONS if slot else _PARTITION_MIGRATIONS)),
            pick(_WRITES),
        ][: pick([1, 2])]
        for template in [pick(_WRITES), *migration * migrates]:
            columns = [one for (one,) in connection.execute(_COLUMNS, [name])]
            sql = _COLUMN_MIGRATIONS[0] if template.endswith("DROP {c}") and len(columns) == 1 else template
            connection.execute(sql.format(t=name, c=pick(columns), n=self._number, k=pick(range(300))))
            name = f"t{self._number}" if "t{n}" in sql else name
        terms = " + ".join(f"coalesce({one}, -1)" for (one,) in connection.execute(_COLUMNS, [name]))
        query = f"SELECT coalesce(sum(CAST(id AS BIGINT) * ({terms} + 1000)), 0) FROM {name}"
        connection.execute(
            f"UPDATE ledger SET name = %s, query = %s, result = ({query}) WHERE slot = %s",
            [name, query, slot],
        )
        connection.commit()
        self.migrations, self.writes = self.migrations + migrates, self.writes + 1


def _read(node, is_over):
    """Check the mirrored tables against the ledger until stopped, and count the right, wrong and stale reads."""
    host, _, port = node.place.postgres.rpartition(":")
    readings, warnings = Counter(), []
    while not is_over.wait(0.1):
        with (
            suppress(psycopg.Error),
            psycopg.connect(
                host=host, port=port, user="test", dbname="duckraft", autocommit=True
            ) as connection,
        ):
            connection.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
            for slot, query in connection.execute("SELECT slot, query FROM ledger").fetchall():
                warnings.clear()
                sql = f"SELECT result = ({query}) FROM ledger WHERE slot = {slot} AND query = '{query}'"
                for (is_right,) in connection.execute(sql):
                    readings["stale" if "stale" in str(warnings) else "right" if is_right else "wrong"] += 1
    return readings


def trial(operator, server, migrations, *, pause_s, kill_every_s, seed=1):
    """Run migrations on a mirrored PostgreSQL while alternately killing a node and the publisher.

    Return the counts of events and reads, and the counts of tables by their result in VERIFY SUBSCRIPTION.
    """
    application, first, is_over = Application(server.address, seed), operator.cluster["n1"], threading.Event()
    mirror.subscribe(first, server.address)
    counts, pick = Counter(), random.Random(seed).choice
    with ThreadPoolExecutor(2) as pool:
        reader, writer = (
            pool.submit(_read, first, is_over),
            pool.submit(application.run, migrations, pause_s, is_over),
        )
        try:
            while not writer.done():
                time.sleep(kill_every_s)
                victim = server if counts["SIGKILLs"] % 2 else pick(list(operator.cluster.nodes.values()))
                victim.kill()
                victim.start()
                operator.wait_until_complete()
                counts["SIGKILLs"] += 1
            writer.result()
            mirror.wait(first, 120)
        finally:
            is_over.set()
    counts.update(reader.result(), migrations=application.migrations, transactions=application.writes)
    return counts, Counter(row[2] for row in first.ask("VERIFY SUBSCRIPTION s"))
