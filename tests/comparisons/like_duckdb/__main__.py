"""This command counts the scripts for DuckDB's Python client that print the same with duckraft."""

from __future__ import annotations

import sys

import click

from .runner import DIFFERENT, DIFFERENT_OVER_SERVER, EMBEDDED_ONLY, SCRIPTS, difference


@click.command()
@click.argument("words", nargs=-1)
@click.option("--server", is_flag=True, help="Have duckraft's database on a server.")
def main(words: tuple[str, ...], server: bool) -> None:
    """Run the scripts that have one of WORDS in their names, or all. Fails if one differs for no known reason."""
    chosen = [
        script
        for script in SCRIPTS
        if (not words or any(word in script.stem for word in words))
        and not (server and script.stem in EMBEDDED_ONLY)
    ]
    if not chosen:
        raise click.UsageError("no script is called so")
    different = {script.stem: found for script in chosen if (found := difference(script, over_server=server))}
    known = DIFFERENT_OVER_SERVER if server else DIFFERENT
    for name, found in different.items():
        click.echo(f"{name}: {known.get(name, found)}")
    click.echo(f"{len(chosen) - len(different)} of {len(chosen)} scripts print the same")
    sys.exit(not different.keys() <= known.keys())


if __name__ == "__main__":
    main()
