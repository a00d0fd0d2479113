"""Guards that can be taken out, to show that what they keep secret is found then."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any
from unittest.mock import patch

from duckraft.engine.executor.privileges.object_checks import ObjectChecker
from duckraft.engine.gateway.connections import session_connections
from duckraft.engine.gateway.fixed_names import KnownNames

MENDS: Mapping[str, tuple[tuple[object, str, Callable[..., Any]], ...]] = {
    "names": ((KnownNames, "qualifier", lambda *_: ""),),
    "files": (
        (ObjectChecker, "_has_relation", lambda *_: True),
        (session_connections, "guarded_search_path", lambda search_path: search_path),
    ),
}
"""By name: the functions that do it, and what stands in the place of each.

names: views and macros mean what they meant when they were made. files: no name of a schema's is taken for a relation's
that DuckDB would take for a file's, and DuckDB itself reads none.
"""


@contextmanager
def without(names: Sequence[str]) -> Iterator[None]:
    """Take these out until the block ends."""
    with ExitStack() as stack:
        for name in names:
            for owner, function, instead in MENDS[name]:
                stack.enter_context(patch.object(owner, function, instead))
        yield
