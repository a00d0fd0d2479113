"""The examples in docs/ run as written.

The `sql` blocks of each page under docs/ run in order, in a new in-memory database and an empty directory. A `text`
block after one is its expected output. A statement under the comment `-- refused: SQLSTATE` must fail with that
SQLSTATE, and any other must succeed. The tutorial has its own tests: `tests/shell/test_interpreter.py` checks the
output of its SQL, and `tests/docs/test_readme.py` runs all of it after the README.

After an intended change, `DUCKRAFT_REWRITE_DOCS=1 pytest tests/docs/test_manual.py` updates the output in the pages.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from duckraft.engine import errors
from duckraft.engine.database import Database
from duckraft.engine.parser.split import split_script
from duckraft.engine.settings import SESSION_SETTINGS
from duckraft.proxy.client import connect_remote
from duckraft.shell.commands import run_command
from duckraft.shell.exceptions import StopScript
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.settings import Settings
from tests.support import zygote

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"
PAGES = {page.relative_to(DOCS).as_posix(): page for page in sorted(DOCS.rglob("*.md"))}
ELSEWHERE = {"tutorial.md"}

REWRITE = "DUCKRAFT_REWRITE_DOCS"

_BLOCK = re.compile(r"^```(sql|text)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
_REFUSED = re.compile(r"^-- refused: (\w{5})$", re.MULTILINE)


def page_named(name: str) -> Path:
    """Return the only page with this file name, in any directory."""
    (found,) = [page for page in PAGES.values() if page.name == name]
    return found


ARCHITECTURE = page_named("architecture.md")
PYTHON_PAGE = page_named("python.md")
ERRORS_PAGE = page_named("errors.md")
WITH_SQL = [
    name for name, page in PAGES.items() if page.name not in ELSEWHERE and "\n```sql\n" in page.read_text()
]


@pytest.fixture
def shell(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Interpreter]:
    """Provide a shell on a new in-memory database, in an empty directory."""
    monkeypatch.chdir(tmp_path)
    settings = Settings()
    settings.quiet = True
    with Database.open() as database:
        interpreter = Interpreter(database, settings, Output(settings), None, run_command)
        yield interpreter
        interpreter.close()


def outcome(shell: Interpreter, statement: str, capsys: pytest.CaptureFixture[str]) -> tuple[str, str]:
    """Return a statement's output, and the SQLSTATE of its error, if any."""
    try:
        shell.run_text(f"{statement};")
    except StopScript:
        printed = capsys.readouterr().err
        found = re.match(r"ERROR (\w{5}): ", printed)
        assert found, printed
        return printed, found.group(1)
    return capsys.readouterr().out, ""


def run_block(shell: Interpreter, block: str, capsys: pytest.CaptureFixture[str]) -> str:
    """Run the statements of a block, and return what they print."""
    printed: list[str] = []
    end = 0
    for statement in split_script(block).all_statements():
        mark = _REFUSED.search(block[end : statement.start])
        text, sqlstate = outcome(shell, statement.text, capsys)
        assert sqlstate == (mark.group(1) if mark else ""), f"{statement.text}\n{text}"
        printed.append(text)
        end = statement.start + len(statement.text)
    return "".join(printed)


def with_current_output(page: str, shell: Interpreter, capsys: pytest.CaptureFixture[str]) -> str:
    """Return the page with the current output of its SQL blocks."""
    printed = ""

    def renewed(block: re.Match[str]) -> str:
        nonlocal printed
        if block.group(1) == "text":
            return f"```text\n{printed}```"
        lines = run_block(shell, block.group(2), capsys).splitlines()
        printed = "".join(f"{line.rstrip()}\n" for line in lines)
        return block.group()

    return _BLOCK.sub(renewed, page)


@pytest.mark.slow_except(3)
@pytest.mark.parametrize("name", WITH_SQL)
def test_sql_examples_produce_the_documented_output(
    name: str, shell: Interpreter, capsys: pytest.CaptureFixture[str]
) -> None:
    page = PAGES[name]
    written = page.read_text()
    runs = with_current_output(written, shell, capsys)
    if os.environ.get(REWRITE):
        page.write_text(runs)
    assert runs.splitlines() == written.splitlines()


