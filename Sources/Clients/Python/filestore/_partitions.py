"""Finds the leaf of a partitioned table that holds a key (Docs/API/Writing-a-client.md, "Find the partition")."""

import bisect
import struct
import uuid
from collections.abc import Sequence
from typing import Any

Value = int | bytes
"""A value of a partition key. Text and UUIDs compare as bytes."""

_WORD = 0xFFFF_FFFF
_SEED = 0x7A5B2236_7996DCFD


def partition_hash(values: Sequence[Value]) -> int:
    """Returns the 64-bit number whose remainder selects the hash partition of a key, as in PostgreSQL."""
    result = 0
    for value in values:
        if isinstance(value, int):
            upper = (~value if value < 0 else value) >> 32
            value = ((value ^ upper) & _WORD).to_bytes(4, "little")
        result ^= (_lookup3(value) + 0x49A0F4DD_15E5A8E3 + (result << 54) + (result >> 7)) % (1 << 64)
    return result


def _lookup3(data: bytes) -> int:
    """Bob Jenkins's hash, with the initial state and the last block of PostgreSQL."""
    state = [(0x9E735650 + len(data)) & _WORD] * 3
    _add(state, (_SEED >> 32, _SEED & _WORD, 0))
    _mix(state)
    whole = len(data) - len(data) % 12
    for block in struct.iter_unpack("<3I", data[:whole]):
        _add(state, block)
        _mix(state)
    first, second, third = struct.unpack("<3I", data[whole:].ljust(12, b"\0"))
    _add(state, (first, second, third << 8))
    for step, bits in enumerate((14, 11, 25, 16, 4, 14, 24)):
        source = state[(step + 1) % 3]
        target = (step + 2) % 3
        state[target] = ((state[target] ^ source) - _rotated(source, bits)) & _WORD
    return state[1] << 32 | state[2]


def _add(state: list[int], words: Sequence[int]) -> None:
    state[:] = [(old + word) & _WORD for old, word in zip(state, words)]


def _mix(state: list[int]) -> None:
    for step, bits in enumerate((4, 6, 8, 16, 19, 4)):
        source = state[(step + 2) % 3]
        state[step % 3] = ((state[step % 3] - source) & _WORD) ^ _rotated(source, bits)
        state[(step + 2) % 3] = (source + state[(step + 1) % 3]) & _WORD


def _rotated(word: int, bits: int) -> int:
    return (word << bits | word >> (32 - bits)) & _WORD


def parse_value(type_name: str, value: Any) -> Value:
    """Converts a value in its JSON form. Raises ValueError, TypeError or AttributeError if it is not of the type."""
    match type_name:
        case "int64":
            return int(value)
        case "text":
            return str.encode(value)
        case "uuid":
            return uuid.UUID(value).bytes
    raise TypeError(type_name)


class Partitioning:
    """One level of a partitioned table. Whatever a newer node adds makes the leaf of a key unknown, and never fails."""

    def __init__(self, description: dict[str, Any]) -> None:
        self.description = description
        self._columns = description.get("columns", [])
        self._strategy = description.get("strategy")
        if any(column["type"] not in ("int64", "text", "uuid") for column in self._columns):
            self._strategy = None
        self._residues: dict[tuple[int, int], _Target] = {}
        self._listed: dict[Value, _Target] = {}
        self._ranges: list[tuple[Any, Any, _Target]] = []
        """In ascending order: the inclusive start, the end and the partition. None is unbounded."""
        self._default: _Target = None
        for partition in description["partitions"] if self._strategy else []:
            self._add(partition)
        self._moduli = sorted({modulus for modulus, _ in self._residues})

    def leaf_of(self, key: Any) -> int | None:
        """Returns the number of the leaf that holds a key in its JSON form, or None if that is unknown."""
        parts = key if isinstance(key, list) else [key]
        try:
            values = [parse_value(column["type"], parts[column["position"]]) for column in self._columns]
        except (ValueError, TypeError, AttributeError, IndexError, ArithmeticError):
            return None
        target = self._find(values)
        return target.leaf_of(key) if isinstance(target, Partitioning) else target

    def _add(self, partition: dict[str, Any]) -> None:
        target = Partitioning(partition["partitioning"]) if "partitioning" in partition else partition.get("leaf")
        type_name = self._columns[0]["type"]
        if partition.get("default"):
            self._default = target
        elif self._strategy == "hash":
            self._residues[partition["modulus"], partition["remainder"]] = target
        elif self._strategy == "list":
            self._listed.update((parse_value(type_name, value), target) for value in partition["values"])
        elif self._strategy == "range":
            start, end = (parse_value(type_name, partition[name]) if name in partition else None for name in ("from", "to"))
            self._ranges.append((start, end, target))

    def _find(self, values: list[Value]) -> "_Target":
        if self._strategy == "hash":
            hashed = partition_hash(values)
            residues = ((modulus, hashed % modulus) for modulus in self._moduli)
            return next((self._residues[residue] for residue in residues if residue in self._residues), None)
        if self._strategy == "list" and len(values) == 1:
            return self._listed.get(values[0], self._default)
        if self._strategy == "range" and len(values) == 1:
            value: Any = values[0]
            position = bisect.bisect_left(self._ranges, True, key=lambda one: one[1] is None or value < one[1])
            if position == len(self._ranges):
                return self._default
            start, _, target = self._ranges[position]
            return target if start is None or start <= value else self._default
        return None


_Target = Partitioning | int | None
"""What a partition is: a further level, the number of a leaf, or unknown."""
