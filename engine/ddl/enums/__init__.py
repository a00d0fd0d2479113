"""ALTER TYPE for enums, which DuckDB lacks.

DuckDB copies an enum's labels into each column and forgets the type's name. The catalog therefore records that name
(`Column.enum`), and ALTER TYPE becomes one transaction of ordinary DDL: it replaces the type, converts the columns, and
rewrites the expressions that use them. Replication, recovery, rollback and distributed tables need nothing more.

`statement.py` generates and runs that DDL, and `change.py` determines what it affects.
"""
