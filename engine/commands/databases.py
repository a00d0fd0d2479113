"""CREATE DATABASE and DROP DATABASE are subject to checks on where and by whom they are run.

`gateway/services/databases.py` creates and removes databases, and `executor/privileges` checks the DEFINE privilege.
"""

from __future__ import annotations

from functools import partial

from ..access.roles import DATABASE_OBJECT, Access
from ..errors import Notice, NotSupportedError, ProgrammingError
from ..executor.context import Context
from ..gateway.results.result import Result
from ..gateway.services.databases import Databases, PermissionCheck
from ..parser.databases import CreateDatabase, DropDatabase, parse_database
from ..types import Parameters


def run(context: Context, sql: str, parameters: Parameters) -> Result:
    """Run CREATE DATABASE or DROP DATABASE. Raises errors.Error."""
    statement = parse_database(sql)
    tag = "CREATE DATABASE" if isinstance(statement, CreateDatabase) else "DROP DATABASE"
    if parameters is not None:
        raise ProgrammingError(f"{tag} takes no parameters", sqlstate="42P02")
    databases = _databases(context, tag)
    if context.connections.transactions.explicit is not None:
        raise ProgrammingError(
            f"{tag} cannot run inside a transaction block", sqlstate="25001", hint="COMMIT or ROLLBACK first."
        )
    role = context.gateway.access.restricted_role(context.client)
    who = None if role is None else role.name
    if isinstance(statement, CreateDatabase):
        _create(context, databases, statement, who)
    else:
        _drop(context, databases, statement, who)
    return Result((), tag)


def _databases(context: Context, tag: str) -> Databases:
    """Return the server's database manager. Raises NotSupportedError in a cluster or embedded database."""
    gateway = context.gateway
    if gateway.cluster is not None:
        raise NotSupportedError(
            f"{tag} is not supported in a cluster, which has a single database",
            hint="Use a schema, or start a separate test server with duckraft serve.",
        )
    if gateway.databases is None:
        raise NotSupportedError(
            f"{tag} is not supported in an embedded database",
            hint="Open another directory, or start a server with duckraft serve PATH.",
        )
    return gateway.databases


def _create(context: Context, databases: Databases, statement: CreateDatabase, who: str | None) -> None:
    """Create a database. `who` is the requesting role, or None if it is unrestricted."""
    if statement.if_not_exists and databases.exists(statement.name):
        context.notices.append(Notice(f'database "{statement.name}" already exists, skipping', "42P04"))
        return
    access = context.gateway.access.rules
    owner = context.client.current_user
    if statement.owner is not None and access.has_users:
        owner = access.role(statement.owner).name
    if who is not None:
        # A user who specifies no database connects to the one with the user's name.
        for role in (access.find(owner), access.find(statement.name)):
            if role is not None and role.name not in access.effective_roles(who):
                raise ProgrammingError(
                    f'must be member of role "{role.name}"',
                    sqlstate="42501",
                    hint="Only a superuser can create a database that is owned by or named after another role.",
                )
    databases.create(statement.name, owner, statement.template, _ownership_check(who, statement.template))


def _drop(context: Context, databases: Databases, statement: DropDatabase, who: str | None) -> None:
    """Run DROP DATABASE for its owner or an unrestricted user. The current database cannot be dropped."""
    if statement.if_exists and not databases.exists(statement.name):
        context.notices.append(Notice(f'database "{statement.name}" does not exist, skipping'))
        return
    if statement.name.lower() == context.gateway.name.lower():
        raise ProgrammingError(
            "cannot drop the currently open database",
            sqlstate="55006",
            hint="Connect to another database first.",
        )
    databases.drop(statement.name, _ownership_check(who, statement.name), force=statement.force)


def _ownership_check(who: str | None, name: str | None) -> PermissionCheck | None:
    """Return a check that the role `who` owns the database `name`, or None if either is None."""
    return None if who is None or name is None else partial(_check_owns, who, name)


def _check_owns(who: str, name: str, access: Access) -> None:
    """Raise ProgrammingError (42501) unless the role `who` owns the database."""
    if not access.owns(who, DATABASE_OBJECT):
        raise ProgrammingError(
            f'must be owner of database "{name}"',
            sqlstate="42501",
            hint="Ask the owner or a superuser to do this.",
        )
