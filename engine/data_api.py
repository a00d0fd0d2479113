"""This is the interface to files, Arrow and DuckDB's values for the protocols and the shell."""

from typing import TYPE_CHECKING

from .lazy import interface

if TYPE_CHECKING:
    from .adapter import duck
    from .adapter.allocator import retain_freed_pages
    from .adapter.duck import Value, typed_value
    from .adapter.error_monitor import OUT_OF_MEMORY
    from .adapter.local_files import write_file
    from .adapter.printer import Printer
    from .adapter.returning import texts
    from .archive.objects import Objects
    from .archive.timeline import Timeline, format_time
    from .disk.directory import (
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
    from .dml.batch_writes import BatchAction, BatchWrite
    from .file_formats.ambiguities import column_order_differs, column_order_notice
    from .file_formats.blank_lines import skipped_lines_notice
    from .file_formats.clean_copy import strip_eof_padding
    from .file_formats.encoding import codec_of, detect_encoding, not_utf8_error
    from .file_formats.file_types import has_type, replace_with_varchar
    from .file_formats.header import find_header, lines_above_header, manual_format_options, spaced_delimiter
    from .file_formats.load_errors import header_fault
    from .file_formats.sample import HEAD_BYTES, Sample, take_sample
    from .file_formats.small_files import as_text, read_script, read_small
    from .storage import operations
    from .storage.operations import VERSION_WITH_DIRECTIVES
    from .wal.log_clock import LogClock
    from .wal.rows import (
        INPUT_ROWS,
        Piece,
        deserialize_batches,
        serialize_batch,
        stream_pieces,
        without_views,
    )
    from .wal.value_codec import read_value, write_value
else:
    __getattr__ = interface(__name__)
