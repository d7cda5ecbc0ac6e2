"""Requests, and the ways in which an attempt can end."""

import enum
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from ._configuration import Endpoint
from ._errors import Problem


class Safety(enum.Enum):
    """What happens if a request is executed twice."""

    READ = enum.auto()
    """It changes nothing that the application can see."""
    REPEATABLE = enum.auto()
    """The second execution has no further effect, as for a commit."""
    KEYED = enum.auto()
    """The dispatcher adds an idempotency key, so there is no second execution."""
    UNSAFE = enum.auto()
    """It could take effect twice, so it is not retried once it may have been executed."""


@dataclass(frozen=True)
class Request:
    operation: str
    """The name in the `CallReport`."""
    method: Literal["GET", "PUT", "POST", "PATCH", "DELETE"]
    target: str
    """The percent-encoded path and query."""
    safety: Safety
    body: bytes = b""
    headers: Mapping[str, str] = field(default_factory=dict)
    table: str | None = None
    key: Any = None
    """The JSON form of the key by which the request is routed, or None if it has none."""
    coordinator: Endpoint | None = None
    """For a request in a transaction: the node for the first attempt. Any other node forwards it there."""
    retries_later: bool = True
    """Whether an error with `retry: later` is retried."""
    is_long: bool = False
    """Whether one attempt may take the call's whole timeout."""
    on_response: "Callable[[Response], None] | None" = None
    """Is called with the response to each attempt, even if that is an error."""


@dataclass(frozen=True)
class Response:
    status: int
    headers: Mapping[str, str]
    body: bytes
    endpoint: Endpoint

    @property
    def problem(self) -> Problem | None:
        return Problem.parse(self.status, self.body) if self.status >= 400 else None

    @property
    def is_replayed(self) -> bool:
        return self.headers.get("fs-replayed") == "true"


class AttemptFailure(Exception):
    """An attempt has ended without a complete response."""


class NotSent(AttemptFailure):
    """No node has processed any part of the request."""


class NotTrusted(NotSent):
    """TLS authentication has failed. Waiting will not help, but another node might."""


class Lost(AttemptFailure):
    """The request was sent, but the connection broke or the attempt timed out."""


Outcome = Response | AttemptFailure
