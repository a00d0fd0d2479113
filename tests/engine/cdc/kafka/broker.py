"""librdkafka's mock cluster speaks Kafka's protocol on loopback. It keeps about 5 MB of each partition."""

import ctypes
import itertools
from contextlib import ExitStack

import confluent_kafka

from tests.support.waiting import polls

_PATIENCE_S, _POLL_S = 120, 0.03
_library = ctypes.CDLL(confluent_kafka.cimpl.__file__)


def _call(name, *arguments, returns=ctypes.c_void_p):
    function = _library[f"rd_kafka_{name}"]
    function.restype = returns
    result = function(*(value.encode() if isinstance(value, str) else value for value in arguments))
    return ctypes.c_void_p(result) if returns is ctypes.c_void_p else result


class Broker(ExitStack):
    """A `Broker` runs until it is closed."""

    def __init__(self):
        super().__init__()
        configuration = _call("conf_new")
        _call("conf_set", configuration, "log_level", "0", None, ctypes.c_size_t())
        owner = _call("new", 0, configuration, None, ctypes.c_size_t())
        self.callback(_call, "destroy", owner)
        self._cluster, self._names = _call("mock_cluster_new", owner, 1), itertools.count()
        self.callback(_call, "mock_cluster_destroy", self._cluster)
        self.call("set_controller_id", 1)  # Only then does it describe topics.
        self.address = _call("mock_cluster_bootstraps", self._cluster, returns=ctypes.c_char_p).decode()

    def call(self, name, *arguments):
        """Call the function `rd_kafka_mock_<name>`, and return its status, if it has one."""
        return _call(f"mock_{name}", self._cluster, *arguments, returns=ctypes.c_int)

    def control(self, name, *arguments):
        """Call a function that must succeed."""
        assert self.call(name, *arguments) == 0

    def topic(self, partitions=1, name="", **properties):
        """Create a topic, whose producer has these properties."""
        self.control("topic_create", name := name or f"topic{next(self._names)}", partitions, 1)
        return MockTopic(self, name, properties)


class MockTopic:
    """`options` are those that a source needs for this topic."""

    def __init__(self, broker, name, properties):
        self.name, self.options = name, f"brokers = '{broker.address}', topic = '{name}'"
        fixed = {"bootstrap.servers": broker.address, "log_level": 0, "compression.type": "zstd"}
        self.producer = confluent_kafka.Producer(fixed | {"queue.buffering.max.messages": 0} | properties)
        self.producer.list_topics(name)

    def send(self, *messages, partition=0):
        """Send values, or tuples of a key, a value and perhaps headers, and wait until they are stored."""
        for message in messages:
            key, value, *headers = message if isinstance(message, tuple) else (None, message)
            self.producer.produce(self.name, value, key, partition, headers=next(iter(headers), None) or {})
        assert self.producer.flush(_PATIENCE_S) == 0


def wait_for(ask, sql, rows, poll_s=_POLL_S, patience_s=_PATIENCE_S):
    """Wait until `ask` returns these rows for a query."""
    for _ in polls(patience_s, poll_s):
        if (found := ask(sql)) == rows:
            return
    raise AssertionError((found, ask("SELECT error, * FROM duckraft.sources")))
