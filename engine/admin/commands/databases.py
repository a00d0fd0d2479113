"""CREATE DATABASE and DROP DATABASE are registered for HELP and the reference.

`parser/databases.py` parses them, and `commands/databases.py` executes them.
"""

from __future__ import annotations

from ...access.privileges import Privilege
from ...parser.databases import CREATE_USAGE, DROP_USAGE
from ..command import Command

_GROUP = "Server"
_EMBEDDED = "0A000"

COMMANDS = (
    Command(
        CREATE_USAGE,
        "Create another database on this server, with its own tables and files.",
        "CREATE DATABASE test_shop",
        _GROUP,
        Privilege.DEFINE,
        refused=_EMBEDDED,
        name="CREATE DATABASE",
    ),
    Command(
        DROP_USAGE,
        "Drop a database and its files; `FORCE` disconnects its clients. For its owner and superusers.",
        "DROP DATABASE test_shop",
        _GROUP,
        refused=_EMBEDDED,
        name="DROP DATABASE",
    ),
)
