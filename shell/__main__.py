"""The entry point starts and ends the `duckraft` process (also `python -m duckraft.shell`). `cli.py` does the work."""

from __future__ import annotations

import atexit
import os
import sys
from contextlib import suppress

from .process_image import tune_allocator
from .runtime import no_garbage_collection


def main() -> None:
    """Run the `duckraft` command."""
    tune_allocator()
    code: object = None

    def leave() -> None:
        """Flush the standard streams and exit the process at once, if the command has returned an exit code.

        This skips interpreter teardown, which is slower than a small statement, and in which a native thread that asks
        for the GIL aborts the process. The command has closed its resources.
        """
        if isinstance(code, int):
            with suppress(OSError, ValueError):  # Python's own exit hits the error again and reports it.
                sys.stdout.flush()
                sys.stderr.flush()
                os._exit(code)

    atexit.register(leave)  # Registered first, this runs after all other handlers and threads have ended.
    with no_garbage_collection():
        from . import cli
    try:
        cli.main()
    except SystemExit as end:
        code = end.code
        raise


if __name__ == "__main__":
    main()
