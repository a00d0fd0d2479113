"""Compares operators for JSON, arrays, enums, dates and text in PostgreSQL's dialect with a real PostgreSQL."""
