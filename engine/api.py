"""This is the engine's interface for `proxy` and `shell`. import-linter keeps them out of everything else.

They run statements through `database.py` and `session.py`, read `gateway/results/`, implement `gateway/services/`, and
may use `admin/`, `monitoring/` and the libraries that know no session, such as `parser/`. A node also assembles
`consensus/`, `cluster/replication/` and `backup/`. Whatever else they need of the engine's core is listed here.

A name is imported when it is first used, so that a client does not load what only a server needs.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .catalog.archive_settings import ArchiveSettings
    from .catalog.model import Catalog
    from .catalog.objects import SCHEMA
    from .catalog.resharding import Stage, Task
    from .catalog.store import NEWEST_FORMAT
    from .cluster.distributed.connections.load_stream import LoadStream
    from .cluster.distributed.connections.metadata_group import is_primary
    from .cluster.distributed.ddl.schema_changes import finish
    from .cluster.distributed.queries.shuffle_source import offer
    from .cluster.distributed.routing import is_distributed_ddl
    from .cluster.distributed.transactions.commit_driver import forget_decisions, resolve_abandoned
    from .cluster.distributed.transactions.deadlocks import RECOVERY, break_deadlocks
    from .dispatch.name_resolution.repeatability import VersionStamp, is_repeatable, version_stamp
    from .executor import fencing
    from .executor.context import Context
    from .executor.dml.events import triggers_by_table
    from .executor.dml.input_rows import with_defaults
    from .executor.dml.insert_batches import multirow_inserts
    from .executor.dml.repeated_writes import MAX_SETS, MIN_SETS
    from .executor.handles import CachedPlan, Handle
    from .executor.remote.failover_wait import no_primary_error
    from .executor.remote.group_sessions import groups_of
    from .executor.remote.session import primary_changed
    from .executor.settings import on_commit
    from .gateway.columns import Insertable, insertable_columns
    from .gateway.connections import unions
    from .gateway.derived import ShapePart
    from .gateway.gateway import Gateway
    from .gateway.instance import initialize_instance
    from .gateway.participants.markers import is_coordinator
    from .gateway.round_robin import MAX_ROWS
    from .gateway.table_format import track_formats
    from .planner.explain import TIERS
    from .planner.load_balancer import Reader
    from .planner.sqlglot_parser import parse
    from .planner.tier import Tier
    from .transactions.distributed.steps import HOME
    from .transactions.transaction import State, Transaction

_FOR_PROTOCOLS = {
    "catalog.model": ("Catalog",),
    "catalog.objects": ("SCHEMA",),
    "cluster.distributed.routing": ("is_distributed_ddl",),
    "dispatch.name_resolution.repeatability": ("VersionStamp", "is_repeatable", "version_stamp"),
    "executor.context": ("Context",),
    "executor.dml.events": ("triggers_by_table",),
    "executor.dml.input_rows": ("with_defaults",),
    "executor.dml.insert_batches": ("multirow_inserts",),
    "executor.dml.repeated_writes": ("MAX_SETS", "MIN_SETS"),
    "executor.handles": ("CachedPlan", "Handle"),
    "executor.settings": ("on_commit",),
    "gateway.columns": ("Insertable", "insertable_columns"),
    "gateway.connections": ("unions",),
    "gateway.derived": ("ShapePart",),
    "gateway.gateway": ("Gateway",),
    "gateway.instance": ("initialize_instance",),
    "gateway.round_robin": ("MAX_ROWS",),
    "planner.explain": ("TIERS",),
    "planner.sqlglot_parser": ("parse",),
    "planner.tier": ("Tier",),
    "transactions.transaction": ("State", "Transaction"),
}
_FOR_NODES = {
    "catalog.archive_settings": ("ArchiveSettings",),
    "catalog.resharding": ("Stage", "Task"),
    "catalog.store": ("NEWEST_FORMAT",),
    "cluster.distributed.connections.load_stream": ("LoadStream",),
    "cluster.distributed.connections.metadata_group": ("is_primary",),
    "cluster.distributed.ddl.schema_changes": ("finish",),
    "cluster.distributed.queries.shuffle_source": ("offer",),
    "cluster.distributed.transactions.commit_driver": ("forget_decisions", "resolve_abandoned"),
    "cluster.distributed.transactions.deadlocks": ("RECOVERY", "break_deadlocks"),
    "executor": ("fencing",),
    "executor.remote.failover_wait": ("no_primary_error",),
    "executor.remote.group_sessions": ("groups_of",),
    "executor.remote.session": ("primary_changed",),
    "gateway.participants.markers": ("is_coordinator",),
    "gateway.table_format": ("track_formats",),
    "planner.load_balancer": ("Reader",),
    "transactions.distributed.steps": ("HOME",),
}
_MODULES = {
    name: module for part in (_FOR_PROTOCOLS, _FOR_NODES) for module, names in part.items() for name in names
}

__all__ = [
    "HOME",
    "MAX_ROWS",
    "MAX_SETS",
    "MIN_SETS",
    "NEWEST_FORMAT",
    "RECOVERY",
    "SCHEMA",
    "TIERS",
    "ArchiveSettings",
    "CachedPlan",
    "Catalog",
    "Context",
    "Gateway",
    "Handle",
    "Insertable",
    "LoadStream",
    "Reader",
    "ShapePart",
    "Stage",
    "State",
    "Task",
    "Tier",
    "Transaction",
    "VersionStamp",
    "break_deadlocks",
    "fencing",
    "finish",
    "forget_decisions",
    "groups_of",
    "initialize_instance",
    "insertable_columns",
    "is_coordinator",
    "is_distributed_ddl",
    "is_primary",
    "is_repeatable",
    "multirow_inserts",
    "no_primary_error",
    "offer",
    "on_commit",
    "parse",
    "primary_changed",
    "resolve_abandoned",
    "track_formats",
    "triggers_by_table",
    "unions",
    "version_stamp",
    "with_defaults",
]

if not TYPE_CHECKING:

    def __getattr__(name: str) -> object:
        """Import a name of the interface."""
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        module = import_module(f"{__package__}.{_MODULES[name]}")
        value = getattr(module, name) if hasattr(module, name) else import_module(f"{module.__name__}.{name}")
        globals()[name] = value
        return value
