"""This is the interface of PostgreSQL's dialect, types and settings for its wire protocol."""

from typing import TYPE_CHECKING

from ..lazy import interface

if TYPE_CHECKING:
    from . import preparation
    from .client import engine_name_of
    from .dialect.additions import translated, uses_pg_catalog
    from .dialect.additions.forms import NO_COLUMN
    from .dialect.additions.parameters import Targets, normalized_parameters, parameter_targets
    from .dialect.additions.tables import table_named
    from .dialect.column_names import column_names
    from .emulation import find_emulated
    from .insert_types import Destination, destination_of
    from .pg_catalog import types
    from .pg_catalog.activity import backend_pid
    from .pg_catalog.layout import INFORMATION, SCHEMA, relations
    from .pg_catalog.population import refresh
    from .pg_catalog.types import (
        BPCHAR,
        FLOAT4,
        FLOAT8,
        INT2,
        INT4,
        INT8,
        NUMERIC,
        TEXT,
        TIME,
        TIMESTAMP,
        TIMESTAMPTZ,
        VARCHAR,
        by_oid,
        duckdb_type,
        pg_type,
        pg_type_and_modifier,
        split_array_type,
        with_catalog_types,
    )
    from .preparation import (
        DDL_KINDS,
        NON_TRANSACTIONAL_KINDS,
        Preparer,
        check_columns,
        is_side_effect_free,
        returns_no_rows,
        types_of,
    )
    from .settings.discard import discard_all, discard_sequences, discard_temporaries
    from .settings.parameters import ROUND_NUMERIC
    from .settings.session_values import ClientSettings, SettingsSnapshot
    from .settings.statements import SettingChange, text_of
    from .statement import NoticeOnly, Statement, refuse_parameters
    from .values import scalars, temporal
    from .values.arrays import MAX_DIMENSIONS, map_elements, parse_array
    from .values.columns import check_bound, column_sql, normalized_column
    from .values.datetimes import parse_time, parse_timestamp
    from .values.inputs import (
        PLAIN_DATE,
        PLAIN_OFFSET,
        PLAIN_TIME,
        PLAIN_TIMESTAMP,
        PLAIN_UUID,
        input_of,
        normalized,
        shortened,
    )
    from .values.intervals import parse_interval
    from .values.options import DEFAULT_OPTIONS, InputOptions, options_of
    from .values.scalars import blob_text
else:
    __getattr__ = interface(__name__)
