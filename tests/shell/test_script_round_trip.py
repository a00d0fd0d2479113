"""Scripts preserve every string, whatever its characters and however the script is supplied."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.types import quote_string
from duckraft.proxy.lines.connection import LinesConnection
from tests.proxy.server_thread import serving
from tests.shell.support import run_process

pytestmark = pytest.mark.slow

TEXTS = (
    "".join(map(chr, range(0xA0))),
    *(
        f"{name}\r\n{name}\r{name}\n"
        for name in ("a", "\\", "'", '"', "''", "\0", ":x", "$$", ";", "--", "/*")
    ),
    "\r",
    "\\.\r\n\\q\r\n.quit\r\n",
    "\ufeff\u0085\u2028\u2029\u202e🦆e\u0301\x1a",
    "line\r\n" * 3000,
    "x" * 200_000,
)
INSERTS = "".join(f"INSERT INTO t VALUES ({at}, {quote_string(text)});\n" for at, text in enumerate(TEXTS))
CREATE = "CREATE TABLE t (id INTEGER, v VARCHAR) SHARD BY HASH (id) SHARDS 2;\n"
WAYS = {
    "-f": ["-f", "all.sql"],
    "-f -": ["-f", "-"],
    "standard input": [],
    "\\i": ["-c", "\\i all.sql"],
    "\\ir": ["-c", "\\ir all.sql"],
    ".read": ["-c", ".read all.sql"],
}


def texts(place: Path) -> list[str]:
    """Return the strings in a database's table."""
    with Database.open(place) as database, database.session() as session:
        return [str(text) for (text,) in session.execute("SELECT v FROM t ORDER BY id").fetchall()]


@pytest.fixture(scope="module")
def scripts(tmp_path_factory: pytest.TempPathFactory) -> dict[str, bytes]:
    """Build scripts that all create the same table."""
    place = tmp_path_factory.mktemp("restoring") / "source"
    with Database.open(place, shards=2) as database, serving(database, LinesConnection) as running:
        with database.session() as session:
            session.execute(CREATE.rstrip(";\n")).close()
            for at, text in enumerate(TEXTS):
                session.execute("INSERT INTO t VALUES (?, ?)", [at, text]).close()
        served = run_process([f"duckraft://ada@127.0.0.1:{running.port}", "-c", ".dump"])
    dumped = run_process([str(place), "-c", ".dump"])
    assert (served.returncode, dumped.returncode) == (0, 0)
    return {
        "dump": dumped.stdout.encode(),
        "dump of a server": served.stdout.encode(),
        "by hand": (CREATE + INSERTS).encode(),
        "dump with other line ends": b"\xef\xbb\xbf" + dumped.stdout.replace("\n", "\r\n").encode(),
    }


def restored(script: bytes, folder: Path, way: str) -> list[str]:
    """Run a script on a new database, and return its strings."""
    (folder / "all.sql").write_bytes(script)
    done = run_process(["copy", *WAYS[way]], b"" if "all.sql" in str(WAYS[way]) else script, cwd=folder)
    assert done.returncode == 0, done.stderr[:500]
    return texts(folder / "copy")


@pytest.mark.parametrize("way", WAYS)
def test_strings_are_preserved_by_every_input_method(
    scripts: dict[str, bytes], tmp_path: Path, way: str
) -> None:
    assert restored(scripts["by hand"], tmp_path, way) == list(TEXTS)


@pytest.mark.parametrize("name", ["dump", "dump of a server", "dump with other line ends"])
def test_dumps_keep_texts(scripts: dict[str, bytes], tmp_path: Path, name: str) -> None:
    assert restored(scripts[name], tmp_path, "-f") == list(TEXTS)
