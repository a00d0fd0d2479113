"""Each test of SQL behaviour runs in all three configurations.

    pytestmark = pytest.mark.sql                   # the file's tests that use `database` or `session`
    @pytest.mark.sql("embedded", "distributed")    # only in these
    @pytest.mark.internals                         # only embedded, on a database of its own

The tests of a file share one database for each configuration (`deployment.py`). Apart from a fixed sample, the
cases that are not embedded are slow.

Other tests get a new database, unless they have one of these marks:

    @pytest.mark.shared_database              # shares one with the file's other tests that have the mark
    @pytest.mark.shared_database(fill=fill)   # shares one that `fill` has filled; also for `sql` tests
"""

from __future__ import annotations

import zlib
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, closing

import pytest

from duckraft.engine.cluster.distributed.ddl import tables
from duckraft.engine.database import Database
from duckraft.engine.session import Session

from .deployment import SHARDS, Configuration, Deployment, Fill
from .groups import groups_for_every_table

SAMPLE = 20
"""One in so many cases of the server and distributed configurations is not slow."""

_HAS_FAILED = pytest.StashKey[bool]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--configuration",
        choices=[one.value for one in Configuration],
        help="run all tests of SQL behaviour in this configuration, and no others",
    )


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    mark = metafunc.definition.get_closest_marker("sql")
    is_internal = metafunc.definition.get_closest_marker("internals") is not None
    if mark is not None and not is_internal and "configuration" in metafunc.fixturenames:
        metafunc.parametrize("configuration", [Configuration(name) for name in mark.args or Configuration])


def configuration_of(item: pytest.Item) -> Configuration | None:
    """Return a test's configuration, or None if it does not test SQL behaviour."""
    return item.callspec.params.get("configuration") if hasattr(item, "callspec") else None


def pytest_itemcollected(item: pytest.Item) -> None:
    configuration = configuration_of(item)
    if configuration in (None, Configuration.EMBEDDED):
        return
    if zlib.crc32(item.nodeid.encode()) % SAMPLE:
        item.add_marker("slow")
    item.add_marker("timed")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if (wanted := config.getoption("--configuration")) is not None:
        config.hook.pytest_deselected(items=[item for item in items if configuration_of(item) != wanted])
        items[:] = [item for item in items if configuration_of(item) == wanted]


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """A database is not used again after an unexpected failure, which would then spread to other tests."""
    report = yield
    item.stash[_HAS_FAILED] = report.failed
    return report


@pytest.fixture(scope="session", autouse=True)
def _every_table_distributed() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(tables, "groups_for", groups_for_every_table)
        yield


@pytest.fixture
def configuration() -> Configuration | None:
    """Return None, unless the mark `sql` parametrizes this fixture."""
    return None


@pytest.fixture(scope="module")
def _spare() -> Iterator[dict[tuple[Configuration, Fill | None, int], Deployment]]:
    """Hold the databases that earlier tests of the file have left for reuse."""
    spare = {}
    yield spare
    for deployment in spare.values():
        deployment.close()


@pytest.fixture
def database_with(
    request: pytest.FixtureRequest, configuration: Configuration | None, _spare: dict
) -> Iterator[Callable[..., Database]]:
    """Provide a database filled by a given function, which runs again only after a test has changed something."""
    is_internal = request.node.get_closest_marker("internals") is not None
    shared = request.node.get_closest_marker("shared_database")
    with ExitStack() as stack:

        def release(key: tuple, deployment: Deployment) -> None:
            if key not in _spare and not request.node.stash.get(_HAS_FAILED, False) and deployment.recycle():
                _spare[key] = deployment
            else:
                deployment.close()

        def acquire(fill: Fill | None, shards: int = SHARDS) -> Database:
            if shared is not None:
                fill = shared.kwargs.get("fill", fill)
            key = (configuration or Configuration.EMBEDDED, fill, shards)
            if is_internal or (configuration, fill, shared) == (None, None, None):
                deployment = stack.enter_context(closing(Deployment(*key)))
            else:
                deployment = _spare.pop(key, None) or Deployment(*key)
                stack.callback(release, key, deployment)
            deployment.prepare()
            return deployment.database

        yield acquire


@pytest.fixture
def database(database_with: Callable[[Fill | None], Database]) -> Database:
    """Provide an empty in-memory database with three shards. Only tests marked `sql` or `shared_database` share one."""
    return database_with(None)


@pytest.fixture
def session(database: Database) -> Session:
    """Provide a session on `database`."""
    return database.session()
