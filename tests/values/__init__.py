"""This package compares how duckraft and a real PostgreSQL read text as values."""
