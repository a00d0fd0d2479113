"""This benchmark compares duckraft with PostgreSQL on each form of write that names its rows by value.

Its subcommands measure upserts into a table that is larger than memory, and sustained upserts on three replicas.
See `change_tables.py` for the tables and `change_forms.py` for the statements.
"""

from __future__ import annotations

import itertools
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass

import click
import psutil

from tests.faults.cluster.processes import WAIT_TIMEOUT_S
from tests.proxy.postgresql import running_server

from .change_forms import FORMS, MIN_ROWS, produce, warm_up
from .change_tables import KEYS, POSTGRESQL, TABLES, Orders, Target, count_rows
from .keyed_table import NODES, address, deployed

_POSTGRESQL_SETTINGS = ("shared_buffers=2GB", "max_wal_size=4GB")
_MEMORY_LIMIT = "4GB"
_MINUTE_S, _SAMPLE_PAUSE_S, _REOPEN_TIMEOUT_S = 60, 1.0, 1800
_LAG = "SELECT max(lag_s), max(position) - min(applied) FROM duckraft.replicas"

_table = click.option("--table", default="usual", show_default=True, type=click.Choice(list(TABLES)))
_key = click.option("--key", default="bigint", show_default=True, type=click.Choice(list(KEYS)))
_POSITIVE = click.FloatRange(min=0, min_open=True)


@dataclass(frozen=True)
class Cell:
    """This is duckraft's rate for one form on one table, with PostgreSQL's if that was measured."""

    orders: Orders
    form: str
    layout: str
    rate: float
    postgresql_rate: float | None
    has_failed: bool

    @property
    def goal(self):
        """Return the fraction of PostgreSQL's rate to reach. Groups halve it, and so does a UUID or text key."""
        goal = dict(zip(TABLES, FORMS[self.form], strict=True))[self.orders.kind]
        return goal / (2 if self.layout == "groups" else 1) / (1 if self.orders.key == "bigint" else 2)

    @property
    def ratio(self):
        return 0.0 if self.has_failed else self.rate / self.postgresql_rate

    def __str__(self):
        line = _line(self.orders, self.form, self.layout, self.rate)
        if self.has_failed:
            return f"{line} failed"
        if not self.postgresql_rate:
            return line
        verdict = "met" if self.ratio >= self.goal else "missed"
        return f"{line} {self.postgresql_rate:10,.0f} {self.ratio:7.3f} {self.goal:6.3f} {verdict}"


_HEADER = (
    f"{'table':6}{'key':7}{'form':14}{'database':11}{'rows/s':>9} {'PostgreSQL':>10} {'ratio':>7} {'goal':>6}"
)


def _line(orders, form, name, rate):
    return f"{orders.kind:6}{orders.key:7}{form:14}{name:11}{rate:9,.0f}"


@contextmanager
def _started(name, dsn):
    """Yield PostgreSQL or a layout of duckraft as a target, and start it unless `dsn` gives its address."""
    if name == POSTGRESQL:
        with running_server(_POSTGRESQL_SETTINGS) as server:
            yield Target(name, server.address)
    elif dsn:
        groups = Target(name, dsn).query("SELECT group_name FROM duckraft.groups") if name == "groups" else []
        names = ", ".join(sorted(group for (group,) in groups))
        yield Target(name, dsn, f" ON GROUPS ({names})" if names else "")
    else:
        with deployed(name, _MEMORY_LIMIT) as (cluster, on):
            yield Target(name, address(cluster, cluster.primary().name), on)


def _count_faults(found, expected):
    return [] if found == expected else [f"the table has {found:,} rows, not {expected:,}"]


def _measure(target, orders, forms, seconds):
    """Load the table, and yield each form with its outcome. The last outcome has the faults of the view."""
    orders.create(target)
    warm_up(target, orders)
    rows = orders.rows
    for form in forms:
        outcome = produce(target, orders, form, seconds)
        expected, rows = rows + outcome.added, count_rows(target)
        outcome.faults += _count_faults(rows, expected)
        if form == forms[-1]:
            outcome.faults += orders.view_faults(target)
        yield form, outcome


def _summarize(cells):
    click.echo(f"\n{_HEADER}")
    for cell in cells:
        click.echo(cell)
    if compared := [cell for cell in cells if cell.postgresql_rate]:
        worst = min(compared, key=lambda cell: cell.ratio / cell.goal)
        met = sum(cell.ratio >= cell.goal for cell in compared)
        click.echo(
            f"\n{met} of {len(compared)} cells meet their goals. The worst reaches {worst.ratio / worst.goal:.2f} "
            f"of its goal: {worst.form} on {worst.orders.kind}, {worst.orders.key} key, {worst.layout}."
        )


