"""The HTTP API loads tables and runs statements. Start with `connection.py`.

A socket is a `Connection` like that of any other protocol, so it has the same limits, TLS, listings and shutdown.

    connection   HTTP, logins and routes (`messages`, `openapi`)
    bodies       a request's body, decompressed and within its limit
    loads        POST /v1/tables/NAME (`json_records`, `csv_records`, `records`, `columnar`, `conversion`)
    queries      POST /v1/query
"""
