"""Security checks can be disabled, to prove that the fuzzer finds the leaks that they prevent."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any
from unittest.mock import patch

from duckraft.engine.executor.privileges.object_checks import ObjectChecker
from duckraft.engine.gateway.connections import session_connections
from duckraft.engine.gateway.schema.fixed_names import KnownNames

GUARDS: Mapping[str, tuple[tuple[object, str, Callable[..., Any]], ...]] = {
    "names": ((KnownNames, "qualifier", lambda *_: ""),),
    "files": (
        (ObjectChecker, "_has_relation", lambda *_: True),
        (session_connections, "guarded_search_path", lambda search_path: search_path),
    ),
}
"""This maps each guard to the functions that implement it, as (owner, attribute, stub).

`names` keeps the names in views and macros bound as at their creation. `files` keeps a qualified name that DuckDB would
read as a file from passing as a relation, and keeps DuckDB itself from reading such a file.
"""


@contextmanager
def disabled_guards(names: Sequence[str]) -> Iterator[None]:
    """Replace the named security checks by stubs until the block ends."""
    with ExitStack() as stack:
        for name in names:
            for owner, function, stub in GUARDS[name]:
                stack.enter_context(patch.object(owner, function, stub))
        yield
