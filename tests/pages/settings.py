"""The page of the docs about settings, made from their definitions."""

from __future__ import annotations

from collections.abc import Iterable

from duckraft.engine.catalog.archiving import ArchiveSettings
from duckraft.engine.coordination.cluster_settings import SETTINGS as OF_CLUSTERS
from duckraft.engine.gateway.archive_settings import OF_ARCHIVE
from duckraft.engine.gateway.own_settings import OWN
from duckraft.shell.cluster.settings import GROUPS, Setting

_HEAD = """\
# Settings

| Of a | Set by | Holds for |
|---|---|---|
| [session](#session) | `SET name = value` | the session |
| user | `ALTER USER ada SET name = value` | new sessions of the user |
| [server](#server) | `SET GLOBAL name = value` | all sessions of this server or node, until it stops |
| [database](#database) | `SET GLOBAL name = value`, by a superuser | all nodes, also after a restart |
| [cluster](#cluster) | `SET CLUSTER name = value` | all nodes |
| [node](#node) | options, environment, a file | the node, from its start on |

`SHOW name` reads one, `duckdb_settings()` all of a session and its server, `SHOW CLUSTER` those of the cluster.
Durations are in milliseconds or have a unit: `500`, `'5s'`, `'1min'`, `'2h'`. Settings of [DuckDB](sql.md#settings)
work as well, such as `SET GLOBAL memory_limit = '4GB'`.
"""

_NODE = """\
## Node

These are options of `duckraft start`, variables of the environment (`DUCKRAFT_MEMORY_LIMIT` for `--memory-limit`), and
keys (`memory_limit`) of a [TOML](https://toml.io) file that `--config` names, whose paths are relative to it. Options
go before variables, and these before the file. What takes a list is given several times as an option, and with blanks
between in a variable. An ADDRESS is `HOST:PORT` or `unix:PATH`.

```toml
name = "n2"
data = "/var/lib/duckraft"
secret_file = "/etc/duckraft/secret"
listen = "10.0.0.2:5434"
join = ["10.0.0.1:5434", "10.0.0.3:5434"]
memory_limit = "8GB"
```

`duckraft serve` has the options under [Clients](#clients), `--shards`, `--threads` and `--memory-limit`.
"""

_PLAIN = "| Setting | Default | Takes | Meaning |"
_OPTIONS = "| Option | Default | Takes | Meaning |"


def page() -> str:
    """The whole page, in Markdown."""
    own = [(one.is_global, (one.name, f"`{one.default}`", one.takes, one.meaning)) for one in OWN.values()]
    cluster = ((one.name, f"`{one.default}`", one.takes, one.description) for one in OF_CLUSTERS.values())
    archive = (
        (one.name, f"`{text}`" if (text := one.text(ArchiveSettings())) else "none", one.takes, one.meaning)
        for one in OF_ARCHIVE.values()
    )
    return "\n".join(
        [
            _HEAD,
            _table("## Session", _PLAIN, (row for is_global, row in own if not is_global)),
            _table("## Server", _PLAIN, (row for is_global, row in own if is_global)),
            _table("## Database", _PLAIN, archive),
            _table("## Cluster", _PLAIN, cluster),
            _NODE,
            *(_table(f"### {title}", _OPTIONS, map(_of_node, group)) for title, group in GROUPS.items()),
        ]
    )


def _of_node(setting: Setting) -> tuple[str, str, str, str]:
    has_words = setting.is_needed or setting.unless_given
    default = setting.shown_default if has_words else f"`{setting.shown_default}`"
    takes = f"{setting.kind.placeholder}{', …' if setting.kind.is_list else ''}" or setting.kind.expected
    return setting.option, default, takes, setting.help.rstrip(".")


def _table(title: str, head: str, rows: Iterable[tuple[str, str, str, str]]) -> str:
    lines = "".join(
        f"| `{name}` | {default} | {takes} | {meaning} |\n" for name, default, takes, meaning in rows
    )
    return f"{title}\n\n{head}\n|---|---|---|---|\n{lines}"
