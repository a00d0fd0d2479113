"""This module names the DuckDB database that contains the gateway's views and definitions."""

HOME = "memory"
