"""The process `duckraft`, which is also `python -m duckraft.shell`: how it begins and ends.

Leaves to others: all that it does (`cli.py`).
"""

from __future__ import annotations

import atexit
import os
import sys
from contextlib import suppress

from .running import no_garbage_collection


def main() -> None:
    """The entry point `duckraft`."""
    code: object = None

    def leave() -> None:
        """The shell has closed all that it opened. To take its modules apart takes longer than a small statement."""
        if isinstance(code, int):
            with suppress(OSError, ValueError):  # Python comes upon it again, and tells it.
                sys.stdout.flush()
                sys.stderr.flush()
                os._exit(code)

    atexit.register(leave)  # The first is called last, when all others are done and all threads have ended.
    with no_garbage_collection():
        from . import cli
    try:
        cli.main()
    except SystemExit as end:
        if not set(sys.argv[1:2]) & set(cli.OTHERS):
            code = end.code
        raise


if __name__ == "__main__":
    main()
