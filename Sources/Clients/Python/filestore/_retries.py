"""Decides whether a request is sent again, and which error its call raises otherwise (Docs/API/Writing-a-client.md)."""

import random
import secrets
from collections.abc import Iterator
from contextlib import contextmanager

from ._errors import Aborted, ConditionFailed, ConfigurationError, FileStoreError, OutcomeUnknown, Rejected, Unavailable
from ._messages import AttemptFailure, Lost, NotSent, NotTrusted, Outcome, Request, Response, Safety

_PAUSE_MIN = 0.02
_PAUSE_MAX = 1.0
_RETRY_AFTER_MAX = 60


def backoff(attempt: int, nodes: int = 1) -> float:
    """Returns the seconds to wait after an attempt, which counts from 1.

    The first retry is immediate, because it goes to another node. The longest pause is divided among the `nodes` that
    are tried in turn, so that dead nodes do not cost a second each.
    """
    if attempt == 1:
        return 0.0
    longest = max(_PAUSE_MIN, _PAUSE_MAX / nodes)
    return min(_PAUSE_MIN * 2.0 ** min(attempt - 2, 10), longest) * random.uniform(0.75, 1.25)


def pause_before_retry(request: Request, outcome: Outcome, attempt: int, nodes: int) -> float | None:
    """Returns the seconds to wait before the next attempt, or None if there must be none."""
    if isinstance(outcome, NotTrusted):
        return 0.0 if attempt < nodes else None
    if isinstance(outcome, NotSent):
        return backoff(attempt, nodes)
    if isinstance(outcome, AttemptFailure):
        return None if request.safety is Safety.UNSAFE else backoff(attempt)
    problem = outcome.problem
    # Every node of a standby gives the same response.
    if problem is None or problem.ends_transaction or problem.code == "standby":
        return None
    if problem.retry == "elsewhere":
        return backoff(attempt, nodes)
    if problem.retry == "later" and request.retries_later:
        seconds = outcome.headers.get("retry-after", "")
        return min(int(seconds), _RETRY_AFTER_MAX) * random.uniform(1, 1.25) if seconds.isdecimal() else backoff(attempt)
    if problem.retry == "unknown" and request.safety is not Safety.UNSAFE:
        return backoff(attempt)
    return None


def may_have_executed(outcome: Outcome) -> bool:
    if isinstance(outcome, Response):
        problem = outcome.problem
        return problem is not None and problem.retry == "unknown"
    return isinstance(outcome, Lost)


def final_error(request: Request, outcome: Outcome, is_in_doubt: bool) -> FileStoreError:
    """Returns the error for the last attempt. `is_in_doubt` says whether that or any other may have been executed."""
    is_in_doubt = is_in_doubt and request.safety is not Safety.READ
    unknown = "The request may or may not have been executed. Read the data to find out. The last error was: "
    unavailable = "No node served the request in time. It had no effect and can be repeated. The last error was: "
    if isinstance(outcome, AttemptFailure):
        if is_in_doubt:
            return OutcomeUnknown(f"{unknown}{outcome}")
        if isinstance(outcome, NotTrusted):
            return ConfigurationError(f"No secure connection could be opened. Check the CA and the certificates: {outcome}")
        return Unavailable(f"{unavailable}{outcome}")
    problem = outcome.problem
    assert problem is not None, "a successful response is not an error"
    # The rollback of a keyed write concerns only its last attempt.
    if problem.is_rollback and not (is_in_doubt and request.safety is Safety.KEYED):
        return Aborted(problem)
    # An outcome that the shard has determined under the idempotency key applies to all attempts. Other errors, such as
    # an expired token, say nothing about the earlier ones.
    is_decided = outcome.is_replayed or problem.code in ("condition-failed", "row-not-found", "lease-not-found", "transaction-finished")
    if is_in_doubt and not is_decided:
        return OutcomeUnknown(f"{unknown}{problem}")
    if problem.retry != "never" and problem.code != "standby":
        return Unavailable(f"{unavailable}{problem}")
    return ConditionFailed(problem) if problem.code == "condition-failed" else Rejected(problem)


class WriteSlots:
    """Reusable idempotency keys. A shard keeps one record for each, so their number is that of the concurrent writes.

    A key belongs to at most one open write, and each use of it has a higher sequence number than all earlier uses.
    """

    def __init__(self) -> None:
        self._client = secrets.token_urlsafe(16)
        self._free: list[str] = []
        self._count = 0
        self._sequence = 0

    @contextmanager
    def take(self) -> Iterator[dict[str, str]]:
        """Yields the headers for all attempts of one write."""
        if not self._free:
            self._free.append(f"{self._client}-{self._count}")
            self._count += 1
        key = self._free.pop()
        self._sequence += 1
        try:
            yield {"idempotency-key": key, "fs-sequence": str(self._sequence)}
        finally:
            self._free.append(key)
