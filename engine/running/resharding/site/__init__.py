"""What a database does for a task that moves its rows, be it the home database or that of a group."""
