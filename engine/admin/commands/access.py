"""The role and privilege statements are registered for HELP and the reference.

`access/statements.py` parses them, and `ddl/roles.py` executes them.
"""

from __future__ import annotations

from ...access.privileges import Privilege, TablePrivilege
from ...access.statements import DEFAULT_USAGE
from ..command import Command

_GROUP = "Users and privileges"
_OPTIONS = (
    "[PASSWORD 'text'] [LOGIN | NOLOGIN] [SUPERUSER | NOSUPERUSER] [CONNECTION LIMIT n] [VALID UNTIL 'time']"
    " [STATEMENT LIMIT 'duration'] [CONCURRENCY LIMIT n] [PRIORITY {LOW | NORMAL | HIGH}]"
    " [BYPASSRLS | NOBYPASSRLS] [INHERIT | NOINHERIT]"
)
_TABLE_PRIVILEGES = " | ".join(TablePrivilege)
_SYSTEM_PRIVILEGES = " | ".join(Privilege)

COMMANDS = (
    Command(
        f"CREATE USER [IF NOT EXISTS] name {_OPTIONS} [IN ROLE role [, …]]",
        "Create a user. Only a password verifier is stored; you can supply one instead of the password.",
        "CREATE USER ada PASSWORD 'correct horse battery' CONNECTION LIMIT 10",
        _GROUP,
        Privilege.MANAGE_USERS,
        name="CREATE USER",
    ),
    Command(
        f"CREATE ROLE [IF NOT EXISTS] name {_OPTIONS} [IN ROLE role [, …]]",
        "Create a role.",
        "CREATE ROLE readers",
        _GROUP,
        Privilege.MANAGE_USERS,
        name="CREATE ROLE",
    ),
    Command(
        f"ALTER USER name {_OPTIONS}",
        "Alter a user or role. Users can change their own password.",
        "ALTER USER ada PASSWORD 'another one' VALID UNTIL '2030-01-31'",
        _GROUP,
        Privilege.MANAGE_USERS,
        prepares=("CREATE USER ada",),
        name="ALTER USER",
    ),
    Command(
        "ALTER USER name {SET setting = value [LOCKED] | RESET {setting | ALL}}",
        "Set a user's session defaults. Users can change their own.",
        "ALTER USER ada SET dialect = 'postgresql'",
        _GROUP,
        Privilege.MANAGE_USERS,
        prepares=("CREATE USER ada",),
        name="ALTER USER SET",
    ),
    Command(
        "DROP USER [IF EXISTS] name [, …]",
        "Drop users or roles. Fails if they own objects.",
        "DROP USER ada",
        _GROUP,
        Privilege.MANAGE_USERS,
        prepares=("CREATE USER ada",),
        name="DROP USER",
    ),
    Command(
        f"GRANT {{{_TABLE_PRIVILEGES} | ALL}} [(column [, …])] [, …]"
        " ON [TABLE] {table [, …] | ALL TABLES IN SCHEMA schema} TO role [, …]",
        "Grant privileges on tables and views to roles or PUBLIC. For owners and superusers.",
        "GRANT SELECT, INSERT ON orders TO ada",
        _GROUP,
        prepares=("CREATE USER ada",),
        name="GRANT ON TABLE",
    ),
    Command(
        f"GRANT {{{_SYSTEM_PRIVILEGES} | ALL}} [, …] ON SYSTEM TO role [, …]",
        "Grant system privileges. You can grant only those you have.",
        "GRANT MONITOR, OPERATE ON SYSTEM TO ada",
        _GROUP,
        Privilege.MANAGE_USERS,
        prepares=("CREATE USER ada",),
        name="GRANT ON SYSTEM",
    ),
    Command(
        "GRANT role [, …] TO role [, …]",
        "Grant membership in roles. Members inherit their privileges.",
        "GRANT readers TO ada",
        _GROUP,
        Privilege.MANAGE_USERS,
        prepares=("CREATE USER ada", "CREATE ROLE readers"),
        name="GRANT ROLE",
    ),
    Command(
        "REVOKE privilege [, …] {ON [TABLE] table [, …] | ON SYSTEM} FROM role [, …]",
        "Revoke privileges, in the same forms as `GRANT`, including `REVOKE role FROM role`.",
        "REVOKE INSERT ON orders FROM ada",
        _GROUP,
        prepares=("CREATE USER ada", "GRANT ALL ON orders TO ada"),
        name="REVOKE",
    ),
    Command(
        DEFAULT_USAGE,
        "Grant privileges on future tables, views or sequences created by you or, with `FOR ROLE`, by a role "
        "you belong to.",
        "ALTER DEFAULT PRIVILEGES IN SCHEMA main GRANT SELECT ON TABLES TO ada",
        _GROUP,
        prepares=("CREATE USER ada",),
        name="ALTER DEFAULT PRIVILEGES",
    ),
    Command(
        "ALTER TABLE table OWNER TO role",
        "Change the owner of a table, view, sequence, macro, type or schema.",
        "ALTER TABLE orders OWNER TO ada",
        _GROUP,
        prepares=("CREATE USER ada",),
        name="ALTER TABLE OWNER",
    ),
)
