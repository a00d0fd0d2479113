"""These commands measure queries while upserts arrive. Only one contestant runs at a time."""

from __future__ import annotations

from functools import partial

import click
from click.core import ParameterSource

from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import LAYOUTS
from tests.bench.harness.meters import timed
from tests.comparisons.analytics.tpch import data as tpch_data

from . import lineitems, sliding
from .contestants import CLICKHOUSE_SETTINGS, CONTESTANTS, MODEL, Dsn, choose, started
from .orders import PRODUCERS, Orders
from .panels import MIXES
from .phases import PHASES, Schedule, measure
from .profiles import check_perf
from .servers import SCHEMA
from .traffic import Script
from .variants import VARIANTS

_DEFAULT_PHASES = "quiet.any,quiet.busy,quiet.all,live.any,live.busy,live.all,aged.any"
_POSITIVE = click.FloatRange(min=0, min_open=True)


def _list_option(name, choices, default=None, explanation=None):
    """Return an option that takes several choices, separated by commas."""
    choice = click.Choice(list(choices))

    def parse(context, option, text):
        words = [] if text is None else dict.fromkeys(text.split(","))
        return [choice(word, option, context) for word in words]

    explanation = explanation or f"Any of {', '.join(choice.choices)}."
    return click.option(name, default=default, callback=parse, metavar="A,B,...", help=explanation)


_rows = click.option(
    "--rows",
    default=10_000_000,
    type=click.IntRange(min=1000),
    callback=lambda _context, _option, rows: rows - rows % PRODUCERS,
)
_rate = click.option("--rate", default=5000, type=click.IntRange(min=1), help="Upserted rows a second.")
_setup = click.option(
    "--set", "setup", multiple=True, metavar="SQL", help="Run this in each session of duckraft."
)
_dsn = click.option(
    "--dsn",
    type=Dsn,
    help=f"The libpq string of your own cluster, where the schema {SCHEMA} is created and dropped.",
)


class _Commands(click.Group):
    def resolve_command(self, context, arguments):
        if any(context.get_parameter_source(name) == ParameterSource.COMMANDLINE for name in context.params):
            context.fail(
                f"options go after a command, and lists take commas; found {arguments[0]!r} after options"
            )
        return super().resolve_command(context, arguments)


@benchmark(runs=3, cls=_Commands, invoke_without_command=True)
@_list_option("--contestants", CONTESTANTS)
@_dsn
@_list_option("--variants", VARIANTS, "plain")
@_list_option("--phases", PHASES, _DEFAULT_PHASES, "Each is STAGE.MIX.")
@_rows
@_rate
@click.option(
    "--seconds", default=15.0, type=_POSITIVE, help="Of a phase with writes. Others take two fifths."
)
@click.option(
    "--load-once", is_flag=True, help="Let a contestant's runs share a load, instead of taking turns."
)
@click.option("--profile", is_flag=True, help="Account for the processors' time, with Linux's perf.")
@_setup
def live(bench, contestants, dsn, variants, phases, rows, rate, seconds, load_once, profile, setup):
    """Measure eight dashboards on the orders of 2,000 tenants, by default on clickhouse and a server.

    The stages are `quiet`; `live`, while two producers upsert batches of 500 rows (70 % new, 25 % recent, 5 % of any
    age); `aged`, after they have stopped; and `writer`, while one client updates and inserts single rows.

    The mixes ask about `any` tenant, a `busy` one (drawn by its share of the rows) or `all` tenants, or for the
    `count` or the `top` ten of the whole table.

    Only duckraft runs the variants. All but `uuid` share a load: between them, the new rows are deleted and the table
    is sorted again. Ratios are to the first contestant.
    """
    schedule = Schedule(phases, seconds)
    chosen = choose(bench, contestants, dsn, ["clickhouse", "server"])
    if schedule.of("writer") and {*CLICKHOUSE_SETTINGS, MODEL}.intersection(chosen):
        raise click.UsageError(
            "clickhouse and the model have no writer stage: try --contestants postgresql,server"
        )
    if profile:
        check_perf()
    loads, scripts = {}, {}
    for one in chosen:
        for name in ["plain"] if one.is_peer else variants:
            orders = Orders(rows, VARIANTS[name].has_uuid)
            loads.setdefault((one, orders), []).append(name)
            if orders not in scripts:
                scripts[orders] = Script(orders.upserts, rate, seconds * (len(schedule.of("live")) + 3))
    folder = bench.enter_context(bench.scratch())
    for one, orders in loads if load_once else bench.turns(loads):
        names, inserted = loads[one, orders], 0
        orders.csv(folder)
        with started(bench, one, setup, dsn) as database:
            bench.record("load", _labelled(one, names[0]), timed(database.load, orders, folder), "s")
            for name in bench.turns(names) if load_once else names:
                variant, label = VARIANTS[name], _labelled(one, name)
                if inserted:
                    database.reset(orders)
                with variant.applied(database):
                    inserted = measure(
                        bench,
                        label,
                        database,
                        orders,
                        scripts[orders],
                        schedule,
                        variant.reader,
                        profiles=profile,
                    )


def _labelled(contestant, variant):
    return contestant if variant == "plain" else contestant.variant(f"{contestant.label}, {variant}")


@benchmark(runs=1)
@_list_option("--contestants", LAYOUTS)
@_dsn
@click.option("--mix", default="any", type=click.Choice(list(MIXES)))
@_rows
@_rate
@click.option("--minutes", default=15.0, type=_POSITIVE)
@_setup
def long(bench, contestants, dsn, mix, rows, rate, minutes, setup):
    """Follow throughput and memory under a TTL and sliding ranges, by default on a server."""
    chosen, orders = choose(bench, contestants, dsn, ["server"]), sliding.expiring_orders(rows, rate)
    script, folder = Script(orders.upserts, rate, 60 * minutes + 40), bench.enter_context(bench.scratch())
    for one in bench.turns(chosen):
        with started(bench, one, setup, dsn) as database:
            database.load(orders, folder)
            sliding.measure(bench, one, database, orders, script, MIXES[mix], 60 * minutes)


@benchmark(runs=3)
@_list_option("--contestants", LAYOUTS)
@_list_option(
    "--queries", map(str, tpch_data.QUERY_NUMBERS), explanation="Such as 1,6,12. The default is all."
)
@click.option("--scale", default=1.0, type=click.FloatRange(min=0.001), help="The scale factor.")
@_rate
@click.option("--passes", default=3, type=click.IntRange(min=1), help="Through the queries, in each run.")
@_setup
def tpch(bench, contestants, queries, scale, rate, passes, setup):
    """Time TPC-H's queries beside upserts into lineitem, by default on a server."""
    folder = tpch_data.generate(scale)
    workload = lineitems.keyed(tpch_data.workload(folder, map(int, queries or tpch_data.QUERY_NUMBERS)))
    expected_s = 2 * scale * len(workload.queries) * (passes + 1)
    script = Script(partial(lineitems.upserts, folder), rate, expected_s + 10)
    for one in bench.turns(choose(bench, contestants, None, ["server"])):
        with started(bench, one, setup) as database:
            lineitems.measure(bench, one, database, workload, script, passes)


live.add_command(long)
live.add_command(tpch)
