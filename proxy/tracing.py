"""The spans of a server's statements are exported as OpenTelemetry's environment variables specify.

Tracing loads nothing and costs nothing unless it is enabled. An unusable configuration logs a warning, and the database
is served anyway.

`duckraft.engine.monitoring.traces` creates the spans. The SDK itself reads samplers, headers, timeouts and limits from
the environment.
"""

from __future__ import annotations

import logging
import os
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from duckraft.engine.errors import Error
from duckraft.engine.threads import start_thread
from duckraft.engine.version import __version__

if TYPE_CHECKING:
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import SpanExporter

    from duckraft.engine.api import Gateway

_ENDPOINTS = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT")
_PROTOCOLS = ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL")
_PROTOCOL = "http/protobuf"
_CLOSE_S = 2.0
"""Shutdown waits only this long for the exporter, so that the database is free for the next server."""

log = logging.getLogger("duckraft.tracing")


def configured_exporter(environment: Mapping[str, str]) -> str:
    """Return the configured exporter's name, such as `otlp` or `console`, or "" if tracing is off."""
    if environment.get("OTEL_SDK_DISABLED", "").lower() == "true":
        return ""
    has_endpoint = any(environment.get(name) for name in _ENDPOINTS)
    name = environment.get("OTEL_TRACES_EXPORTER") or ("otlp" if has_endpoint else "none")
    return "" if name == "none" else name


@contextmanager
def tracing(gateway: Gateway) -> Iterator[None]:
    """Trace a database's statements during the block, if the environment enables tracing."""
    name = configured_exporter(os.environ)
    provider = _provider(name, "" if gateway.cluster is None else gateway.cluster.node) if name else None
    if provider is None:
        yield
        return
    from duckraft.engine.api import Traces

    traces = gateway.monitor.traces = Traces(provider.get_tracer("duckraft", __version__))
    try:
        yield
    finally:
        gateway.monitor.traces = None
        traces.close()
        with suppress(Error):  # Without memory for a thread, the last spans are lost.
            start_thread(provider.shutdown, name="duckraft-last-spans", daemon=True).join(_CLOSE_S)


def _provider(exporter: str, node: str) -> TracerProvider | None:
    """Return a tracer provider, or log a warning and return None if it cannot be created."""
    try:
        return _create_provider(exporter, node)
    except ImportError:
        log.warning("tracing is disabled: it requires OpenTelemetry; pip install 'duckraft[opentelemetry]'")
    except ValueError as error:
        log.warning("tracing is disabled: %s", error)
    return None


def _create_provider(exporter: str, node: str) -> TracerProvider:
    """Create a tracer provider. Raises ImportError for a missing package, or ValueError for a bad setting."""
    from opentelemetry.sdk.resources import OTELResourceDetector, Resource
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor

    attributes = {"service.name": "duckraft", "service.version": __version__}
    if node:
        attributes["service.instance.id"] = node
    # Service attributes from the environment take precedence.
    resource = Resource.create(attributes).merge(OTELResourceDetector().detect())
    provider = TracerProvider(resource=resource, shutdown_on_exit=False)
    provider.add_span_processor(BatchSpanProcessor(_exporter(exporter)))
    return provider


def _exporter(name: str) -> SpanExporter:
    """Create the `console` or `otlp` span exporter. Raises ValueError for other names or protocols."""
    if name == "console":
        from opentelemetry.sdk.trace.export import ConsoleSpanExporter

        return ConsoleSpanExporter(out=sys.stderr)  # Standard output announces the server's addresses.
    if name != "otlp":
        raise ValueError(f"OTEL_TRACES_EXPORTER must be otlp, console or none, not {name}")
    protocol = next((found for variable in _PROTOCOLS if (found := os.environ.get(variable))), _PROTOCOL)
    if protocol != _PROTOCOL:
        raise ValueError(
            f"only the protocol {_PROTOCOL} is supported, not {protocol}; see OTEL_EXPORTER_OTLP_PROTOCOL"
        )
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter

    return OTLPSpanExporter()