@pytest.mark.slow
@pytest.mark.parametrize("name", WITH_SQL)
def test_the_sql_of_a_page_runs_on_the_server_of_the_index(name, tmp_path, monkeypatch, capsys):
    variable, password, url = re.search(
        r"(\w+)=(\w+) duckraft serve &\n.*\nduckraft (\S+@)", PAGES["README.md"].read_text()
    ).groups()
    monkeypatch.setenv(variable, password)
    monkeypatch.chdir(tmp_path)
    arguments = ["-m", "duckraft.shell", "serve", "--lines", "127.0.0.1:0"]
    environment = os.environ | {"PYTHONPATH": str(ROOT / "tests" / "_importroot")}
    with zygote.Popen(
        [sys.executable, *arguments], stdout=subprocess.PIPE, env=environment, text=True
    ) as server:
        try:
            with connect_remote(url + server.stdout.readline().split()[1]) as database:
                settings = Settings()
                with closing(Interpreter(database, settings, Output(settings), None, run_command)) as remote:
                    with_current_output(PAGES[name].read_text(), remote, capsys)
        finally:
            server.kill()


@pytest.mark.parametrize(
    "block",
    [
        "SELECT 1; SELECT nosuch",
        "-- refused: 42703\nSELECT 1",
        "-- refused: 0A000\nSELECT nosuch",
        "-- refused: 42703\nSELECT nosuch; SELECT nosuch",
    ],
)
def test_an_incorrect_example_is_detected(
    block: str, shell: Interpreter, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(AssertionError):
        run_block(shell, block, capsys)


@pytest.mark.slow
def test_the_python_examples_in_the_reference_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    blocks = re.findall(r"^```python\n(.*?)^```$", PYTHON_PAGE.read_text(), re.MULTILINE | re.DOTALL)
    assert blocks
    for block in blocks:
        exec(compile(block, PYTHON_PAGE.name, "exec"), {})


def test_the_error_reference_lists_every_class_with_its_sqlstate() -> None:
    classes = [
        found
        for found in vars(errors).values()
        if isinstance(found, type) and issubclass(found, errors.Error) and found is not errors.Error
    ]
    rows = re.findall(r"^\| `(\w+)` \| `\w+` \| `(\w{5})` \|", ERRORS_PAGE.read_text(), re.MULTILINE)
    assert sorted(rows) == sorted((found.__name__, found.sqlstate) for found in classes)


def test_the_error_reference_lists_the_sqlstates_in_use() -> None:
    tops = ("engine", "proxy", "shell")
    sources = [path.read_text() for top in tops for path in (ROOT / top).rglob("*.py")]
    used = re.compile(r'"((?=[0-9A-Z]*\d)[0-9A-Z]{5})"')
    given = {code for source in sources if "sqlstate" in source for code in used.findall(source)}
    rows = re.findall(r"^\| (`[^|]*`) \| [^|]+ \|$", ERRORS_PAGE.read_text(), re.MULTILINE)
    assert {code for row in rows for code in re.findall(r"`(\w{5})`", row)} == given


def test_the_reference_lists_every_setting_with_its_default() -> None:
    pages = "".join(page.read_text() for page in PAGES.values())
    assert [
        one.name for one in SESSION_SETTINGS.values() if f"| `{one.name}` | `{one.default}` |" not in pages
    ] == []


def test_modules_and_functions_named_in_the_architecture_docs_exist() -> None:
    page = ARCHITECTURE.read_text()
    modules = set(re.findall(r"`((?:engine|shell|tests)/[\w/]+(?:\.py|/))`", page))
    assert len(modules) > 20
    assert sorted(path for path in modules if not (ROOT / path).exists()) == []
    source = "".join(path.read_text() for top in ("engine", "shell") for path in (ROOT / top).rglob("*.py"))
    functions = set(re.findall(r"`(?:\w+\.)*(\w+)\(\)`", page))
    assert len(functions) > 20
    assert sorted(name for name in functions if not re.search(rf"def {name}[(\[]", source)) == []


def test_every_page_is_in_the_index() -> None:
    index = "".join(page.read_text() for page in PAGES.values() if page.name == "README.md")
    pages = {page.name for page in PAGES.values() if page.name != "README.md"}
    assert sorted(name for name in pages if f"{name})" not in index) == []
