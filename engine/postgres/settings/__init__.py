"""This package gives settings PostgreSQL's names, statements and transactional behavior."""
