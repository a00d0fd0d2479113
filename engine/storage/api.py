"""This is the interface to files, Arrow and DuckDB's values for the protocols and the shell."""

from typing import TYPE_CHECKING

from ..lazy import interface

if TYPE_CHECKING:
    from . import duck, operations
    from .archive.objects import Objects
    from .archive.timeline import Timeline, format_time
    from .batch_writes import BatchAction, BatchWrite
    from .directory import (
        CATALOG_NAME,
        DATABASES_NAME,
        JOURNAL_NAME,
        file_error,
        lock_directory,
        locked_for_reading,
        replace_file,
        sync_directory,
        sync_tree,
    )
    from .duck import Value, typed_value
    from .error_monitor import OUT_OF_MEMORY
    from .file_types import has_type, replace_with_varchar
    from .local_files import write_file
    from .log_clock import LogClock
    from .operations import VERSION_WITH_DIRECTIVES
    from .printer import Printer
    from .returning import texts
    from .rows import INPUT_ROWS, Piece, deserialize_batches, serialize_batch, stream_pieces, without_views
    from .text_files.ambiguities import column_order_differs, column_order_notice
    from .text_files.blank_lines import skipped_lines_notice
    from .text_files.clean_copy import strip_eof_padding
    from .text_files.encoding import codec_of, detect_encoding, not_utf8_error
    from .text_files.header import find_header, lines_above_header, manual_format_options, spaced_delimiter
    from .text_files.load_errors import header_fault
    from .text_files.sample import HEAD_BYTES, Sample, take_sample
    from .text_files.small_files import as_text, read_script, read_small
    from .value_codec import read_value, write_value
else:
    __getattr__ = interface(__name__)
