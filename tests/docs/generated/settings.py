"""The documentation of settings is generated from their definitions."""

from __future__ import annotations

from collections.abc import Iterable

from duckraft.engine.catalog.archive_settings import ArchiveSettings
from duckraft.engine.gateway.settings.archive_settings import ARCHIVE_SETTINGS
from duckraft.engine.settings import CLUSTER_SETTINGS, SESSION_SETTINGS
from duckraft.shell.cluster.settings import GROUPS

_HEAD = """\
# Settings

Settings control timeouts, consistency, replication and resources. `SHOW name` reads one setting, `duckdb_settings()`
lists those of the session and server, and `SHOW CLUSTER` those of the cluster.

```sql
SET statement_timeout = '5s';
SET GLOBAL memory_limit = '4GB';
```

[DuckDB's settings](sql.md) work too. Durations are in milliseconds unless they have a unit: `'5s'`, `'1min'`, `'2h'`.
`ALTER USER ada SET name = value` sets the default for that user's new sessions.
"""

_SCOPES = {
    "Session": "`SET name = value` applies to the current session.",
    "Server": "`SET GLOBAL name = value` applies to all sessions of this server or node until it stops.",
    "Database": "`SET GLOBAL name = value`, run by a superuser, applies to all nodes and persists.",
    "Cluster": "`SET CLUSTER name = value` applies to all nodes and persists.",
}

_NODE = """\
## Node

`duckraft start --help` describes the startup options of a node and their defaults. Each can be given as a command-line
option (`--memory-limit`), an environment variable (`DUCKRAFT_MEMORY_LIMIT`), or a key (`memory_limit`) in the TOML file
named by `--config`, in that order of precedence. Paths in the file are relative to it. For a list, repeat the option,
or separate the values with spaces in the variable. A client address is `HOST:PORT` or `unix:PATH`.

```toml
name = "n2"
data = "/var/lib/duckraft"
secret_file = "/etc/duckraft/secret"
listen = "10.0.0.2:5434"
join = ["10.0.0.1:5434", "10.0.0.3:5434"]
memory_limit = "8GB"
```

`duckraft start` has the options below. `duckraft serve` takes those for clients, and `--shards`, `--threads` and
`--memory-limit`.
"""


def page() -> str:
    """Return the Markdown page of settings."""
    own = [
        (one.is_global, (one.name, f"`{one.default}`", one.values.takes, one.description))
        for one in SESSION_SETTINGS.values()
    ]
    cluster = (
        (one.name, f"`{one.default}`", one.values.takes, one.description) for one in CLUSTER_SETTINGS.values()
    )
    archive = (
        (one.name, f"`{text}`" if (text := one.text(ArchiveSettings())) else "none", one.takes, one.meaning)
        for one in ARCHIVE_SETTINGS.values()
    )
    options = "".join(
        f"- {title}: {', '.join(f'`{one.option}`' for one in group)}\n" for title, group in GROUPS.items()
    )
    return "\n".join(
        [
            _HEAD,
            _table("Session", (row for is_global, row in own if not is_global)),
            _table("Server", (row for is_global, row in own if is_global)),
            _table("Database", archive),
            _table("Cluster", cluster),
            _NODE,
            options,
        ]
    )


def _table(scope: str, rows: Iterable[tuple[str, str, str, str]]) -> str:
    lines = "".join(
        f"| `{name}` | {default} | {takes} | {meaning} |\n" for name, default, takes, meaning in rows
    )
    return f"## {scope}\n\n{_SCOPES[scope]}\n\n| Setting | Default | Values | Description |\n|---|---|---|---|\n{lines}"
