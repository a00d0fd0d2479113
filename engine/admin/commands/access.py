"""Users, roles and rights: their grammar, meaning and right, for help and the reference.

Leaves to others: reading and doing them (`access/statements.py`, `running/defining/roles.py`).
"""

from __future__ import annotations

from ...access.rights import Right, TableRight
from ...access.statements import DEFAULT_USAGE
from ..command import Command

_GROUP = "Users and rights"
_OPTIONS = (
    "[PASSWORD 'text'] [LOGIN | NOLOGIN] [SUPERUSER | NOSUPERUSER] [CONNECTION LIMIT n] [VALID UNTIL 'time']"
    " [STATEMENT LIMIT 'duration']"
)
_TABLE_RIGHTS = " | ".join(TableRight)
_SYSTEM_RIGHTS = " | ".join(Right)

COMMANDS = (
    Command(
        f"CREATE USER [IF NOT EXISTS] name {_OPTIONS} [IN ROLE role [, …]]",
        "Make a user, who can log in. Only a verifier of the password is stored; it may be"
        " given in its place.",
        "CREATE USER ada PASSWORD 'correct horse battery' CONNECTION LIMIT 10",
        _GROUP,
        Right.MANAGE_USERS,
        name="CREATE USER",
    ),
    Command(
        f"CREATE ROLE [IF NOT EXISTS] name {_OPTIONS} [IN ROLE role [, …]]",
        "Make a role that others can be members of.",
        "CREATE ROLE readers",
        _GROUP,
        Right.MANAGE_USERS,
        name="CREATE ROLE",
    ),
    Command(
        f"ALTER USER name {_OPTIONS}",
        "Change a user or role; everybody may change their own password.",
        "ALTER USER ada PASSWORD 'another one' VALID UNTIL '2030-01-31'",
        _GROUP,
        Right.MANAGE_USERS,
        prepares=("CREATE USER ada",),
        name="ALTER USER",
    ),
    Command(
        "ALTER USER name {SET setting = value | RESET {setting | ALL}}",
        "Change the settings that a user's sessions begin with; everybody may change their own.",
        "ALTER USER ada SET dialect = 'postgresql'",
        _GROUP,
        Right.MANAGE_USERS,
        prepares=("CREATE USER ada",),
        name="ALTER USER SET",
    ),
    Command(
        "DROP USER [IF EXISTS] name [, …]",
        "Drop users or roles; those that own something are refused.",
        "DROP USER ada",
        _GROUP,
        Right.MANAGE_USERS,
        prepares=("CREATE USER ada",),
        name="DROP USER",
    ),
    Command(
        f"GRANT {{{_TABLE_RIGHTS} | ALL}} [, …] ON [TABLE] {{table [, …] | ALL TABLES IN SCHEMA schema}} TO role [, …]",
        "Give rights on tables and views to roles, or to PUBLIC. The owner and superusers may.",
        "GRANT SELECT, INSERT ON orders TO ada",
        _GROUP,
        prepares=("CREATE USER ada",),
        name="GRANT ON TABLE",
    ),
    Command(
        f"GRANT {{{_SYSTEM_RIGHTS} | ALL}} [, …] ON SYSTEM TO role [, …]",
        "Give rights on the whole system to roles; nobody can give what they do not have.",
        "GRANT MONITOR, OPERATE ON SYSTEM TO ada",
        _GROUP,
        Right.MANAGE_USERS,
        prepares=("CREATE USER ada",),
        name="GRANT ON SYSTEM",
    ),
    Command(
        "GRANT role [, …] TO role [, …]",
        "Make roles members of others, whose rights they then have, too.",
        "GRANT readers TO ada",
        _GROUP,
        Right.MANAGE_USERS,
        prepares=("CREATE USER ada", "CREATE ROLE readers"),
        name="GRANT ROLE",
    ),
    Command(
        "REVOKE right [, …] {ON [TABLE] table [, …] | ON SYSTEM} FROM role [, …]",
        "Take rights back, in the forms of `GRANT`; also `REVOKE role FROM role`.",
        "REVOKE INSERT ON orders FROM ada",
        _GROUP,
        prepares=("CREATE USER ada", "GRANT ALL ON orders TO ada"),
        name="REVOKE",
    ),
    Command(
        DEFAULT_USAGE,
        "Have rights granted on the tables, views or sequences that a role makes from now on: whoever says it,"
        " unless `FOR ROLE` names one of which it is a member.",
        "ALTER DEFAULT PRIVILEGES IN SCHEMA main GRANT SELECT ON TABLES TO ada",
        _GROUP,
        prepares=("CREATE USER ada",),
        name="ALTER DEFAULT PRIVILEGES",
    ),
    Command(
        "ALTER TABLE table OWNER TO role",
        "Give a table to another owner; likewise views, sequences, macros, types and schemas.",
        "ALTER TABLE orders OWNER TO ada",
        _GROUP,
        prepares=("CREATE USER ada",),
        name="ALTER TABLE OWNER",
    ),
)
