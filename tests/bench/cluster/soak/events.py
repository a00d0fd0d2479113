"""Each event of the soak disturbs the cluster through one node. Those in `HARMS_NODE` make that node unhealthy."""

import time
from concurrent.futures import ThreadPoolExecutor

from duckraft.engine.errors import Error

_OUTAGE_S = 20
_GREEDY = (
    "SELECT max(len(texts)) FROM (SELECT list(repeat(id::TEXT, 30000)) texts FROM orders GROUP BY tenant)"
)


def kill(node):
    node.kill()
    time.sleep(_OUTAGE_S / 2)
    node.start()


def pause(node):
    node.pause()
    time.sleep(_OUTAGE_S)
    node.resume()


def failover(node):
    node.ask("FAILOVER")
    ((leader,), *_) = node.ask("SELECT primary_node FROM duckraft.groups ORDER BY random()")
    try:
        node.ask(f"DRAIN NODE {leader}")
    finally:
        node.ask(f"RESUME NODE {leader}")


def ddl(node):
    for sql in (
        "ALTER TABLE orders ADD COLUMN IF NOT EXISTS note TEXT DEFAULT 'x'",
        "CREATE INDEX IF NOT EXISTS by_id ON orders (id)",
        "DROP INDEX by_id",
        "ALTER TABLE orders DROP COLUMN note",
    ):
        node.ask(sql)


def memory(node):
    def exhaust(_):
        try:
            node.ask(_GREEDY)
        except Error as error:
            return error.sqlstate

    with ThreadPoolExecutor(3) as pool:
        sqlstates = set(pool.map(exhaust, range(9)))
    if "53200" not in sqlstates:
        raise Error(f"no query ran out of memory: {sqlstates}")


def disk(node):
    node.disk.fill()
    time.sleep(_OUTAGE_S)
    node.disk.free()


def reshard(node):
    ((tasks,),) = node.ask("SELECT count(*) FROM duckraft.tasks")
    node.ask(
        f"ALTER TABLE orders SHARD BY {'CONSISTENT ' * (1 - tasks % 2)}HASH (tenant) REVERSIBLE FOR '0s'"
    )


EVENTS = {event.__name__: event for event in (kill, pause, failover, ddl, memory, disk, reshard)}
HARMS_NODE = {"kill", "pause", "disk"}
