"""A role can have system privileges and table privileges."""

from __future__ import annotations

from enum import StrEnum


class Privilege(StrEnum):
    """`GRANT … ON SYSTEM` gives these privileges. Every admin command names the one that it needs.

    - MONITOR shows other users' sessions, statements and locks, statistics, and the audit log.
    - OPERATE allows KILL, CHECKPOINT, releasing other users' locks, and managing global settings, nodes and shards.
    - DEFINE allows CREATE. The creator owns the new object.
    - MANAGE_USERS allows changing roles, passwords and grants.
    - READ_FILES and WRITE_FILES give SQL access to files, directories and URLs.
    - LOAD_EXTENSIONS allows INSTALL and LOAD, which run third-party code.
    - BACKUP allows taking, listing and verifying backups, and restoring tables for their owners.
    """

    MONITOR = "MONITOR"
    OPERATE = "OPERATE"
    DEFINE = "DEFINE"
    MANAGE_USERS = "MANAGE USERS"
    READ_FILES = "READ FILES"
    WRITE_FILES = "WRITE FILES"
    LOAD_EXTENSIONS = "LOAD EXTENSIONS"
    BACKUP = "BACKUP"


class TablePrivilege(StrEnum):
    """`GRANT … ON TABLE` gives these privileges."""

    SELECT = "SELECT"
    INSERT = "INSERT"
    UPDATE = "UPDATE"
    DELETE = "DELETE"
    TRUNCATE = "TRUNCATE"
    REFERENCES = "REFERENCES"
