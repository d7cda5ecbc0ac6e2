"""Converts between Python values and their JSON forms (Docs/API.md, "Column types"), which are also msgspec's."""

import json
import urllib.parse
from datetime import datetime
from decimal import Decimal
from typing import Any, TypeVar
from uuid import UUID

import msgspec

from ._errors import CodingError

T = TypeVar("T")

KeyValue = str | int | bool | bytes | Decimal | datetime | UUID
Key = KeyValue | tuple[KeyValue, ...]
"""A primary key: a value, or a tuple for a composite key. A bound of a scan may have only the leading values."""


def quote(text: str) -> str:
    """Percent-encodes a name or a value for any part of a URL."""
    try:
        return urllib.parse.quote(text, safe="")
    except UnicodeError as error:
        raise CodingError(f"{text!r} is not valid Unicode.") from error


def plain(value: object, kept: tuple[type, ...] = ()) -> Any:
    """Returns a value in the types that the module `json` reads and writes, and those that are `kept`."""
    try:
        return msgspec.to_builtins(value, builtin_types=kept)
    except (TypeError, ValueError, RecursionError) as error:
        raise CodingError(f"A value cannot be written as JSON: {error}") from error


def plain_key(key: Key) -> Any:
    values = [plain(value) for value in (key if isinstance(key, tuple) else (key,))]
    return values[0] if len(values) == 1 else values


def encode(value: object, *, is_sql: bool = False) -> bytes:
    """With `is_sql`, bytes have the text form of `bytea` instead of base64."""
    converted = plain(value, (bytes, bytearray, memoryview) if is_sql else ())
    try:
        # msgspec's own encoder would write NaN as null.
        return json.dumps(converted, allow_nan=False, ensure_ascii=False, separators=(",", ":"), default=_bytea_text).encode()
    except (TypeError, ValueError) as error:
        raise CodingError(f"A value cannot be written as JSON: {error}") from error


def _bytea_text(value: bytes | bytearray | memoryview) -> str:
    return "\\x" + value.hex()


def decode(body: bytes, *, is_exact: bool = False) -> Any:
    """With `is_exact`, every number is a `Decimal`."""
    try:
        return json.loads(body, parse_float=Decimal, parse_int=Decimal) if is_exact else json.loads(body)
    except ValueError as error:
        raise CodingError(f"The response is not valid JSON: {error}") from error


def convert(value: Any, target: type[T]) -> T:
    """Converts a decoded value to an application's type."""
    try:
        return msgspec.convert(value, target)
    except (msgspec.ValidationError, TypeError) as error:
        raise CodingError(f"A row does not fit the type {getattr(target, '__name__', target)}: {error}") from error


def query(parameters: dict[str, object]) -> str:
    """Returns the query of a URL, with its `?`. Parameters that are None are left out."""
    fields = [f"{name}={quote(str(value))}" for name, value in parameters.items() if value is not None]
    return "?" + "&".join(fields) if fields else ""


def key_text(key: Key | None) -> str | None:
    """Returns a key as the value of a parameter."""
    return None if key is None else encode(plain_key(key)).decode()
