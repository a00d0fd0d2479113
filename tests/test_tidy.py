"""The repository's style rules are tested like any other behaviour.

Each rule is a function from a file to its offences, so that the tests at the end can show that it finds some.
"""

from __future__ import annotations

import ast
import pkgutil
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cached_property
from graphlib import TopologicalSorter
from pathlib import Path, PurePosixPath

import grimp
import pytest

ROOT = Path(__file__).parent.parent
PACKAGES = ("engine", "proxy", "shell")
PUBLIC = "proxy/public"
"""This folder is installed as `duckraft` itself."""
IGNORED = {"__pycache__", "_importroot", "node_modules", "build", "dist"}
LINES_MAX = 600
FUNCTION_LINES_MAX = 80
SAYS_NOTHING = {"common", "helper", "helpers", "misc", "util", "utils"}

BEYOND_ONE_MODULE = {
    "tests/engine/access/test_escapes.py",
    "tests/engine/access/test_limits.py",
    "tests/engine/access/test_long_inserts.py",
    "tests/engine/access/test_replacement_scans.py",
    "tests/engine/admin/test_surfaces.py",
    "tests/engine/backup/test_faults.py",
    "tests/engine/ddl/test_keyword_names.py",
    "tests/engine/dispatch/test_leading_comments.py",
    "tests/engine/gateway/test_every_setting.py",
    "tests/engine/postgres/dialect/functions/test_shared_functions.py",
    "tests/engine/postgres/pg_catalog/test_clients.py",
    "tests/engine/postgres/pg_catalog/test_relations.py",
    "tests/engine/cluster/distributed/writes/test_batches.py",
    "tests/engine/cluster/distributed/writes/test_changing.py",
    "tests/engine/cluster/distributed/writes/test_copies.py",
    "tests/engine/cluster/distributed/writes/test_insert.py",
    "tests/engine/cluster/distributed/writes/test_locking.py",
    "tests/engine/cluster/distributed/writes/test_merge.py",
    "tests/engine/cluster/distributed/writes/test_numbering.py",
    "tests/engine/cluster/distributed/writes/test_rekeying.py",
    "tests/engine/dml/test_moving_rows.py",
    "tests/engine/commands/files/test_files.py",
    "tests/engine/cluster/resharding/test_crashes.py",
    "tests/engine/cluster/resharding/test_caches.py",
    "tests/engine/cluster/resharding/test_in_use.py",
    "tests/engine/cluster/resharding/test_distributed_tables.py",
    "tests/engine/test_bad_input.py",
    "tests/engine/test_cancellation.py",
    "tests/engine/test_damage.py",
    "tests/engine/test_dbapi_compliance.py",
    "tests/engine/test_fsync_failure.py",
    "tests/engine/test_first_use.py",
    "tests/engine/test_full_disk.py",
    "tests/engine/test_name_folding.py",
    "tests/engine/test_notices.py",
    "tests/engine/test_placements.py",
    "tests/engine/cluster/replication/test_apply.py",
    "tests/engine/cluster/replication/test_lost_updates.py",
    "tests/engine/wal/test_log_crashes.py",
    "tests/engine/test_upgrade.py",
    "tests/engine/transactions/test_crashes.py",
    "tests/proxy/client/test_exact_values.py",
    "tests/proxy/lines/test_protocol_page.py",
    "tests/proxy/postgres/test_long_inserts.py",
    "tests/proxy/postgres/values/test_against_postgresql.py",
    "tests/proxy/postgres/values/test_properties.py",
    "tests/proxy/test_write_budget.py",
    "tests/shell/prompt/test_in_a_terminal.py",
    "tests/shell/test_script_round_trip.py",
    "tests/shell/test_server.py",
    "tests/test_tidy.py",
}
"""Tests that are about more than one module, and so are not named after one."""

SUITES = tuple(
    f"tests/{name}/" for name in ("bench", "clients", "comparisons", "docs", "faults", "released", "support")
)
"""Folders of tests that mirror no folder of the sources."""


