"""SQLAlchemy and Alembic use duckraft through this package. `dialect.py` is its entry point."""
