"""File statements read and write files: export, import, Parquet, and irregular CSV and JSON."""
