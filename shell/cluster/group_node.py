"""`python -m duckraft.shell.cluster.group_node`: a node of a group, started by the node beside which it runs.

Promises: it logs as that one does, with the name of its group.
Leaves to others: what it is, which it is told by a pipe (`duckraft.proxy.node.groups.child`).
"""

from __future__ import annotations

import logging
import sys

from duckraft.engine.errors import Error
from duckraft.proxy.node.groups.child import take_options
from duckraft.proxy.node.process import run_node

from .. import exit_codes
from .log_lines import LogLines, log_to_standard_error

log = logging.getLogger("duckraft.groups")


def main() -> int:
    """Run it until it is told to stop. Returns the exit code."""
    name, options = take_options()
    group, _, node = name.rpartition("/")
    log_to_standard_error(LogLines(node, group))
    try:
        run_node(options, lambda *_: None)
    except Error as error:
        log.critical("cannot run: %s", error.message, extra={"sqlstate": error.sqlstate})
        return exit_codes.NO_DATABASE
    return exit_codes.FINE


if __name__ == "__main__":
    sys.exit(main())
