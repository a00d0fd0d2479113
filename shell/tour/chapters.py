"""The tour consists of chapters of statements and commands with their explanations."""

from __future__ import annotations

from duckraft.engine.lazy import dataclass
from duckraft.engine.types import quote_string

from .flights import FlightFiles


@dataclass(frozen=True, slots=True)
class TourStep:
    """A `TourStep` is one statement of the tour.

    - `why` explains it, and is empty if the previous explanation covers it.
    - `plan` shows its EXPLAIN before its rows.
    - `who` names the user whose session runs it, and is empty for the tour's own session.
    - `waits` leaves it blocked on a lock. Its result is shown before that session's next statement.
    - `fails` is the SQLSTATE with which it is expected to fail.
    - `until` repeats it until this text appears in its rows.
    """

    why: str
    sql: str
    plan: bool = False
    who: str = ""
    waits: bool = False
    fails: str = ""
    until: str = ""


@dataclass(frozen=True, slots=True)
class ClusterCommand:
    """A `ClusterCommand` runs `duckraft cluster` with the arguments `words`, as a user could in a terminal."""

    why: str
    words: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Chapter:
    """A `Chapter` is a series of steps with a title and an introduction."""

    title: str
    intro: str
    stops: tuple[TourStep | ClusterCommand, ...]


STARTING, LOADING = 1, 2
"""These chapters start the nodes and load the tables. If they are skipped, `START` and `preparation` do that."""

START = ClusterCommand(
    "Start three nodes on this machine, each with its own process and data directory. --allow-files lets "
    "them read the flight data files.",
    ("up", "--allow-files"),
)

_FLIGHT_COLUMNS = """\
    year INTEGER, month INTEGER, day INTEGER, dep_time INTEGER, sched_dep_time INTEGER,
    dep_delay INTEGER, arr_time INTEGER, sched_arr_time INTEGER, arr_delay INTEGER,
    carrier VARCHAR, flight INTEGER, tailnum VARCHAR, origin VARCHAR, dest VARCHAR,
    air_time INTEGER, distance INTEGER, hour INTEGER, minute INTEGER, time_hour TIMESTAMP"""

_PLANE_COLUMNS = """\
    tailnum VARCHAR PRIMARY KEY, year INTEGER, type VARCHAR, manufacturer VARCHAR,
    model VARCHAR, engines INTEGER, seats INTEGER, speed INTEGER, engine VARCHAR"""

_WEATHER_COLUMNS = """\
    origin VARCHAR, year INTEGER, month INTEGER, day INTEGER, hour INTEGER, temp DOUBLE,
    dewp DOUBLE, humid DOUBLE, wind_dir DOUBLE, wind_speed DOUBLE, wind_gust DOUBLE,
    precip DOUBLE, pressure DOUBLE, visib DOUBLE, time_hour TIMESTAMP"""

_AIRPORT_COLUMNS = """\
    faa VARCHAR, name VARCHAR, lat DOUBLE, lon DOUBLE, alt INTEGER, tz INTEGER,
    dst VARCHAR, tzone VARCHAR"""


def chapters(files: FlightFiles, shards: int) -> tuple[Chapter, ...]:
    """Return all chapters, using the data in `files` and `shards` shards for the hash-sharded tables."""
    return (
        _nodes(),
        _sharding(files, shards),
        _replication(),
        _transactions(),
        _queries(),
        _failure(),
        _monitoring(),
        _configuration(),
        _groups(),
    )


def preparation(files: FlightFiles, shards: int) -> tuple[str, ...]:
    """Return the statements that create and load the tables that most chapters need."""
    return (*(stop.sql for stop in _tables(shards)), *(stop.sql for stop in _loading(files)))


