"""A forked child is prevented from using database objects whose threads and locks remain in the parent.

Objects that belong to one process register with `guard_against_fork` when they are created. In a forked child, any use
of such an object raises InterfaceError. Closing it, leaving its `with` block or dropping it does nothing, so the
parent's files, locks and sockets are unaffected. Objects that the child opens itself work normally. Until a process
forks, registration is the only cost.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any, NoReturn
from weakref import WeakKeyDictionary

from .errors import InterfaceError

_guarded: WeakKeyDictionary[Any, Callable[[Any], None] | None] = WeakKeyDictionary()


def guard_against_fork(instance: Any, release: Callable[[Any], None] | None = None) -> None:
    """Register an object that a forked child must not use.

    `release` is called in the child to drop its copies of resources, such as descriptors. It must not affect the
    parent.
    """
    _guarded[instance] = release


class _Inherited:
    """These methods override those of an inherited object in a forked child, so that no lock is reached."""

    def __getattribute__(self, name: str) -> Any:
        if name == "close":
            return _do_nothing
        if name.startswith("__") or isinstance(getattr(type(self), name, None), type):
            return object.__getattribute__(self, name)  # For example, a connection's exception classes.
        raise _fork_error()

    def __enter__(self) -> NoReturn:
        raise _fork_error()

    def __exit__(self, *_: object) -> None:
        pass

    def __iter__(self) -> NoReturn:
        raise _fork_error()

    def __del__(self) -> None:
        pass


def _do_nothing() -> None:
    """Do nothing. This replaces `close` of an object that a forked child has inherited."""


def _fork_error() -> InterfaceError:
    """Return the error for using an object of the parent in a forked child."""
    return InterfaceError(
        "cannot use this object in a forked process: open a new connection in the child, or use the spawn "
        "start method",
        sqlstate="08003",
        hint="Only one process at a time can open a database directory. Use `duckraft serve` to share it.",
    )


def disable_inherited(instance: Any) -> None:
    """Make an inherited object raise InterfaceError on use in a forked child, and never be freed.

    Release callbacks use this for unregistered objects.
    """
    import ctypes

    # The object must never be freed, even at exit: DuckDB would wait for threads that the child does not have.
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(instance))
    if hasattr(instance, "__dict__"):  # DuckDB's objects have no __dict__, and only our objects call them.
        kind = type(instance)
        # A second base class could change the memory layout, which `__class__` must keep.
        refusals = {name: method for name, method in vars(_Inherited).items() if callable(method)}
        instance.__class__ = type(kind.__name__, (kind,), refusals)


def _disable_all_in_child() -> None:
    """Release and disable every guarded object. This runs in the child right after a fork."""
    instances = dict(_guarded)
    _guarded.clear()
    for instance, release in instances.items():
        if release is not None:
            release(instance)
        disable_inherited(instance)


os.register_at_fork(after_in_child=_disable_all_in_child)
