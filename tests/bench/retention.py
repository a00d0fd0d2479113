"""This benchmark measures a TTL table's disk size and maximum write latency under steady inserts."""

from __future__ import annotations

import itertools
import tempfile
import threading
import time
from contextlib import suppress
from pathlib import Path

import click

from duckraft.engine.database import Database

_ROWS_PER_S, _TTL_S, _REPORTS = 40_000, 10, 8
_PAYLOAD = " || ".join(f"md5(range || '{part}')" for part in range(4))


def _megabytes(folder):
    total = 0
    for path in folder.rglob("*"):
        with suppress(FileNotFoundError):  # A checkpoint has removed it.
            total += path.stat().st_size
    return total / 1e6


@click.command()
@click.option("--seconds", default=200, show_default=True, type=click.IntRange(min=_REPORTS))
@click.option("--key/--no-key", default=True, show_default=True, help="Whether the table has a primary key.")
@click.option(
    "--readers", default=0, show_default=True, help="How many sessions scan the table without a pause."
)
def retention(seconds, key, readers):
    """Insert 40,000 rows a second, which expire after ten seconds."""
    with tempfile.TemporaryDirectory() as folder, Database.open(folder) as database:
        loader, waits_s, is_over = database.session(), [], threading.Event()
        loader.execute(
            f"CREATE TABLE t (id BIGINT {'PRIMARY KEY' * key}, created TIMESTAMPTZ, payload VARCHAR)"
        )
        loader.execute(f"ALTER TABLE t SET (ttl = '{_TTL_S} seconds', ttl_column = 'created')")

        def write():
            session = database.session()
            for number in itertools.takewhile(lambda _: not is_over.wait(0.01), itertools.count(1)):
                began_s = time.monotonic()
                session.execute("INSERT INTO t VALUES (?, now(), 'x')", [-number])
                waits_s.append(time.monotonic() - began_s)

        def read():
            session = database.session()
            while not is_over.is_set():
                session.execute("SELECT max(payload) FROM t").fetchall()

        threads = [threading.Thread(target=work) for work in (write, *[read] * readers)]
        for thread in threads:
            thread.start()
        began_s, sizes = time.monotonic(), []
        try:
            for second in range(seconds):
                rows = f"range({second * _ROWS_PER_S}, {(second + 1) * _ROWS_PER_S})"
                loader.execute(f"INSERT INTO t SELECT range, now(), {_PAYLOAD} FROM {rows}")
                time.sleep(max(0, began_s + second + 1 - time.monotonic()))
                sizes.append(_megabytes(Path(folder)))
        finally:
            is_over.set()
            for thread in threads:
                thread.join()
        step = seconds // _REPORTS
        ((left,),) = loader.execute("SELECT count(*) FROM t").fetchall()
        click.echo(
            f"{seconds * _ROWS_PER_S} rows inserted, {left} left; longest single-row write {max(waits_s):.2f} s"
        )
        peaks = (max(sizes[at : at + step]) for at in range(0, step * _REPORTS, step))
        click.echo(f"  peak size on disk in each {step} s: {', '.join(f'{one:.0f}' for one in peaks)} MB")
