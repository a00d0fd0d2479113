"""The entry point of a replication group's process is run by its parent node with `python -m`.

The process logs like its parent, adding the group's name. It receives its options through a pipe
(`duckraft.proxy.node.groups.child`).
"""

from __future__ import annotations

import logging
import sys

from duckraft.engine.errors import Error
from duckraft.proxy.node.groups.child import take_options
from duckraft.proxy.node.process import run_node

from .. import exit_codes
from .log_lines import KeyValueFormatter, log_to_standard_error

log = logging.getLogger("duckraft.groups")


def main() -> int:
    """Run the group's node until it is told to stop, and return the exit code."""
    name, options = take_options()
    group, _, node = name.rpartition("/")
    log_to_standard_error(KeyValueFormatter(node, group))
    try:
        run_node(options, lambda *_: None)
    except Error as error:
        log.critical("cannot run: %s", error.message, extra={"sqlstate": error.sqlstate})
        return exit_codes.NO_DATABASE
    return exit_codes.SUCCESS


if __name__ == "__main__":
    sys.exit(main())
