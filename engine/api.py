"""This is the database's interface for the protocols and the shell: sessions, results and the services of a server.

`node_api.py` adds what a node needs, and `data_api.py` files and values. `parser`, `postgres` and `consensus` each have
an `api.py` of their own. import-linter keeps `proxy` and `shell` out of all other modules, except the foundations, such
as `errors.py`.
"""

from typing import TYPE_CHECKING

from .lazy import interface

if TYPE_CHECKING:
    from .access.certificates import Certificate
    from .access.login import check_exposure, is_loopback
    from .access.masking import masked
    from .access.privileges import Privilege
    from .access.roles import DATABASE_OBJECT, NO_USER
    from .access.verifiers import ITERATIONS, Verifier
    from .admin import console, registry
    from .admin.activity import SessionInfo, TransactionInfo
    from .admin.sharding import ShardInfo
    from .admin.system_tables.registry import LISTS
    from .backup.clusters import Restoration
    from .backup.salvage.report import REPORT_NAME, SalvageReport
    from .catalog.model import Catalog
    from .catalog.objects import SCHEMA
    from .catalog.sources import API, paused_for_copy
    from .catalog.store import CatalogStore
    from .cdc.ingest import formats, screening
    from .cdc.ingest.merging import load_sql
    from .cdc.ingest.options import LOAD_CHOICES, LOAD_OPTIONS, LoadOptions, load_options
    from .cdc.ingest.requests import check_client_statement, write_once
    from .cdc.ingest.targets import Presence, Target, writable_target
    from .cluster.distributed.routing import is_distributed_ddl
    from .cluster.partitions.group_staging import referenced_rows
    from .cluster.partitions.owners import route_of, state_digest
    from .database import Database
    from .dbapi.executemany import run_many
    from .dispatch.name_resolution.repeatability import VersionStamp, is_repeatable, version_stamp
    from .dml import on_commit
    from .dml.events import triggers_by_table
    from .dml.input_rows import with_defaults
    from .dml.insert_batches import multirow_inserts
    from .dml.repeated_writes import MAX_SETS, MIN_SETS
    from .executor.context import Context
    from .executor.handles import CachedPlan, Handle
    from .gateway.catalog_cache import ShapePart
    from .gateway.connections import unions
    from .gateway.gateway import Gateway
    from .gateway.instance import initialize_instance
    from .gateway.results.arrow import ArrowRows, array_of, rows_of_values
    from .gateway.results.encoded import EncodedResult
    from .gateway.results.exact import are_exact
    from .gateway.results.lossless import lossless
    from .gateway.results.query_start import AlwaysArrow, ArrowToEncode, WantsArrow, always, exact_arrow
    from .gateway.results.result import Result
    from .gateway.results.row_source import ARROW_BATCH_ROWS, BATCH_ROWS, nests_too_deep
    from .gateway.round_robin import MAX_ROWS
    from .gateway.schema.columns import Insertable, current_columns
    from .gateway.services.access_control import LOGIN_REVOKED
    from .gateway.services.cluster import Cluster
    from .gateway.services.databases import MAIN, PermissionCheck
    from .gateway.services.server import Listener, Pool
    from .gateway.services.sessions import Client, session_state
    from .gateway.services.subscriptions import SubscriptionStatus
    from .monitoring.shapes import Shape
    from .monitoring.slow_queries import SlowQuery
    from .monitoring.statement_stats import StatementStats
    from .monitoring.traces import Traces
    from .planner.explain import TIERS
    from .planner.sqlglot_parser import parse
    from .planner.tier import Tier
    from .restore import list_backups, restore
    from .session import Session
    from .sharding import UNDECIDED, Strategy, coerce
    from .sharding import from_json as strategy_from_json
    from .transactions.transaction import State, Transaction
else:
    __getattr__ = interface(__name__)
