"""The HTTP API loads tables and runs statements. Start with `connection.py`.

A client is a `Connection` like that of any other protocol, so it has the same limits, listings and shutdown.

    connection   a socket, which uvicorn serves in the event loop
    requester    logins and routes, in a worker (`relay`, `messages`, `openapi`)
    bodies       a request's body, decompressed and within its limit
    loads        POST /v1/tables/NAME (`json_records`, `csv_records`, `records`, `columnar`, `conversion`)
    queries      POST /v1/query
"""