@dataclass(frozen=True)
class Outline:
    """An outline has the facts that the rules need about a Python file. All syntax trees would be a million objects.

    `imports` has each import's (line, level, module). Level 0 is absolute, and `from . import x` has level 1 and an
    empty module. `functions` has each function's (line, name, line count), and `prints` the lines that call print().
    """

    has_docstring: bool
    has_tests: bool
    imports: list[tuple[int, int, str]]
    functions: list[tuple[int, str, int]]
    prints: list[int]


def outline(text: str) -> Outline:
    """Parse Python source, and return its outline."""
    tree = ast.parse(text)
    has_tests = any(isinstance(node, ast.FunctionDef) and node.name.startswith("test_") for node in tree.body)
    found = Outline(bool(ast.get_docstring(tree)), has_tests, [], [], [])
    for node in ast.walk(tree):
        match node:
            case ast.Import():
                found.imports.extend((node.lineno, 0, alias.name) for alias in node.names)
            case ast.ImportFrom():
                found.imports.append((node.lineno, node.level, node.module or ""))
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                last = node.end_lineno or node.lineno
                found.functions.append((node.lineno, node.name, last - node.lineno + 1))
            case ast.Call(func=ast.Name(id="print")):
                found.prints.append(node.lineno)
    return found


@dataclass(frozen=True)
class File:
    """A `File` is a text file of the repository. `path` is relative to the root, with forward slashes."""

    path: str
    text: str

    @property
    def place(self) -> PurePosixPath:
        return PurePosixPath(self.path)

    @property
    def package(self) -> str:
        """Return the file's top-level directory."""
        return self.place.parts[0]

    @cached_property
    def outline(self) -> Outline:
        return outline(self.text)

    def lines_with(self, pattern: str) -> Iterator[str]:
        """Yield `path:line: text` for each line that matches `pattern`."""
        for number, line in enumerate(self.text.splitlines(), start=1):
            if re.search(pattern, line):
                yield f"{self.path}:{number}: {line.strip()}"


Rule = Callable[[File], Iterator[str]]


def all_files() -> list[File]:
    """List all text files, except those that tools have generated."""

    def walk(folder: Path) -> Iterator[Path]:
        for path in sorted(folder.iterdir()):
            if (
                path.is_dir()
                and path.name not in IGNORED
                and (not path.name.startswith(".") or path.name == ".ci")
            ):
                yield from walk(path)
            elif path.is_file() and (
                path.suffix in {".py", ".md", ".toml", ".sql", ".test"} or path.parent.name == ".ci"
            ):
                yield path

    return [File(path.relative_to(ROOT).as_posix(), path.read_text()) for path in walk(ROOT)]


FILES = all_files()
PYTHON = [file for file in FILES if file.place.suffix == ".py"]
SOURCES = [file for file in PYTHON if file.package in PACKAGES]
PAGES = [file for file in FILES if file.place.suffix == ".md"]


def bad_imports(file: File) -> Iterator[str]:
    """Find imports that load a second copy, leave their package relatively, or name their own package absolutely."""
    for line, level, module in file.outline.imports:
        where = f"{file.path}:{line}"
        parts = module.split(".")
        if level == 0 and parts[0] in PACKAGES:
            yield f"{where}: imports {module}; its name is duckraft.{module}"
        if level >= len(file.place.parts):
            yield f"{where}: a relative import that leaves {file.package}"
        if level == 0 and parts[:2] == ["duckraft", file.package] and not file.path.startswith(PUBLIC):
            yield f"{where}: imports {module} from inside {file.package}; a relative import does it"


def duckdb_outside_adapter(file: File) -> Iterator[str]:
    """DuckDB's client is used in one place, where its exceptions are turned into ours."""
    if file.package in PACKAGES and not file.path.startswith("engine/adapter/"):
        for line, level, module in file.outline.imports:
            if level == 0 and module.split(".")[0] in ("duckdb", "_duckdb"):
                yield f"{file.path}:{line}: imports duckdb; engine/adapter is the way to it"


