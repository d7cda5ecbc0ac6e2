"""Encodes keys as the nodes do, so that they can be compared with the bounds of shards (Docs/API/Writing-a-client.md)."""

import base64
import struct
import uuid
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any, NamedTuple, Self

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_TERMINATOR = b"\x00\x01"


def stable_hash(data: bytes) -> int:
    """Returns the 64-bit hash by which tables with `partition: hash` distribute their rows."""
    state = 0x2D358DCCAA6C78A5
    whole = len(data) - len(data) % 16
    for first, second in struct.iter_unpack("<QQ", data[:whole]):
        state = _fold(first ^ 0x8BB84B93962EACC9, second ^ state)
    first, second = struct.unpack("<QQ", data[whole:].ljust(16, b"\0"))
    state = _fold(first ^ 0x4B33A62ED433D4A3, second ^ state)
    return _fold(state ^ 0x4D5A2DA51DE1AA47, len(data) ^ 0x2D358DCCAA6C78A5)


def _fold(first: int, second: int) -> int:
    high, low = divmod(first * second, 1 << 64)
    return high ^ low


class EncodedKey(NamedTuple):
    encoded: bytes
    is_whole: bool
    """False if `encoded` is only the start of the stored key."""


@dataclass(frozen=True)
class KeyEncoding:
    """How one table stores its keys."""

    types: Sequence[str]
    """The types of the key columns. In the key-value format, only the leading ones that a client can encode."""
    is_hashed: bool
    is_key_value: bool

    @classmethod
    def of_description(cls, description: dict[str, Any]) -> Self | None:
        """Returns the encoding of a table in the typed format, and None for any other."""
        if description.get("storage") == "sql":
            return None
        types = {column["name"]: column["type"] for column in description["columns"]}
        return cls([types[name] for name in description["primary_key"]], description.get("partition") == "hash", False)

    @classmethod
    def of_shard_map(cls, key_encoding: Sequence[str]) -> Self:
        """Returns the encoding of a table in the key-value format. A newer node may name further types."""
        is_hashed = list(key_encoding[:1]) == ["hash"]
        types = []
        for name in key_encoding[is_hashed:]:
            if name not in ("int64", "text", "bytes", "uuid"):
                break
            types.append(name)
        return cls(types, is_hashed, True)

    def encode(self, key: Any) -> EncodedKey | None:
        """Encodes a key that is in its JSON form. Returns None if it does not fit the columns, which the node will report."""
        values = key if isinstance(key, list) else [key]
        try:
            return self._encode_key_value(values) if self.is_key_value else self._encode_typed(values)
        except (ValueError, TypeError, AttributeError, ArithmeticError):
            return None

    def _encode_typed(self, values: list[Any]) -> EncodedKey:
        components = [_typed_component(name, value) for name, value in zip(self.types, values, strict=True)]
        prefix = (stable_hash(components[0]) >> 48).to_bytes(2) if self.is_hashed else b""
        return EncodedKey(prefix + b"".join(components), True)

    def _encode_key_value(self, values: list[Any]) -> EncodedKey:
        components = [_key_value_component(name, value) for name, value in zip(self.types, values)]
        prefix = b""
        if self.is_hashed and components:
            high, low = divmod(stable_hash(components[0]) >> 50, 128)
            prefix = bytes([1 + high, 1 + low])
        is_whole = len(values) == len(self.types)
        return EncodedKey(prefix + _escaped(b"".join(components)) + (_TERMINATOR if is_whole else b""), is_whole)


def _escaped(data: bytes) -> bytes:
    return data.replace(b"\x00", b"\x00\xff")


def _string(type_name: str, value: str) -> bytes:
    if type_name == "uuid":
        return uuid.UUID(value).bytes
    return base64.b64decode(value, validate=True) if type_name == "bytes" else value.encode()


def _typed_component(type_name: str, value: Any) -> bytes:
    match type_name:
        case "bool" if isinstance(value, bool):
            return bytes([value])
        case "int64":
            return (int(value) + (1 << 63)).to_bytes(8)
        case "timestamp":
            return _typed_component("int64", (datetime.fromisoformat(value) - _EPOCH) // timedelta(microseconds=1))
        case "decimal":
            return _decimal_component(Decimal(value))
        case "uuid":
            return _string(type_name, value)
        case "text" | "bytes":
            return _escaped(_string(type_name, value)) + _TERMINATOR
    raise TypeError(type_name)


def _decimal_component(value: Decimal) -> bytes:
    if not value.is_finite():
        raise ValueError(value)
    if value == 0:
        return b"\x02"
    digits = "".join(map(str, value.as_tuple().digits)).rstrip("0")
    pairs = [2 * int(digits[start : start + 2].ljust(2, "0")) + 1 for start in range(0, len(digits), 2)]
    pairs[-1] -= 1
    magnitude = bytes([value.adjusted() + 1 + 64, *pairs])
    return b"\x03" + magnitude if value > 0 else b"\x01" + bytes(byte ^ 0xFF for byte in magnitude)


def _key_value_component(type_name: str, value: Any) -> bytes:
    if type_name != "int64":
        return b"\x80" + _string(type_name, value).replace(b"\x01", b"\x01\x03").replace(b"\x00", b"\x01\x02") + b"\x01\x01"
    number = int(value)
    count = ((~number if number < 0 else number).bit_length() + 7) // 8
    return bytes([0x7F - count if number < 0 else 0x80 + count]) + number.to_bytes(8, signed=True)[8 - count :]