def _nodes() -> Chapter:
    """Return the tour chapter that starts three nodes and shows their roles."""
    return Chapter(
        "Three nodes",
        "A cluster consists of several nodes, each with a full copy of the database. Clients can connect to "
        "any node. One node is the primary and executes all writes.",
        (
            START,
            TourStep(
                "The nodes have formed a cluster and elected a primary. Each node also reports a health "
                "score from 0 to 100.",
                "SELECT node, role, status, address, health FROM duckraft.nodes ORDER BY node",
            ),
        ),
    )


def _sharding(files: FlightFiles, shards: int) -> Chapter:
    """Return the tour chapter that creates and loads the sharded tables, and shows where their rows are."""
    return Chapter(
        "Sharded tables",
        "CREATE TABLE specifies how a table's rows are distributed across shards. Each shard is a separate "
        "DuckDB file.",
        (
            *_tables(shards),
            *_loading(files),
            TourStep(
                "The system tables show where the data is stored. Hash sharding distributes rows evenly; "
                "range and directory sharding follow any skew in the data.",
                "SELECT table_name, strategy, shard_key, list(s.rows ORDER BY shard) AS rows_by_shard\n"
                "FROM duckraft.tables JOIN duckraft.shards AS s USING (table_name) GROUP BY ALL ORDER BY table_name",
            ),
            TourStep(
                "Find the shard that stores one plane and all of its flights.",
                "SHOW SHARD OF planes FOR VALUES ('N14228')",
            ),
        ),
    )


def _tables(shards: int) -> tuple[TourStep, ...]:
    """Return the tour's steps that create its hash, co-located, range, directory and reference tables."""
    return (
        TourStep(
            f"HASH: the hash of the plane's tail number assigns each flight to one of {shards} shards.",
            f"CREATE TABLE flights (\n{_FLIGHT_COLUMNS}\n) SHARD BY HASH (tailnum) SHARDS {shards}",
        ),
        TourStep(
            "COLOCATE WITH: planes uses the same shard key and placement as flights, so each plane is stored "
            "on the same shard as its flights.",
            f"CREATE TABLE planes (\n{_PLANE_COLUMNS}\n) SHARD BY HASH (tailnum) COLOCATE WITH flights",
        ),
        TourStep(
            "RANGE: each shard stores one quarter of the year, so a query that filters by date reads only "
            "the matching shards.",
            f"CREATE TABLE weather (\n{_WEATHER_COLUMNS}\n) SHARD BY RANGE (time_hour) (\n"
            "    VALUES LESS THAN ('2013-04-01'), VALUES LESS THAN ('2013-07-01'),\n"
            "    VALUES LESS THAN ('2013-10-01'), MAXVALUE)",
        ),
        TourStep(
            "DIRECTORY: an explicit list maps time zones to shards. All other time zones go to the default "
            "shard.",
            f"CREATE TABLE airports (\n{_AIRPORT_COLUMNS}\n) SHARD BY DIRECTORY (tzone) (\n"
            "    SHARD 0 VALUES ('America/New_York'),\n"
            "    SHARD 1 VALUES ('America/Chicago', 'America/Denver'),\n"
            "    DEFAULT SHARD 2)",
        ),
        TourStep(
            "REFERENCE: a small table is available in full to every shard, so joins with it need no data "
            "movement.",
            "CREATE TABLE airlines (carrier VARCHAR PRIMARY KEY, name VARCHAR) REFERENCE",
        ),
    )


def _loading(files: FlightFiles) -> tuple[TourStep, ...]:
    """Return the tour's steps that COPY each of the five CSV files into its table."""
    return tuple(
        TourStep(
            why,
            f"COPY {table} FROM {quote_string(str(files.paths[table]))}\n(FORMAT csv, HEADER, NULLSTR 'NA')",
        )
        for table, why in (
            ("airlines", "16 airlines."),
            ("airports", "1,458 airports, sharded by time zone."),
            ("planes", "3,322 planes."),
            ("weather", "26,115 hourly weather observations from New York's three airports."),
            (
                "flights",
                "336,776 flights. The file is read once, and each row is routed to its shard and replicated to "
                "all nodes.",
            ),
        )
    )