def needs_whole_client(file: File) -> Iterator[str]:
    """A connection takes Arrow and makes relations once the package `duckdb` is loaded, as it always is in tests."""
    has_own_connections = file.path.startswith("engine/dbapi/")  # Theirs have methods of the same names.
    if not has_own_connections and "\nimport duckdb\n" not in file.text:
        methods = r"register|sql|append|(query_)?appender|from_\w+|to_arrow_\w+"
        yield from file.lines_with(rf"(connection|connections\.gateway|cursor|instance)\.({methods})\(")


def reads_a_statement_again(file: File) -> Iterator[str]:
    """Below the session layer, a statement is an already classified value. Two parsers have a single caller."""
    if file.path.startswith(
        tuple(
            f"engine/{name}/"
            for name in (
                "admin/system_tables",
                "cluster",
                "commands",
                "ddl",
                "dispatch",
                "dml",
                "executor",
                "gateway",
                "row_security",
                "views",
            )
        )
    ):
        yield from file.lines_with(
            r"\bclassify\(|\b(significant|Reader|Words|name_of_target|object_name|match|search"
            r"|parse_(?!access|alter_type)\w+)\(statement\.(numbered\.)?(text|written)\b"
        )


def lowercases_a_name(file: File) -> Iterator[str]:
    """DuckDB folds only A to Z, as `fold` and `fold_sql` do."""
    if file.path.startswith(
        tuple(f"engine/{name}/" for name in ("planner", "dml", "transactions", "storage", "gateway/shards"))
    ):
        yield from file.lines_with(r"(?:name|identifier|schema|alias)\.lower\(|str\.lower")
    yield from file.lines_with(r"\blower\((?:\w+\.)?(?:(?:table|schema|column|index)_name|relname)\)")


def missing_docstring(file: File) -> Iterator[str]:
    if not file.outline.has_docstring:
        yield f"{file.path}: no module docstring"


def too_long(file: File) -> Iterator[str]:
    if (lines := len(file.text.splitlines())) > LINES_MAX:
        yield f"{file.path}: {lines} lines"
    for line, name, lines in file.outline.functions:
        if lines > FUNCTION_LINES_MAX:
            yield f"{file.path}:{line}: {name} has {lines} lines"


def names_no_module(file: File) -> Iterator[str]:
    """A module that a text names must exist in the file's directory, or under one of its ancestors."""
    for number, line in enumerate(file.text.splitlines(), start=1):
        for name in re.findall(r"`([\w/]+\.py)`", line):
            if not any((ROOT / folder / name).is_file() for folder in file.place.parents):
                yield f"{file.path}:{number}: there is no {name}"


def name_says_nothing(file: File) -> Iterator[str]:
    if SAYS_NOTHING.intersection([*file.place.parent.parts, file.place.stem]):
        yield f"{file.path}: a name that does not say what it holds"


def left_for_later(file: File) -> Iterator[str]:
    yield from file.lines_with(r"\b(?:TO[D]O|FIX[M]E|XX[X])\b")


def prints(file: File) -> Iterator[str]:
    """The engine has no terminal."""
    if file.package == "engine":
        for line in file.outline.prints:
            yield f"{file.path}:{line}: prints"


def machine_paths(file: File) -> Iterator[str]:
    """Find paths that exist on only one machine."""
    yield from file.lines_with(r"(?<![\w.~$}/*:-])/(?:work|root|home|Users)(?:/\w|\b(?![\w/]))")


def unqualified_catalog(file: File) -> Iterator[str]:
    """Internal SQL must qualify DuckDB's catalog, since in a session the short name shows the user's tables."""
    # These ask for the user's tables on purpose.
    shows_users = file.place.stem in {
        "user_catalog",
        "outline",
        "reflection",
        "catalog_sync",
        "schema_statements",
        "show",
        "temporaries",
    }
    shows_users |= file.path.startswith(
        (
            "engine/postgres/pg_catalog/",
            "engine/postgres/ddl/",
            "engine/postgres/settings/",
            "engine/cdc/mirror/",
        )
    )
    if file.package == "engine" and not shows_users:
        yield from file.lines_with(r"(?:FROM|JOIN) (?:duckdb_|pragma_database)\w+\(")


