"""Types are serialized as in DuckDB."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import NotSupportedError, OperationalError
from duckraft.proxy.quack.wire import LogicalType, logical_type
from duckraft.proxy.quack.wire.serial import Reader
from duckraft.proxy.quack.wire.type_bytes import read_type, type_bytes

INTEGER = "64000dffff"


def read(written: str) -> LogicalType:
    return read_type(Reader(bytes.fromhex(written)))


@pytest.mark.parametrize(
    ("name", "written"),
    [
        ("DECIMAL(18,3)", "640015 650001 640002 c80012 c90003 ffff ffff"),
        ("DECIMAL(4,0)", "640015 650001 640002 c80004 ffff ffff"),
        ("JSON", "640019 650001 640001 6500044a534f4e ffff ffff"),
        ("VARCHAR COLLATE nocase", "640019 650001 640003 c800066e6f63617365 ffff ffff"),
        ("GEOMETRY('OGC:CRS84')", "64003c 650001 64000d c800 6400094f47433a4352533834 ffff ffff ffff"),
        ('"NULL"', "640001 ffff"),
    ],
)
def test_types_are_as_duckdb_writes_them(name: str, written: str) -> None:
    assert type_bytes(logical_type(name)) == type_bytes(read(written)) == bytes.fromhex(written)


def test_char_is_varchar() -> None:
    assert read("640018 ffff") == logical_type("VARCHAR")


def test_an_unknown_type_is_not_supported() -> None:
    with pytest.raises(NotSupportedError, match="type number 127"):
        read("64007f ffff")


@pytest.mark.parametrize(
    ("written", "said"),
    [
        ("640065 ffff", "LIST has no field 101"),
        ("640065 650001 640005 ffff ffff", "LIST has details of kind 5"),
        ("64000d 650001 640001 670001 ffff ffff", "found field 103"),
        ("640015 650001 640002 c80027 ffff ffff", "invalid DECIMAL type"),
        ("640015 650001 640002 c80002 c90003 ffff ffff", "invalid DECIMAL type"),
        (f"64006c 650001 640009 c800{INTEGER} ffff ffff", "invalid ARRAY type"),
        (f"64006c 650001 640009 c800{INTEGER} c900ffffffff0f ffff ffff", "invalid ARRAY type"),
        (f"640066 650001 640004 c800{INTEGER} ffff ffff", "invalid MAP type"),
        (
            f"64006b 650001 640005 c80002 000000 0100{INTEGER} ffff 00000161 0100{INTEGER} ffff ffff ffff",
            "UNION",
        ),
        ("64006d 650001 640005 ffff ffff", "invalid VARIANT type"),
        ("640068 650001 640006 c80002 c900010161 ffff ffff", "an ENUM of 2 values lists 1"),
        ("640068 650001 640006 c80002 c9000201610161 ffff ffff", "invalid ENUM type"),
        pytest.param("640065 650001 640004 c800" * 5000, "nested more than", id="without an end"),
    ],
)
def test_a_malformed_type_is_rejected(written: str, said: str) -> None:
    with pytest.raises(OperationalError, match=said):
        read(written)
