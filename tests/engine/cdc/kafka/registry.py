"""A `Registry` answers like Confluent's schema registry, on loopback."""

import json
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from io import BytesIO

import fastavro


def record(name, /, **fields):
    """Return the Avro schema of a record."""
    return {
        "type": "record",
        "name": name,
        "fields": [{"name": n, "type": kind} for n, kind in fields.items()],
    }


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        entry = self.server.entries.get(self.path)
        is_allowed = self.headers["Authorization"] == self.server.authorization
        self.send_response_only((200 if entry else 404) if is_allowed else 401)
        self.end_headers()
        self.wfile.write(json.dumps(entry or {"error_code": 40403}).encode())


class Registry(HTTPServer):
    """`options` are those that a source needs for it. It serves requests with the header `authorization`."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.entries, self.authorization = {}, None
        self.options = f", schema_registry = 'http://127.0.0.1:{self.server_port}'"
        threading.Thread(target=self.serve_forever, args=[0.05]).start()

    def framed(self, schema, datum, references=()):
        """Register a schema, and return the message of a datum, which is encoded unless it is bytes."""
        id_ = len(self.entries) + 1
        self.entries[f"/schemas/ids/{id_}"] = {"schema": json.dumps(schema), "references": references}
        if not isinstance(datum, bytes):
            fastavro.schemaless_writer(sink := BytesIO(), schema, datum)
            datum = sink.getvalue()
        return b"\0" + id_.to_bytes(4) + datum