def _replication() -> Chapter:
    """Return the tour chapter on replication lag and modes, read consistency and checking replicas."""
    return Chapter(
        "Replication",
        "Every node holds a replica. A commit is acknowledged once a majority of the nodes have written it "
        "to disk; the other nodes catch up afterwards.",
        (
            TourStep(
                "Show the replication lag of each node, in log entries and in seconds.",
                "SELECT node, role, position, lag_entries, round(lag_s, 3) AS lag_s\n"
                "FROM duckraft.replicas ORDER BY node",
            ),
            TourStep(
                "The replication mode can be set per table. With SYNC, a write is acknowledged only after "
                "every replica has it.",
                "ALTER TABLE planes SET REPLICATION SYNC",
            ),
            TourStep(
                "Reads run on the node you are connected to. By default they see every acknowledged commit, "
                "whichever node it came through. With eventual consistency, a read never waits for another "
                "node but may return stale data.",
                "SET consistency = 'eventual'",
            ),
            TourStep("", "SELECT count(*) AS flights FROM flights"),
            TourStep("", "RESET consistency"),
            TourStep(
                "Verify that the replicas are identical. This compares checksums of every row of every table "
                "in a consistent snapshot.",
                "CHECK REPLICAS",
            ),
        ),
    )


def _transactions() -> Chapter:
    """Return the tour chapter in which two users' transactions deadlock and one is aborted."""
    return Chapter(
        "Transactions and a deadlock",
        "A transaction can write to any number of shards and commits atomically. In this chapter two users, "
        "Ada and Alan, are connected to different nodes.",
        (
            TourStep("Ada starts a transaction and updates one plane.", "BEGIN", who="Ada"),
            TourStep("", "UPDATE planes SET seats = seats + 2 WHERE tailnum = 'N14228'", who="Ada"),
            TourStep("Alan starts a transaction and updates a different plane.", "BEGIN", who="Alan"),
            TourStep("", "UPDATE planes SET seats = seats - 2 WHERE tailnum = 'N24211'", who="Alan"),
            TourStep(
                "Ada now updates Alan's plane, which is on another shard. She has to wait for his row lock.",
                "UPDATE planes SET seats = seats + 1 WHERE tailnum = 'N24211'",
                who="Ada",
                waits=True,
            ),
            TourStep(
                "The lock table shows which transaction is blocked, and by whom.",
                "SELECT node, owner, key, granted, blocked_by FROM duckraft.all_locks\n"
                "WHERE table_name = 'planes' AND key <> '' ORDER BY since",
            ),
            TourStep(
                "Alan now updates Ada's plane, which creates a deadlock. It is detected immediately, and the "
                "younger transaction is aborted.",
                "UPDATE planes SET seats = seats - 1 WHERE tailnum = 'N14228'",
                who="Alan",
                fails="40P01",
            ),
            TourStep("", "ROLLBACK", who="Alan"),
            TourStep("Ada's update can now finish, and she commits.", "COMMIT", who="Ada"),
            TourStep(
                "Ada's updates are visible on both shards. Alan's were rolled back.",
                "SELECT tailnum, seats FROM planes WHERE tailnum IN ('N14228', 'N24211') ORDER BY tailnum",
            ),
        ),
    )