def _exit_on(faults):
    if faults:
        raise click.ClickException("\n".join(faults))


@click.group(invoke_without_command=True)
@click.option(
    "--layout",
    "layouts",
    multiple=True,
    default=["server"],
    show_default=True,
    type=click.Choice(list(NODES)),
)
@click.option("--table", "tables", multiple=True, default=list(TABLES), type=click.Choice(list(TABLES)))
@click.option("--form", "forms", multiple=True, default=list(FORMS), type=click.Choice(list(FORMS)))
@click.option(
    "--key", "keys", multiple=True, default=["bigint"], show_default=True, type=click.Choice(list(KEYS))
)
@click.option("--rows", default=10_000_000, show_default=True, type=click.IntRange(min=MIN_ROWS))
@click.option("--seconds", default=6.0, show_default=True, type=_POSITIVE, help="For each cell.")
@click.option("--dsn", help="Use this running duckraft. Its orders, tenants and daily are dropped.")
@click.option("--postgresql/--no-postgresql", default=True, show_default=True, help="Measure PostgreSQL too.")
@click.pass_context
def changes(context, layouts, tables, forms, keys, rows, seconds, dsn, postgresql):
    """Time each form of keyed write from four producers, compared with PostgreSQL.

    --layout, --table, --form and --key can be repeated. Replicas have the goals of a server. The exit status is 1 if
    a statement fails, or a row count or the view is wrong.
    """
    if context.invoked_subcommand:
        return
    if dsn and len(layouts) > 1:
        raise click.UsageError("--dsn takes one --layout, which describes the running database.")
    forms, cells, faults = list(dict.fromkeys(forms)), [], []
    click.echo(_HEADER)
    for key, table in itertools.product(keys, tables):
        orders, theirs = Orders(table, key, rows), {}
        for name in [POSTGRESQL] * postgresql + list(layouts):
            with _started(name, dsn) as target:
                for form, outcome in _measure(target, orders, forms, seconds):
                    if target.is_duckraft:
                        cells.append(
                            Cell(orders, form, name, outcome.rate, theirs.get(form), bool(outcome.faults))
                        )
                        line = str(cells[-1])
                    else:
                        theirs[form], line = outcome.rate, _line(orders, form, name, outcome.rate)
                    notes = [f"{outcome.retries} retries"] * bool(outcome.retries) + outcome.faults
                    click.echo("; ".join([line, *notes]))
                    faults += [f"{form} on {table}, {key} key, {name}: {one}" for one in outcome.faults]
    _summarize(cells)
    _exit_on(faults)


@changes.command()
@_table
@_key
@click.option("--rows", default=100_000_000, show_default=True, type=click.IntRange(min=MIN_ROWS))
@click.option("--seconds", default=60.0, show_default=True, type=_POSITIVE)
@click.option("--memory-limit", default="1GB", show_default=True)
@click.option(
    "--folder",
    type=click.Path(exists=True, file_okay=False),
    help="Keep the database here, and use it again if an earlier run with the same options has loaded it.",
)
def large(table, key, rows, seconds, memory_limit, folder):
    """Upsert random keys on a server with little memory, then SIGKILL and reopen it."""
    orders = Orders(table, key, rows)
    with deployed("server", memory_limit, folder) as (cluster, _):
        server, target, began_s = cluster["n1"], Target("server", address(cluster)), time.monotonic()
        if not target.query("SELECT 1 FROM information_schema.tables WHERE table_name = 'orders'"):
            orders.create(target)
        loaded_s = time.monotonic()
        warm_up(target, orders)
        click.echo(
            f"{table}, {key} key, {rows:,} rows at {memory_limit}: load {loaded_s - began_s:.0f} s, "
            f"first upsert in another {time.monotonic() - loaded_s:.1f} s"
        )

        process, samples = psutil.Process(server.process_id), []
        outcome = produce(
            target, orders, "upsert_random", seconds, lambda: samples.append(process.memory_info())
        )
        server.kill()  # Any query before the kill could flush the writes that recovery has to replay.
        peak = max(samples, key=lambda sample: sample.rss)
        click.echo(
            f"upserts of random keys: {outcome.rate:,.0f} rows/s, peak resident memory {peak.rss / 1e6:,.0f} MB "
            f"({peak.shared / 1e6:,.0f} MB of mapped files)"
        )
        began_s = time.monotonic()
        server.start()
        cluster.wait_until_healthy(_REOPEN_TIMEOUT_S)
        found, reopened_s = count_rows(target), time.monotonic()
        warm_up(target, orders)
        click.echo(
            f"after SIGKILL: reopened and counted in {reopened_s - began_s:.1f} s, "
            f"first upsert in another {time.monotonic() - reopened_s:.1f} s"
        )
        _exit_on(outcome.faults + _count_faults(found, rows) + orders.view_faults(target))


