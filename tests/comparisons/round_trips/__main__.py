"""This command prints a table of round-trip results by type and transfer method.

Run `python -m tests.comparisons.round_trips --values 1000`, or add `--road parquet --type HUGEINT` for a part of it.
"""

from __future__ import annotations

import sys

import click
from hypothesis import HealthCheck, Phase, given, seed, settings

from .data_types import DATA_TYPES, DataType
from .drivers import DRIVERS
from .jdbc import by_jdbc
from .paths import METHODS
from .runner import loaded, send

_ALL = METHODS | DRIVERS | {"jdbc": by_jdbc}
_DRAWING = settings(
    database=None, deadline=None, phases=[Phase.generate], suppress_health_check=list(HealthCheck)
)


def generate_values(kind: DataType, count: int, start: int) -> list[str]:
    """Return `count` SQL values of a type: NULL, and then values from Hypothesis, which include edge cases."""
    values = ["NULL"]

    @seed(start)
    @settings(_DRAWING, max_examples=count)
    @given(kind.values)
    def collect(value: str) -> None:
        values.append(value)

    while len(values) < count:  # A type with few values is exhausted early.
        collect()
    return values[:count]


@click.command()
@click.option(
    "--values", "count", default=1000, show_default=True, type=click.IntRange(min=1), help="Of each type."
)
@click.option(
    "--road", "roads", multiple=True, type=click.Choice(list(_ALL)), help="Only this one; may be repeated."
)
@click.option("--type", "types", multiple=True, help="Only those whose names begin so; may be repeated.")
@click.option("--seed", "start", default=1, show_default=True)
def main(count: int, roads: tuple[str, ...], types: tuple[str, ...], start: int) -> None:
    """Round-trip random values of each type through each transfer method; exit 1 if a value changes."""
    used = roads or tuple(_ALL)
    chosen = [kind for kind in DATA_TYPES if not types or kind.sql.startswith(types)]
    notes: list[str] = []
    click.echo("| type | " + " | ".join(used) + " |\n" + "|---" * (len(used) + 1) + "|")
    is_wrong = False
    for kind in chosen:
        with loaded(kind, generate_values(kind, count, start)) as load:
            outcomes = {method: send(load, _ALL[method]) for method in used}
        for method, outcome in outcomes.items():
            is_wrong |= bool(outcome.wrong)
            notes += (f"{kind.sql} by {method}: {state}: {why}" for state, why in outcome.reasons.items())
            notes += (
                f"{kind.sql} by {method}: {value} is {expected!r}, came as {actual!r}"
                for value, expected, actual in outcome.wrong[:3]
            )
        click.echo(f"| `{kind.sql}` | " + " | ".join(map(str, outcomes.values())) + " |")
    click.echo("\n" + "\n".join(notes), err=True)
    sys.exit(1 if is_wrong else 0)


if __name__ == "__main__":
    main()
