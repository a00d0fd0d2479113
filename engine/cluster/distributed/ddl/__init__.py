"""DDL that creates, alters and drops distributed tables."""
