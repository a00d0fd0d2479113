"""The measured tables of the README and of the manual are generated from the reports in docs/benchmarks/.

Each stands between the comments `<!-- generated: NAME -->` and `<!-- end -->`, where NAME is a key of `_BLOCKS`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from .reports import NAMES, Report, rounded

_BLOCK = re.compile(r"(<!-- generated: ([\w ]+) -->\n).*?(<!-- end -->)", re.DOTALL)
_LIVE_CONTESTANTS = ("server", "groups", "ClickHouse", "PostgreSQL")
_MIXES = {"any": "any tenant", "busy": "a busy tenant", "all": "all tenants"}
_STAGES = {"live": "during upserts", "quiet": "without writes"}
_FORMS = {
    "copy": "`COPY` of 2,000 rows",
    "values": "`INSERT` of 200 rows in `VALUES`",
    "unnest": "`INSERT` of 500 rows in arrays",
    "upsert_recent": "upsert of 1,000 new and recent keys",
    "upsert_random": "upsert of 1,000 random keys",
    "upsert_unnest": "upsert of 500 rows in arrays",
    "upsert_where": "upsert of 1,000 counters, with a condition",
    "do_nothing": "`ON CONFLICT DO NOTHING` of 1,000 rows",
    "executemany": "`executemany` of 200 upserts",
    "merge": "`MERGE` of 500 rows",
    "update_values": "`UPDATE` of 500 rows from `VALUES`",
    "update_unnest": "`UPDATE` of 500 rows from arrays",
    "delete_list": "`DELETE` of 100 listed keys",
    "delete_unnest": "`DELETE` of 100 keys in arrays",
    "transaction": "a transaction of four small batches",
    "insert_one": "`INSERT` of one row",
    "update_one": "`UPDATE` of one random row",
}
_PROFILED_PHASES = ("quiet.any", "live.any", "live.busy", "live.all")
_PROFILE_ROWS = {
    "query engine": "DuckDB",
    "allocator and C library": "allocator and C library",
    "Arrow and NumPy": "Arrow and NumPy",
    "kernel": "kernel",
    "Python": "Python",
    "flushes and compaction": "flushes and compaction",
    "clients": "the clients' process",
    "idle": "idle",
    "total": "total",
}


def with_current_tables(page: str) -> str:
    """Return a page with each of its generated blocks made anew."""
    return _BLOCK.sub(lambda found: found[1] + "\n".join(_BLOCKS[found[2]]()) + "\n" + found[3], page)


def _table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> list[str]:
    lines = [f"| {' | '.join(cells)} |" for cells in (headings, *rows)]
    return [lines[0], "|---" + "|--:" * (len(headings) - 1) + "|", *lines[1:], ""]


def _write_figure(form: str) -> str:
    return f"usual, bigint key: {form}"


def _headline() -> list[str]:
    live, changes, contestants = Report("live"), Report("changes"), ("server", "ClickHouse", "PostgreSQL")
    reads = {
        "Dashboards of any tenant, during upserts": "live.any",
        "Dashboards of a busy tenant, during upserts": "live.busy",
        "Dashboards of all tenants, during upserts": "live.all",
        "Dashboards of any tenant, without writes": "quiet.any",
        "Loading the table from CSV (shorter is better)": "load",
    }
    writes = {
        "Upserts in batches of 1,000 rows": "upsert_recent",
        "Inserts of single rows": "insert_one",
        "Updates of single rows": "update_one",
    }
    rows = [
        [title, *(live.figure(name, one).with_unit() for one in contestants)] for title, name in reads.items()
    ]
    for title, form in writes.items():
        ours, theirs = (
            changes.figure(_write_figure(form), one).with_unit() for one in ("server", "PostgreSQL")
        )
        rows.append([title, ours, "not measured", theirs])
    return _table(["10 million rows, two cores", *(NAMES.get(one, one) for one in contestants)], rows)


def _live() -> list[str]:
    live = Report("live")

    def table(heading: str, figures: dict[str, str]) -> list[str]:
        return _table(
            [heading, *(NAMES.get(one, one) for one in _LIVE_CONTESTANTS)],
            (
                [title, *(live.figure(name, one).with_range() for one in _LIVE_CONTESTANTS)]
                for title, name in figures.items()
            ),
        )

    phases = {
        f"{whose}, {when}": f"{stage}.{mix}"
        for stage, when in _STAGES.items()
        for mix, whose in _MIXES.items()
    }
    return [
        *table("Queries a second", phases | {"any tenant, after the upserts": "aged.any"}),
        *table(
            "99th percentile during upserts, ms", {whose: f"live.{mix}: p99" for mix, whose in _MIXES.items()}
        ),
        *table(
            "Upserts that got through, %", {whose: f"live.{mix}: upserts" for mix, whose in _MIXES.items()}
        ),
        *table("Seconds", {"loading and sorting the table": "load"}),
        *live.setup(),
        "",
    ]


def _changes() -> list[str]:
    changes, rows = Report("changes"), []
    for form, title in _FORMS.items():
        ours, theirs = (changes.figure(_write_figure(form), one) for one in ("server", "PostgreSQL"))
        rows.append([title, ours.with_range(), theirs.with_range(), f"{ours.median / theirs.median:.2f}"])
    return [*_table(["Rows a second", "duckraft", "PostgreSQL", "Ratio"], rows), *changes.setup(), ""]


def _profile() -> list[str]:
    profile = Report("profile")
    columns = [(phase, one) for phase in _PROFILED_PHASES for one in ("server", "model")]
    return _table(
        ["Milliseconds for each query", *(f"`{phase}`, {one}" for phase, one in columns)],
        (
            [
                title,
                *(rounded(profile.figure(f"{phase}: time, {name}", one).median) for phase, one in columns),
            ]
            for name, title in _PROFILE_ROWS.items()
        ),
    )


_BLOCKS = {"headline": _headline, "live": _live, "changes": _changes, "profile": _profile}
