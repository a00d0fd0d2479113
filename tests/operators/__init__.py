"""This package compares duckraft's JSON, array, enum, date and text operators with those of a real PostgreSQL."""
