"""Every function, aggregate, operator and cast in PostgreSQL's catalog is compared with the `postgresql` dialect."""
