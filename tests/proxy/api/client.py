"""This client of the HTTP API keeps its connection."""

import json
from base64 import b64encode
from http.client import HTTPConnection
from typing import Any, NamedTuple

from duckraft.proxy.api.messages import JSON, NDJSON


class Answer(NamedTuple):
    status: int
    body: Any
    headers: Any

    @property
    def error(self):
        """Return the status, the SQLSTATE and any line."""
        return self.status, *(
            self.body["error"][name] for name in ("sqlstate", "line") if name in self.body["error"]
        )


class Api(HTTPConnection):
    """Keyword arguments of its methods are headers."""

    def post(self, path, body, content_type=NDJSON, login=None, **headers):
        headers |= {"authorization": f"Basic {b64encode(login.encode()).decode()}"} if login else {}
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        self.request(
            "POST",
            f"/v1/{path}",
            body.encode() if isinstance(body, str) else body,
            named | {"content-type": content_type},
        )
        response = self.getresponse()
        body = json.load(response) if response.headers["content-type"] == JSON else response.read()
        return Answer(response.status, body, response.headers)

    def query(self, sql, parameters=None, **headers):
        return self.post("query", json.dumps({"sql": sql, "parameters": parameters}), JSON, **headers)

    def rows(self, *statements, **headers):
        """Run statements that must succeed, and return the rows of the last."""
        for sql in statements:
            answer = self.query(sql, **headers)
            assert answer.status == 200, answer.body
        return answer.body.get("rows")
