"""`duckraft start` runs one cluster node in the foreground.

Standard output gets one line per client listener, and standard error gets the log. `duckraft.proxy.node.process` runs
the node, and `configuration.py` reads its settings.
"""

from __future__ import annotations

import logging
import os
import sys
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from duckraft.engine.errors import Error

from .. import exit_codes
from ..messages import describe
from ..process_image import reexec
from ..runtime import no_garbage_collection
from .configuration import node_options
from .log_lines import KeyValueFormatter, log_to_standard_error
from .settings import options

log = logging.getLogger("duckraft.start")

GROUP_PROGRAM = (sys.executable, "-P", "-m", "duckraft.shell.cluster.group_node")
"""This command runs a group's process. Without -P, a file in the current directory could shadow any module."""


def _start(config: Path | None, **given: Any) -> int:
    """Run one node of a cluster.

    A node with a new data directory joins the cluster given by --join. Without --join it creates a cluster, either
    empty or as a copy of --from. A node with existing data rejoins its cluster. SIGTERM or Ctrl-C shuts the node down
    gracefully; a second signal stops it immediately.

    All other options can also be set in the --config file; see docs/settings.md.
    """
    try:
        chosen = node_options(given, config)
    except Error as error:
        print(describe(error), file=sys.stderr)
        return exit_codes.USAGE
    log_to_standard_error(KeyValueFormatter(chosen.member.name))
    with no_garbage_collection():
        os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # NumPy would start a thread for each core.
        # Imported lazily: these modules are slow to load.
        from duckraft.proxy.node.groups.fork_server import ForkServer
        from duckraft.proxy.node.process import preload, run_node

        from ..serve import announce
        from . import group_node

        preload()
    try:
        with ExitStack() as running:
            forks = None
            with suppress(OSError):
                forks = running.enter_context(closing(ForkServer(group_node.main)))
            restarts = run_node(replace(chosen, group_program=GROUP_PROGRAM, forks=forks), announce)
    except Error as error:
        log.critical(
            "cannot run: %s", error.message, extra={"sqlstate": error.sqlstate, "hint": error.hint or ""}
        )
        return exit_codes.NO_DATABASE
    log.info("stopped")
    if restarts:
        reexec()
    return exit_codes.SUCCESS


start_command = click.Command(
    "start",
    callback=_start,
    help=_start.__doc__,
    params=[
        click.Option(
            ["--config"],
            type=click.Path(path_type=Path),
            metavar="FILE",
            help="TOML configuration file. Command-line options take precedence.",
        ),
        *options(),
    ],
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100},
)
