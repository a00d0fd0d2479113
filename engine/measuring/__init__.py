"""How large and how busy shards, groups and nodes are. Nothing here runs until somebody asks."""
