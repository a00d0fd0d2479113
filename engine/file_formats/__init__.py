"""CSV, JSON and other files, where DuckDB's readers and writers need help.

Files that people save have title rows, blank lines, other encodings and 12-hour times. `sample.py` and `grid.py`
inspect a file, `clean_copy.py` rewrites one that DuckDB would misread, `ambiguities.py` reports what DuckDB has
guessed, and `load_errors.py` explains a failed load. `file_types.py` keeps exported values readable without loss.

Start with `sample.py`.
It may import `adapter`, `disk` and the layers below.
"""
