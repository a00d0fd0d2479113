"""The Hermitage anomaly scripts, `hermitage/*.test`, run at every isolation level.

Each file has one script and each session's results at each level; `--rewrite` regenerates it. The table's two rows are
on different shards. Each level must prevent the same anomalies as in PostgreSQL, which are listed here. The files and
the table in the docs show where duckraft prevents more.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from tests.support.golden import check_file, read_cases

from .history import Level
from .script import Event, Script, play, read_level, transcript

ROOT = Path(__file__).parents[3]
FILES = sorted((Path(__file__).parent / "hermitage").glob("*.test"))
PAGE = ROOT / "docs" / "transactions.md"

PREVENTED_FROM = {
    "g0": Level.READ_UNCOMMITTED,
    "g1a": Level.READ_UNCOMMITTED,
    "g1b": Level.READ_UNCOMMITTED,
    "g1c": Level.READ_UNCOMMITTED,
    "otv": Level.READ_UNCOMMITTED,
    "pmp-read": Level.REPEATABLE_READ,
    "pmp-write": Level.REPEATABLE_READ,
    "p4": Level.REPEATABLE_READ,
    "g-single": Level.REPEATABLE_READ,
    "g-single-predicate": Level.REPEATABLE_READ,
    "g-single-write": Level.REPEATABLE_READ,
    "g2-item": Level.SERIALIZABLE,
    "g2": Level.SERIALIZABLE,
    "g2-two-edges": Level.SERIALIZABLE,
}
"""The weakest level of PostgreSQL that prevents each anomaly."""

_TABLE = (
    "CREATE TABLE item (id INTEGER PRIMARY KEY, value INTEGER)"
    " SHARD BY RANGE (id) (VALUES LESS THAN (2), VALUES LESS THAN (4), MAXVALUE)"
)


@pytest.fixture(params=["memory", "disk"])
def database(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Database]:
    with Database.open(None if request.param == "memory" else tmp_path / "database") as database:
        yield database


def run_script(database: Database, script: Script, level: Level) -> list[Event]:
    """Run a script on a new table of two rows on two shards."""
    with closing(database.session()) as session:
        session.execute("DROP TABLE IF EXISTS item")
        session.execute(_TABLE)
        session.execute("INSERT INTO item VALUES (1, 10), (2, 20)")
    return play(script, level, database.session, database.gateway.transactions.locks.snapshot)


def verdict(script: Script, events: list[Event]) -> str:
    return "happens" if script.happened(events) else "prevented"


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_session_results_match_the_golden_file(path: Path, database: Database, rewrite: bool) -> None:
    script = Script.parse(read_cases(path)[0].command)
    events = {level: run_script(database, script, level) for level in Level}

    def run(command: str) -> str:
        level = read_level(command)
        if level is not None:
            return transcript(events[level])
        return "\n".join(f"{each}: {verdict(script, events[each])}" for each in Level)

    check_file(path, run, rewrite)


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_every_level_prevents_its_forbidden_anomalies(path: Path) -> None:
    """This reads the golden files, which the previous test verifies."""
    weakest = PREVENTED_FROM[path.stem]
    assert [level for level in Level if level >= weakest and verdicts(path)[level] != "prevented"] == []


def verdicts(path: Path) -> dict[Level, str]:
    """Return the verdicts in a file's first case."""
    pairs = (line.partition(": ") for line in read_cases(path)[0].output.splitlines())
    return {level: what for name, _, what in pairs if (level := read_level(name)) is not None}


def test_every_anomaly_has_a_file() -> None:
    assert {path.stem for path in FILES} == set(PREVENTED_FROM)


def test_the_table_in_the_docs_is_what_the_scripts_show(rewrite: bool) -> None:
    prevented: dict[Level, list[str]] = {level: [] for level in Level}
    for path in (next(path for path in FILES if path.stem == name) for name in PREVENTED_FROM):
        name = read_cases(path)[0].comment.removeprefix("# ").partition(":")[0]
        weakest = min(level for level, what in verdicts(path).items() if what == "prevented")
        prevented[weakest].append(f"[{name[0].lower()}{name[1:]}](../{path.relative_to(ROOT).as_posix()})")
    rows = "".join(f"| `{level.sql}` | {', '.join(names)} |\n" for level, names in prevented.items() if names)
    written = PAGE.read_text()
    made = _ROWS.sub(lambda found: found.group(1) + rows, written)
    if rewrite:
        PAGE.write_text(made)
    else:
        assert rows in made
        assert made == written


_ROWS = re.compile(r"(^\| From level \|.*\n\|[-|]+\|\n)(?:\|.*\n)*", re.MULTILINE)
"""In the page: the table's head, then its rows."""