def misplaced_test(file: File) -> Iterator[str]:
    """A test module is named after the module that it tests, and only a test module holds tests."""
    if file.package != "tests" or file.place.name in {"conftest.py", "__init__.py"}:
        return
    if not file.place.name.startswith("test_"):
        if file.outline.has_tests:
            yield f"{file.path}: tests in it are never collected; call it test_….py"
        return
    if file.path in BEYOND_ONE_MODULE or file.path.startswith(SUITES):
        return
    folder, name = file.place.parent.relative_to("tests"), file.place.stem.removeprefix("test_")
    if not (ROOT / folder / f"{name}.py").is_file() and not (ROOT / folder / name / "__init__.py").is_file():
        yield f"{file.path}: there is no {folder / name}.py; rename it, or list it in BEYOND_ONE_MODULE"


def broken_links(file: File) -> Iterator[str]:
    """Find a page's broken links to files and headings."""
    prose = re.sub(r"^```.*?^```", "", file.text, flags=re.DOTALL | re.MULTILINE)
    for target in re.findall(r"\]\(([^)\s]+)\)", prose):
        if re.match(r"[a-z]+:", target):
            continue
        name, _, heading = target.partition("#")
        path = ROOT / file.place.parent / name
        if name and not path.exists():
            yield f"{file.path}: {target} does not exist"
        elif heading and heading not in headings(path.read_text() if name else file.text):
            yield f"{file.path}: {target} has no such heading"


def headings(text: str) -> set[str]:
    """Return the anchors of a page's headings, as GitHub names them."""
    found = re.findall(r"^#+ +(.+?) *$", text, flags=re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in found}


RULES: list[tuple[Rule, list[File]]] = [
    (bad_imports, PYTHON),
    (duckdb_outside_adapter, SOURCES),
    (needs_whole_client, SOURCES),
    (reads_a_statement_again, SOURCES),
    (lowercases_a_name, SOURCES),
    (missing_docstring, PYTHON),
    (too_long, PYTHON),
    (names_no_module, SOURCES),
    (name_says_nothing, PYTHON),
    (left_for_later, FILES),
    (prints, SOURCES),
    (machine_paths, FILES),
    (unqualified_catalog, SOURCES),
    (misplaced_test, PYTHON),
    (broken_links, PAGES),
]


@pytest.mark.parametrize(("rule", "files"), [pytest.param(*each, id=each[0].__name__) for each in RULES])
def test_no_file_breaks_the_rule(rule: Rule, files: list[File]) -> None:
    assert files
    assert [offence for file in files for offence in rule(file)] == []


@pytest.mark.parametrize(
    ("rule", "path", "text"),
    [
        (bad_imports, "engine/a.py", "import engine.errors"),
        (bad_imports, "tests/test_a.py", "from shell import cli"),
        (bad_imports, "shell/a.py", "from ..engine import errors"),
        (bad_imports, "engine/parser/a.py", "from ...shell import cli"),
        (bad_imports, "engine/a.py", "def f():\n    from duckraft.engine.errors import Error"),
        (duckdb_outside_adapter, "engine/planner/a.py", "import duckdb"),
        (duckdb_outside_adapter, "shell/a.py", "from duckdb import connect"),
        (needs_whole_client, "engine/a.py", "connection.register('rows', reader)"),
        (reads_a_statement_again, "engine/executor/a.py", "kind = classify(sql).kind"),
        (missing_docstring, "engine/a.py", "x = 1"),
        (too_long, "engine/a.py", "x = 1\n" * (LINES_MAX + 1)),
        (too_long, "engine/a.py", "def f():\n" + "    x = 1\n" * FUNCTION_LINES_MAX),
        (too_long, "engine/a.py", "class A:\n  async def f():\n" + "    x = 1\n" * FUNCTION_LINES_MAX),
        (names_no_module, "engine/parser/a.py", "# See `no_such_module.py`."),
        (name_says_nothing, "engine/utils.py", ""),
        (name_says_nothing, "shell/common/a.py", ""),
        (left_for_later, "engine/a.py", "x = 1  # TO" + "DO: mend"),
        (prints, "engine/a.py", "def f():\n    print(1)"),
        (machine_paths, "docs/a.md", "look into /" + "home/ada/duck"),
        (machine_paths, "tests/a.py", 'open("/' + 'work")'),
        (unqualified_catalog, "engine/a.py", 'SQL = "SELECT 1 FROM duckdb_tables()"'),
        (misplaced_test, "tests/engine/parser/test_nothing_like_it.py", ""),
        (misplaced_test, "tests/engine/lexer.py", "def test_it(): ..."),
        (broken_links, "docs/a.md", "see [this](no-such-page.md)"),
        (broken_links, "docs/a.md", "# Here\nsee [this](#there)"),
        (broken_links, "docs/a.md", "see [this](../README.md#no-such-heading)"),
    ],
)
def test_the_rule_finds_an_offence(rule: Rule, path: str, text: str) -> None:
    assert list(rule(File(path, text)))


