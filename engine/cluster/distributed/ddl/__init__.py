"""Distributed DDL creates, alters and drops distributed tables."""
