"""Settings have PostgreSQL's names, statements and transactional behavior."""
