"""Part of a resharding task runs at each site, which is the metadata group or a replication group."""
