"""The rights a role can have: on a table, on a schema, on the whole system."""

from __future__ import annotations

from enum import StrEnum


class Right(StrEnum):
    """What `GRANT … ON SYSTEM` gives; every admin command names the one it needs.

    MONITOR: see the sessions, statements and locks of others, statistics, and the audit log. OPERATE: KILL, CHECKPOINT,
    unlocking what others locked, global settings, nodes and shards. DEFINE: CREATE, and with it owning what was made.
    MANAGE_USERS: roles, passwords, grants. READ_FILES and WRITE_FILES: files, directories and URLs from SQL.
    LOAD_EXTENSIONS: INSTALL and LOAD, which run foreign code. BACKUP: making, listing and verifying backups, and
    restoring tables for their owners.
    """

    MONITOR = "MONITOR"
    OPERATE = "OPERATE"
    DEFINE = "DEFINE"
    MANAGE_USERS = "MANAGE USERS"
    READ_FILES = "READ FILES"
    WRITE_FILES = "WRITE FILES"
    LOAD_EXTENSIONS = "LOAD EXTENSIONS"
    BACKUP = "BACKUP"


class TableRight(StrEnum):
    """What `GRANT … ON TABLE` gives."""

    SELECT = "SELECT"
    INSERT = "INSERT"
    UPDATE = "UPDATE"
    DELETE = "DELETE"
    TRUNCATE = "TRUNCATE"
    REFERENCES = "REFERENCES"
