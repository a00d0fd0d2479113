"""The part of a resharding task that runs in one database, either the metadata group or a replication group."""
