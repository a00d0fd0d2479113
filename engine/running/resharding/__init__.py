"""Rows get another place while they are in use: the statements, their tasks, and what each database does for one."""
