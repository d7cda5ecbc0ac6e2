"""The errors of the client. After every error except `OutcomeUnknown`, the call has had no effect and never will."""

import json
from dataclasses import dataclass, field
from typing import Any, Self


@dataclass(frozen=True)
class Problem:
    """An error that the cluster has reported (Docs/API.md, section 4)."""

    status: int
    code: str
    """A stable error code, such as `table-not-found`."""
    retry: str
    """`never`, `later`, `elsewhere` or `unknown`."""
    detail: str
    members: dict[str, Any] = field(repr=False)
    """The whole error object, with such members as `request_id`, `operation` and `sqlstate`."""

    @classmethod
    def parse(cls, status: int, body: bytes) -> Self:
        """Parses an error response. If a proxy has written it, the fields are derived from the status."""
        try:
            members = json.loads(body)
        except ValueError:
            members = None
        if not isinstance(members, dict):
            members = {}
        # A proxy that reports a server error may have passed the request on.
        retry = "unknown" if status >= 500 else "later" if status == 429 else "never"
        return cls(
            status=members.get("status", status),
            code=str(members.get("code", f"http-{status}")),
            retry=str(members.get("retry", retry)),
            detail=str(members.get("detail", f"The server responded with status {status}.")),
            members=members,
        )

    @property
    def is_node_specific(self) -> bool:
        """Whether another node may succeed."""
        return self.retry == "elsewhere" or self.code in ("not-ready", "no-quorum")

    @property
    def is_rollback(self) -> bool:
        """Whether the error proves that a transaction was rolled back."""
        return self.code in ("serialization-failure", "deadlock", "transaction-expired")

    @property
    def ends_transaction(self) -> bool:
        """Whether a transaction cannot continue after this error."""
        return self.is_rollback or self.code in ("transaction-not-found", "snapshot-too-old")

    def __str__(self) -> str:
        return f"{self.code}: {self.detail}"


class FileStoreError(Exception):
    """The base class of the client's errors."""


class Rejected(FileStoreError):
    """The cluster has rejected the request, and would reject it again."""

    def __init__(self, problem: Problem) -> None:
        super().__init__(problem)
        self.problem = problem


class ConditionFailed(Rejected):
    """A row did not satisfy `if_version`, `if_absent` or a `Check`."""

    @property
    def current_version(self) -> int | None:
        """The row's version, or None if the row does not exist."""
        etag = self.problem.members.get("current_etag")
        return None if etag is None else int(etag)


class Aborted(FileStoreError):
    """The cluster has rolled back a transaction, for example after a conflict. A new transaction may succeed."""

    def __init__(self, problem: Problem) -> None:
        super().__init__(problem)
        self.problem = problem


class Unavailable(FileStoreError):
    """No node served the call before its timeout. It is safe to call again."""


class OutcomeUnknown(FileStoreError):
    """A write or a commit was sent, but its result did not arrive in time. It may have been executed, or may still be."""


class LockTaken(FileStoreError):
    """Another client has held a lock for as long as this one was willing to wait."""


class CodingError(FileStoreError):
    """A value cannot be written as JSON, or a row does not fit its Python type."""


class ConfigurationError(FileStoreError):
    """The configuration is invalid, or the client and the nodes do not trust each other's certificates."""


class Closed(FileStoreError):
    """The client was closed, or the transaction has ended."""