@pytest.mark.parametrize(
    ("rule", "path", "text"),
    [
        (bad_imports, "engine/parser/a.py", "from ..errors import Error\nfrom . import b\nimport sqlglot"),
        (bad_imports, "shell/a.py", "from duckraft.engine.errors import Error"),
        (duckdb_outside_adapter, "engine/adapter/a.py", "import duckdb"),
        (too_long, "engine/a.py", "def f():\n" + "    x = 1\n" * (FUNCTION_LINES_MAX - 1)),
        (
            names_no_module,
            "engine/parser/a.py",
            "# See `lexer.py`, `adapter/duck.py` and `engine/errors.py`.",
        ),
        (prints, "shell/a.py", "print(1)"),
        (machine_paths, "docs/a.md", "see https://example.org/home/page and docs/work/a and frame/work"),
        (unqualified_catalog, "engine/a.py", 'SQL = "SELECT 1 FROM system.main.duckdb_tables()"'),
        (misplaced_test, "tests/test_tidy.py", "def test_it(): ..."),
        (
            broken_links,
            "docs/a.md",
            "# What is it?\n[this](#what-is-it), [that](../README.md), [web](https://x.org)",
        ),
    ],
)
def test_the_rule_accepts_valid_input(rule: Rule, path: str, text: str) -> None:
    assert list(rule(File(path, text))) == []


def test_the_import_root_links_to_the_three_packages() -> None:
    folder = ROOT / "tests" / "_importroot" / "duckraft"
    found = {path.name: path.readlink().as_posix() if path.is_symlink() else "" for path in folder.iterdir()}
    found.pop("__pycache__", None)
    links = {name: f"../../../{name}" for name in PACKAGES}
    assert found == links | {
        name: f"../../../{PUBLIC}/{name}" for name in ("__init__.py", "py.typed", "sqltypes.py")
    }


def test_every_package_is_typed_and_every_folder_of_sources_is_a_package() -> None:
    assert [name for name in PACKAGES if not (ROOT / name / "py.typed").is_file()] == []
    folders = {(ROOT / file.path).parent for file in SOURCES}
    assert [folder for folder in sorted(folders) if not (folder / "__init__.py").is_file()] == []


def test_engine_packages_are_documented() -> None:
    for package in ROOT.glob("engine/*/__init__.py"):
        assert re.search(r"(?s)Start with.*It may import", package.read_text()), package


def test_there_are_no_import_cycles() -> None:
    """This includes deferred and type-only imports. Code that two modules need belongs in a layer below both."""
    graph = grimp.build_graph("duckraft", cache_dir=None)
    imported = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    TopologicalSorter(imported).prepare()


def test_tests_that_are_listed_exist() -> None:
    assert sorted(path for path in BEYOND_ONE_MODULE if not (ROOT / path).is_file()) == []


def test_names_that_tests_patch_by_path_exist() -> None:
    """A rename misses these strings, and a sampled slow test may not notice for many runs."""
    for file in PYTHON:
        for path in re.findall(r'(?:setattr|patch)\(\s*"(duckraft\.[\w.]+)"', file.text):
            pkgutil.resolve_name(path)
