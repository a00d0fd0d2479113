"""What the tour shows: chapters of statements and commands, each with the reason why it is worth a look."""

from __future__ import annotations

from duckraft.engine.lazy import dataclass
from duckraft.engine.types import quote_string

from .flights import FlightFiles


@dataclass(frozen=True, slots=True)
class Stop:
    """One statement. why: what to look at, in a sentence or two; empty if the one before has said it.

    plan: show its EXPLAIN before its rows. who: whose session runs it, if it is not the tour's own. waits: it is left
    waiting for a lock; what came of it is told before the next one of the same session. fails: the SQLSTATE with which
    it does. until: it is asked again until this stands in its rows.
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
    """A `duckraft cluster …`, which anybody can type in another terminal. words: what follows."""

    why: str
    words: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Chapter:
    """A few stops with a title and an introduction."""

    title: str
    intro: str
    stops: tuple[Stop | ClusterCommand, ...]


STARTING, LOADING = 1, 2
"""The numbers of the chapters that start the nodes and make the tables; `START` and `preparation` do so for others."""

START = ClusterCommand(
    "Three processes on this machine, each with a directory of its own. They may read the files with the flights.",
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
    """The whole tour, with `shards` shards for most tables; `files` hold the data."""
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
    """The statements without which most chapters have nothing to show: tables and their rows."""
    return (*(stop.sql for stop in _tables(shards)), *(stop.sql for stop in _loading(files)))


def _nodes() -> Chapter:
    return Chapter(
        "Three nodes",
        "A cluster is several servers that all have the database. Clients connect to any of them; one is the primary, "
        "where changes are made.",
        (
            START,
            Stop(
                "They have found each other and chosen a primary. Its health is what others would judge it by.",
                "SELECT node, role, status, address, health FROM duckraft.nodes ORDER BY node",
            ),
        ),
    )


def _sharding(files: FlightFiles, shards: int) -> Chapter:
    return Chapter(
        "Tables on shards",
        "A table says in its CREATE TABLE how its rows are spread over shards. Each shard is a DuckDB file of its own.",
        (
            *_tables(shards),
            *_loading(files),
            Stop(
                "The catalog is made of tables, so that plain SQL can ask where the data lies: hashing is even, ranges "
                "and lists are as even as the data.",
                "SELECT table_name, strategy, shard_key, list(s.rows ORDER BY shard) AS rows_by_shard\n"
                "FROM duckraft.tables JOIN duckraft.shards AS s USING (table_name) GROUP BY ALL ORDER BY table_name",
            ),
            Stop(
                "Where is one plane, with all its flights?",
                "SHOW SHARD OF planes FOR VALUES ('N14228')",
            ),
        ),
    )


def _tables(shards: int) -> tuple[Stop, ...]:
    return (
        Stop(
            f"HASH: a plane's tail number decides which of {shards} shards a flight goes to.",
            f"CREATE TABLE flights (\n{_FLIGHT_COLUMNS}\n) SHARD BY HASH (tailnum) SHARDS {shards}",
        ),
        Stop(
            "COLOCATE WITH: planes are spread by the same key in the same way: a plane lies beside its flights.",
            f"CREATE TABLE planes (\n{_PLANE_COLUMNS}\n) SHARD BY HASH (tailnum) COLOCATE WITH flights",
        ),
        Stop(
            "RANGE: a quarter of a year of weather to a shard: a query on dates reads only what it needs.",
            f"CREATE TABLE weather (\n{_WEATHER_COLUMNS}\n) SHARD BY RANGE (time_hour) (\n"
            "    VALUES LESS THAN ('2013-04-01'), VALUES LESS THAN ('2013-07-01'),\n"
            "    VALUES LESS THAN ('2013-10-01'), MAXVALUE)",
        ),
        Stop(
            "DIRECTORY: a list says which time zone lives where; all others go to the default shard.",
            f"CREATE TABLE airports (\n{_AIRPORT_COLUMNS}\n) SHARD BY DIRECTORY (tzone) (\n"
            "    SHARD 0 VALUES ('America/New_York'),\n"
            "    SHARD 1 VALUES ('America/Chicago', 'America/Denver'),\n"
            "    DEFAULT SHARD 2)",
        ),
        Stop(
            "REFERENCE: a small table that is whole beside every shard, so that joining it moves nothing.",
            "CREATE TABLE airlines (carrier VARCHAR PRIMARY KEY, name VARCHAR) REFERENCE",
        ),
    )


def _loading(files: FlightFiles) -> tuple[Stop, ...]:
    return tuple(
        Stop(
            why,
            f"COPY {table} FROM {quote_string(str(files.paths[table]))}\n(FORMAT csv, HEADER, NULLSTR 'NA')",
        )
        for table, why in (
            ("airlines", "16 airlines."),
            ("airports", "1,458 airports, by time zone."),
            ("planes", "3,322 planes."),
            ("weather", "26,115 hours of weather at the three airports of New York."),
            ("flights", "336,776 flights: one pass over the file, each row to its shard, on all nodes."),
        )
    )


def _replication() -> Chapter:
    return Chapter(
        "Replicas",
        "Every node has a replica. A commit is acknowledged when most nodes have it on their disks; the others follow.",
        (
            Stop(
                "How far each one is, in entries of the log and in seconds.",
                "SELECT node, role, position, lag_entries, round(lag_s, 3) AS lag_s\n"
                "FROM duckraft.replicas ORDER BY node",
            ),
            Stop(
                "A table can ask for more or less: here every replica must have a change before it is acknowledged.",
                "ALTER TABLE planes SET REPLICATION SYNC",
            ),
            Stop(
                "Reads run on the node that you are connected to, and see all that was acknowledged before, wherever. "
                "Who can do with less never waits for anybody:",
                "SET consistency = 'eventual'",
            ),
            Stop("", "SELECT count(*) AS flights FROM flights"),
            Stop("", "RESET consistency"),
            Stop(
                "Are all replicas the same? Every row of every table is compared, by checksums as of one moment.",
                "CHECK REPLICAS",
            ),
        ),
    )


def _transactions() -> Chapter:
    return Chapter(
        "Transactions and a deadlock",
        "A transaction may change any shards: all of it is seen, or nothing. Ada and Alan are connected to different "
        "nodes.",
        (
            Stop("Ada gives one plane more seats,", "BEGIN", who="Ada"),
            Stop("", "UPDATE planes SET seats = seats + 2 WHERE tailnum = 'N14228'", who="Ada"),
            Stop("Alan another one.", "BEGIN", who="Alan"),
            Stop("", "UPDATE planes SET seats = seats - 2 WHERE tailnum = 'N24211'", who="Alan"),
            Stop(
                "Now Ada wants Alan's plane, on another shard, and waits for him.",
                "UPDATE planes SET seats = seats + 1 WHERE tailnum = 'N24211'",
                who="Ada",
                waits=True,
            ),
            Stop(
                "Who waits for whom?",
                "SELECT node, owner, key, granted, blocked_by FROM duckraft.all_locks\n"
                "WHERE table_name = 'planes' AND key <> '' ORDER BY since",
            ),
            Stop(
                "If Alan wants Ada's as well, both would wait for ever. The younger transaction gives way, at once:",
                "UPDATE planes SET seats = seats - 1 WHERE tailnum = 'N14228'",
                who="Alan",
                fails="40P01",
            ),
            Stop("", "ROLLBACK", who="Alan"),
            Stop("Ada goes on.", "COMMIT", who="Ada"),
            Stop(
                "Her changes are there, on both shards; nothing of Alan's is.",
                "SELECT tailnum, seats FROM planes WHERE tailnum IN ('N14228', 'N24211') ORDER BY tailnum",
            ),
        ),
    )


def _queries() -> Chapter:
    return Chapter(
        "Queries and their plans",
        "Queries are ordinary DuckDB SQL. EXPLAIN tells which shards are read, what each does, and why.",
        (
            Stop(
                "One plane, one shard: the text goes there as it is.",
                "SELECT month, day, origin, dest, arr_delay FROM flights\n"
                "WHERE tailnum = 'N14228' ORDER BY month, day",
                plan=True,
            ),
            Stop(
                "July lies in the third range: three of four shards are not opened.",
                "SELECT origin, round(avg(temp), 1) AS mean_fahrenheit, max(round(wind_gust, 1)) AS gust FROM weather\n"
                "WHERE time_hour >= TIMESTAMP '2013-07-01' AND time_hour < TIMESTAMP '2013-08-01'\n"
                "GROUP BY origin ORDER BY origin",
                plan=True,
            ),
            Stop(
                "Each shard sums up its own flights into states, which are small; the merge combines them. An average "
                "of averages would be wrong.",
                "SELECT carrier, count(*) AS flights, round(avg(arr_delay), 2) AS mean_delay FROM flights\n"
                "GROUP BY carrier ORDER BY flights DESC",
                plan=True,
            ),
            Stop(
                "Even a median can be merged from states.",
                "SELECT origin, median(dep_delay) AS median, round(stddev(dep_delay), 2) AS deviation FROM flights\n"
                "GROUP BY origin ORDER BY origin",
            ),
            Stop(
                "Flights and planes share key and placement: each shard joins its own part, nothing moves.",
                "SELECT p.manufacturer, count(*) AS flights, round(avg(p.seats)) AS seats\n"
                "FROM flights f JOIN planes p ON f.tailnum = p.tailnum\n"
                "GROUP BY p.manufacturer ORDER BY flights DESC LIMIT 5",
                plan=True,
            ),
            Stop(
                "Flights lie by plane, weather lies by date: what is needed of both meets in the merge.",
                "SELECT w.visib < 1 AS fog, count(*) AS flights, round(avg(f.dep_delay), 1) AS mean_delay\n"
                "FROM flights f JOIN weather w ON f.origin = w.origin AND f.time_hour = w.time_hour\n"
                "GROUP BY fog ORDER BY fog",
            ),
            Stop(
                "What cannot be split runs over all shards: no query is refused because its tables are sharded. "
                "The worst day of each month, by a window:",
                "SELECT month, day, round(avg(dep_delay), 1) AS mean_delay FROM flights GROUP BY month, day\n"
                "QUALIFY row_number() OVER (PARTITION BY month ORDER BY avg(dep_delay) DESC) = 1 ORDER BY month",
            ),
        ),
    )


def _failure() -> Chapter:
    return Chapter(
        "A node dies",
        "Any node may fail at any time. What was acknowledged is kept, and the others go on by themselves.",
        (
            Stop(
                "A switch on purpose first: n2 becomes the primary, and no statement fails.", "FAILOVER TO n2"
            ),
            ClusterCommand("Now it is killed, as by a power cut.", ("kill", "n2")),
            Stop(
                "The next change is made as soon as another node is the primary. See how long that takes.",
                "INSERT INTO airlines VALUES ('DU', 'Duck Air')",
            ),
            Stop(
                "The others know who is missing.",
                "SELECT node, role, status FROM duckraft.nodes ORDER BY node",
                until="down",
            ),
            ClusterCommand("It comes back", ("start", "n2")),
            Stop(
                "and catches up with what it has missed.",
                "SELECT node, role, is_present, lag_entries FROM duckraft.replicas ORDER BY node",
            ),
            Stop(
                "What happened, in the words of the cluster:",
                "SELECT strftime(happened_at, '%H:%M:%S') AS at, node, event, message FROM duckraft.events\n"
                "ORDER BY happened_at DESC LIMIT 5",
            ),
        ),
    )


def _monitoring() -> Chapter:
    return Chapter(
        "Watching",
        "What a node does is in its tables, on a page, and in /metrics for Prometheus. `duckraft cluster up` has told "
        "the address.",
        (
            Stop(
                "What takes most time on this node, with one row for statements that differ in values only.",
                "SELECT left(statement, 50) AS statement, calls, round(mean_ms, 1) AS mean_ms, rows\n"
                "FROM duckraft.statements ORDER BY total_ms DESC LIMIT 5",
            ),
            Stop(
                "An alert is a condition on such tables. Many are built in; this one is ours.",
                "CREATE ALERT growing WHEN (SELECT sum(rows) FROM duckraft.shards) > 300000\n"
                "LEVEL INFO MESSAGE 'it is time for more shards'",
            ),
            Stop(
                "It fires when the primary looks next. A webhook, the log and Python programs can be told, too.",
                "SELECT name, level, state, value, message FROM duckraft.alerts WHERE name = 'growing'",
                until="firing",
            ),
        ),
    )


def _configuration() -> Chapter:
    return Chapter(
        "Settings",
        "Settings are DuckDB's for a session, and the cluster's for all nodes.",
        (
            Stop(
                "Of the cluster, kept by it and followed at once.",
                "SELECT name, value, left(description, 60) || ' …' AS description\n"
                "FROM duckraft.cluster_settings ORDER BY name LIMIT 5",
            ),
            Stop(
                "From now on all replicas must have a commit before it is acknowledged, unless a table says otherwise.",
                "SET CLUSTER replication_mode = 'sync'",
            ),
            Stop(
                "",
                "SELECT name, value, default_value FROM duckraft.cluster_settings WHERE name = 'replication_mode'",
            ),
            Stop("", "RESET CLUSTER replication_mode"),
            Stop(
                "A session's own: no statement of it may take longer than this.",
                "SET statement_timeout = '10s'",
            ),
            Stop("", "SELECT name, value, scope FROM duckraft.settings WHERE name = 'statement_timeout'"),
            Stop("", "RESET statement_timeout"),
        ),
    )


def _groups() -> Chapter:
    return Chapter(
        "Shards on different nodes",
        "So far every node has everything. Nodes can form groups, which have shards, a log and a primary of their own: "
        "then a table may be larger than any node.",
        (
            Stop(
                "Here a group is one node. `duckraft cluster up --nodes 6 --replicas 3` makes groups of three, which "
                "survive the loss of one, and spreads new tables over them.",
                "CREATE REPLICATION GROUP east ON NODES (n1)",
            ),
            Stop("", "CREATE REPLICATION GROUP west ON NODES (n2)"),
            Stop(
                "",
                "CREATE TABLE delays (tailnum VARCHAR, minutes INTEGER)\n"
                "SHARD BY HASH (tailnum) ON GROUPS (east, west)",
            ),
            Stop(
                "Rows go where their keys belong,",
                "INSERT INTO delays SELECT tailnum, arr_delay FROM flights WHERE arr_delay > 0",
            ),
            Stop(
                "so that each node has a part of them.",
                "SELECT node, sum(rows) AS rows FROM duckraft.shards WHERE table_name = 'delays'\n"
                "GROUP BY node ORDER BY node",
            ),
            Stop(
                "Any node can be asked. Each group sums up its own part.",
                "FROM delays SELECT count(*) AS flights, max(minutes) AS longest, round(avg(minutes), 1) AS mean",
            ),
        ),
    )
