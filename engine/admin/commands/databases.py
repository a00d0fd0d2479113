"""Further databases of a server: their grammar, meaning and right, for help and the reference.

Leaves to others: reading and doing them (`sql/databases.py`, `running/databases.py`).
"""

from __future__ import annotations

from ...access.rights import Right
from ...sql.databases import CREATE_USAGE, DROP_USAGE
from ..command import Command

_GROUP = "The server"
_EMBEDDED = "0A000"

COMMANDS = (
    Command(
        CREATE_USAGE,
        "Make another database of this server, with tables and files of its own.",
        "CREATE DATABASE test_shop",
        _GROUP,
        Right.DEFINE,
        refused=_EMBEDDED,
        name="CREATE DATABASE",
    ),
    Command(
        DROP_USAGE,
        "Remove such a database and its files; `FORCE` hangs up on its clients. Its owner and superusers may.",
        "DROP DATABASE test_shop",
        _GROUP,
        refused=_EMBEDDED,
        name="DROP DATABASE",
    ),
)