def _queries() -> Chapter:
    """Return the tour chapter on query plans: routing, pruning, partial aggregates and joins."""
    return Chapter(
        "Queries and their plans",
        "Queries are ordinary DuckDB SQL. EXPLAIN shows which shards are read, what runs on each, and why.",
        (
            TourStep(
                "A filter on the shard key routes the query, unchanged, to a single shard.",
                "SELECT month, day, origin, dest, arr_delay FROM flights\n"
                "WHERE tailnum = 'N14228' ORDER BY month, day",
                plan=True,
            ),
            TourStep(
                "July falls in the third range, so the other three shards are pruned.",
                "SELECT origin, round(avg(temp), 1) AS mean_fahrenheit, max(round(wind_gust, 1)) AS gust FROM weather\n"
                "WHERE time_hour >= TIMESTAMP '2013-07-01' AND time_hour < TIMESTAMP '2013-08-01'\n"
                "GROUP BY origin ORDER BY origin",
                plan=True,
            ),
            TourStep(
                "Each shard computes small partial aggregates, and the gateway merges them. This gives the "
                "exact average, which an average of per-shard averages would not.",
                "SELECT carrier, count(*) AS flights, round(avg(arr_delay), 2) AS mean_delay FROM flights\n"
                "GROUP BY carrier ORDER BY flights DESC",
                plan=True,
            ),
            TourStep(
                "A median can also be computed from partial aggregates.",
                "SELECT origin, median(dep_delay) AS median, round(stddev(dep_delay), 2) AS deviation FROM flights\n"
                "GROUP BY origin ORDER BY origin",
            ),
            TourStep(
                "The flights and planes tables are co-located, so each shard joins its own rows without any "
                "data movement.",
                "SELECT p.manufacturer, count(*) AS flights, round(avg(p.seats)) AS seats\n"
                "FROM flights f JOIN planes p ON f.tailnum = p.tailnum\n"
                "GROUP BY p.manufacturer ORDER BY flights DESC LIMIT 5",
                plan=True,
            ),
            TourStep(
                "The flights table is sharded by plane and the weather table by date. They are not "
                "co-located, so the required rows of both are brought together for the join.",
                "SELECT w.visib < 1 AS fog, count(*) AS flights, round(avg(f.dep_delay), 1) AS mean_delay\n"
                "FROM flights f JOIN weather w ON f.origin = w.origin AND f.time_hour = w.time_hour\n"
                "GROUP BY fog ORDER BY fog",
            ),
            TourStep(
                "A query that cannot be pushed down still runs across all shards: sharding never causes a "
                "query to be rejected. This one uses a window function to find the worst day of each month.",
                "SELECT month, day, round(avg(dep_delay), 1) AS mean_delay FROM flights GROUP BY month, day\n"
                "QUALIFY row_number() OVER (PARTITION BY month ORDER BY avg(dep_delay) DESC) = 1 ORDER BY month",
            ),
        ),
    )


def _failure() -> Chapter:
    """Return the tour chapter that kills the primary, shows the failover and restarts the node."""
    return Chapter(
        "Node failure",
        "Any node can fail at any time. Acknowledged commits are preserved, and the remaining nodes fail "
        "over automatically.",
        (
            TourStep(
                "First, a planned switchover: n2 becomes the primary, and no statement fails.",
                "FAILOVER TO n2",
            ),
            ClusterCommand("Now kill the primary to simulate a crash.", ("kill", "n2")),
            TourStep(
                "The next write completes as soon as a new primary is elected. Its latency shows how long "
                "the failover takes.",
                "INSERT INTO airlines VALUES ('DU', 'Duck Air')",
            ),
            TourStep(
                "The remaining nodes report n2 as down.",
                "SELECT node, role, status FROM duckraft.nodes ORDER BY node",
                until="down",
            ),
            ClusterCommand("Restart the node.", ("start", "n2")),
            TourStep(
                "It catches up on the commits that it missed.",
                "SELECT node, role, is_present, lag_entries FROM duckraft.replicas ORDER BY node",
            ),
            TourStep(
                "The event log records what happened.",
                "SELECT strftime(happened_at, '%H:%M:%S') AS at, node, event, message FROM duckraft.events\n"
                "ORDER BY happened_at DESC LIMIT 5",
            ),
        ),
    )


