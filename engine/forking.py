"""Forked processes: what a child inherits of a database looks whole, but threads and locks stayed with the parent.

What is used by one process alone is named here when it is made (`stays_here`).
Promises: in a forked child, whatever such an object is asked for raises InterfaceError at once. Closing it, leaving its
`with` and letting go of it do nothing, so that files, locks and sockets stay as the parent has them. The parent notices
nothing, and what the child opens itself works. Until a process forks, this costs nothing but the naming.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any, NoReturn
from weakref import WeakKeyDictionary

from .errors import InterfaceError

_living: WeakKeyDictionary[Any, Callable[[Any], None] | None] = WeakKeyDictionary()


def stays_here(thing: Any, release: Callable[[Any], None] | None = None) -> None:
    """A forked child must not use this.

    release: called there, to give up what the child has of it, such as descriptors, and leave what the parent has.
    """
    _living[thing] = release


class _Inherited:
    """What something of the parent is in a forked child: the first of its classes, so that no lock is in the way."""

    def __getattribute__(self, name: str) -> Any:
        if name == "close":
            return _do_nothing
        if name.startswith("__") or isinstance(getattr(type(self), name, None), type):
            return object.__getattribute__(self, name)  # Such as the classes of errors that a connection has.
        raise _forked()

    def __enter__(self) -> NoReturn:
        raise _forked()

    def __exit__(self, *_: object) -> None:
        pass

    def __iter__(self) -> NoReturn:
        raise _forked()

    def __del__(self) -> None:
        pass


def _do_nothing() -> None:
    pass


def _forked() -> InterfaceError:
    return InterfaceError(
        "cannot use this object in a forked process: open a new connection in the child, or use the spawn "
        "start method",
        sqlstate="08003",
        hint="Only one process at a time can open a database directory. Use `duckraft serve` to share it.",
    )


def leave(thing: Any) -> None:
    """In a forked child: this is the parent's. Called by what `stays_here` was given, for what is not named there."""
    import ctypes

    # Never to be freed, not even when the interpreter ends: DuckDB would wait for threads that are not there.
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(thing))
    if hasattr(thing, "__dict__"):  # DuckDB's own objects have none, and are only asked by ours.
        kind = type(thing)
        thing.__class__ = type(kind.__name__, (_Inherited, kind), {})


def _in_child() -> None:
    things = dict(_living)
    _living.clear()
    for thing, release in things.items():
        if release is not None:
            release(thing)
        leave(thing)


os.register_at_fork(after_in_child=_in_child)