@dataclass(frozen=True)
class Sample:
    """This has the largest lag and directory of any replica at one time. `unapplied` counts Raft log entries."""

    at_s: float
    lag_s: float
    unapplied: int
    disk_mb: float


def _directory_mb(folder):
    total = 0
    for path in folder.rglob("*"):
        with suppress(FileNotFoundError):  # A checkpoint has removed it.
            total += path.stat().st_size
    return total / 1e6


def _sample(cluster, target):
    ((lag_s, unapplied),) = target.query(_LAG)
    disk_mb = max(_directory_mb(node.place.folder) for node in cluster.nodes.values())
    return Sample(time.monotonic(), lag_s or 0.0, unapplied or 0, disk_mb)


def _describe_period(outcome, samples, start_s, end_s):
    line = f"{outcome.rate_between(start_s, end_s):,.0f} rows/s"
    if within := [one for one in samples if start_s < one.at_s <= end_s]:
        line += (
            f", lag at most {max(one.lag_s for one in within):.2f} s and {max(one.unapplied for one in within)} "
            f"unapplied entries, at most {max(one.disk_mb for one in within):,.0f} MB on a node's disk"
        )
    return line


def _catch_up_s(target):
    """Return the seconds until all replicas have applied what the primary has now. Raises ClickException."""
    began_s = time.monotonic()
    ((position,),) = target.query("SELECT max(position) FROM duckraft.replicas")
    while target.query(f"SELECT node FROM duckraft.replicas WHERE coalesce(applied, 0) < {position}"):
        if time.monotonic() > began_s + WAIT_TIMEOUT_S:
            raise click.ClickException(f"the replicas have not caught up after {WAIT_TIMEOUT_S:.0f} s")
        time.sleep(0.1)
    return time.monotonic() - began_s


@changes.command()
@_table
@_key
@click.option("--seconds", default=300, show_default=True, type=click.IntRange(min=1))
@click.option("--ttl", "ttl_s", default=60, show_default=True, type=click.IntRange(min=1), help="In seconds.")
def sustained(table, key, seconds, ttl_s):
    """Upsert new and recent keys at full rate on three replicas, while a TTL deletes old rows."""
    orders, samples = Orders(table, key, 0), []
    with deployed("replicas", _MEMORY_LIMIT) as (cluster, _):
        target = Target("replicas", address(cluster, cluster.primary().name))
        orders.create(target)
        with target.connect() as connection:
            connection.execute(f"ALTER TABLE orders SET (ttl = '{ttl_s} seconds', ttl_column = 'created')")

        def watch():
            if not samples or time.monotonic() > samples[-1].at_s + _SAMPLE_PAUSE_S:
                samples.append(_sample(cluster, target))

        outcome = produce(target, orders, "upsert_current", seconds, watch)
        _exit_on(outcome.faults)
        catch_up_s, began_s = _catch_up_s(target), outcome.began_s
        for start in range(0, seconds - _MINUTE_S, _MINUTE_S):
            period = _describe_period(outcome, samples, began_s + start, began_s + start + _MINUTE_S)
            click.echo(f"minute {start // _MINUTE_S + 1}: {period}")
        last_s = max(began_s, outcome.ended_s - _MINUTE_S)
        period = _describe_period(outcome, samples, last_s, outcome.ended_s)
        click.echo(f"last {outcome.ended_s - last_s:.0f} s: {period}")
        ((expired, ttl_lag_s, error),) = cluster.primary().ask(
            "SELECT rows, lag_s, error FROM duckraft.jobs WHERE kind = 'ttl'"
        )
        click.echo(
            f"The replicas caught up in {catch_up_s:.1f} s. Of {outcome.added:,} new rows, the TTL has deleted "
            f"{expired or 0:,}, and it lags by {ttl_lag_s or 0:.1f} s. {count_rows(target):,} rows remain in "
            f"{_sample(cluster, target).disk_mb:,.0f} MB on the largest node."
        )
        _exit_on([f"the TTL failed: {error}"] * bool(error) + orders.view_faults(target))