def _monitoring() -> Chapter:
    """Return the tour chapter on statement statistics and alerts."""
    return Chapter(
        "Monitoring",
        "Each node reports its activity in system tables, on a web dashboard, and at /metrics for "
        "Prometheus. `duckraft cluster up` prints the dashboard address.",
        (
            TourStep(
                "Show the statements with the highest total time on this node. Statements that differ only "
                "in their constants are counted together.",
                "SELECT left(statement, 50) AS statement, calls, round(mean_ms, 1) AS mean_ms, rows\n"
                "FROM duckraft.statements ORDER BY total_ms DESC LIMIT 5",
            ),
            TourStep(
                "An alert is a SQL condition on the system tables. Many alerts are built in, and you can "
                "define your own.",
                "CREATE ALERT growing WHEN (SELECT sum(rows) FROM duckraft.shards) > 300000\n"
                "LEVEL INFO MESSAGE 'it is time for more shards'",
            ),
            TourStep(
                "The alert fires the next time the primary evaluates it. Alerts can also be sent to a "
                "webhook, the log or a Python program.",
                "SELECT name, level, state, value, message FROM duckraft.alerts WHERE name = 'growing'",
                until="firing",
            ),
        ),
    )


def _configuration() -> Chapter:
    """Return the tour chapter on cluster and session settings."""
    return Chapter(
        "Settings",
        "Session settings work as in DuckDB. Cluster settings apply to all nodes.",
        (
            TourStep(
                "Cluster settings are persistent and take effect immediately.",
                "SELECT name, value, left(description, 60) || ' …' AS description\n"
                "FROM duckraft.cluster_settings ORDER BY name LIMIT 5",
            ),
            TourStep(
                "Make synchronous replication the default: a commit now waits for all replicas, unless the "
                "table overrides the mode.",
                "SET CLUSTER replication_mode = 'sync'",
            ),
            TourStep(
                "",
                "SELECT name, value, default_value FROM duckraft.cluster_settings WHERE name = 'replication_mode'",
            ),
            TourStep("", "RESET CLUSTER replication_mode"),
            TourStep(
                "A session setting affects only the current session. This one limits how long a statement "
                "can run.",
                "SET statement_timeout = '10s'",
            ),
            TourStep("", "SELECT name, value, scope FROM duckraft.settings WHERE name = 'statement_timeout'"),
            TourStep("", "RESET statement_timeout"),
        ),
    )


def _groups() -> Chapter:
    """Return the tour chapter that creates two replication groups and a table distributed across them."""
    return Chapter(
        "Distributed tables",
        "So far, every node stores all the data. Nodes can also form replication groups, each with its own "
        "shards, Raft log and primary. A table distributed across groups can be larger than any single node.",
        (
            TourStep(
                "Here each group has one node. `duckraft cluster up --nodes 6 --replicas 3` creates groups "
                "of three nodes, which tolerate one node failure, and distributes new tables across them.",
                "CREATE REPLICATION GROUP east ON NODES (n1)",
            ),
            TourStep("", "CREATE REPLICATION GROUP west ON NODES (n2)"),
            TourStep(
                "",
                "CREATE TABLE delays (tailnum VARCHAR, minutes INTEGER)\n"
                "SHARD BY HASH (tailnum) ON GROUPS (east, west)",
            ),
            TourStep(
                "Each row is routed to a group by its shard key.",
                "INSERT INTO delays SELECT tailnum, arr_delay FROM flights WHERE arr_delay > 0",
            ),
            TourStep(
                "Each of the two nodes now stores part of the table.",
                "SELECT node, sum(rows) AS rows FROM duckraft.shards WHERE table_name = 'delays'\n"
                "GROUP BY node ORDER BY node",
            ),
            TourStep(
                "Any node can run the query. Each group aggregates its own rows, and the results are merged.",
                "FROM delays SELECT count(*) AS flights, max(minutes) AS longest, round(avg(minutes), 1) AS mean",
            ),
        ),
    )
