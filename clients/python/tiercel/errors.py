"""Errors as exception classes, one for each code of the API."""

from __future__ import annotations

from typing import Any, Dict, List, Mapping, Optional, Tuple, Type


class TiercelError(Exception):
    """An operation that failed. Every error of this package is one.

    `code` is the API's code, such as "quota_exceeded"; `status` the HTTP status, or 0 if no server answered;
    `request_id` is what the server's log names the request by; `details` holds what the server adds.
    """

    code = "internal"
    maybe_done = False  # an earlier attempt of the same request was not answered, and may have taken effect

    def __init__(
        self,
        message: str,
        *,
        code: str = "",
        status: int = 0,
        request_id: str = "",
        details: Optional[Mapping[str, Any]] = None,
        retry_after: float = 0.0,
    ) -> None:
        super().__init__(message)
        self.message = message
        self.code = code or type(self).code
        self.status = status
        self.request_id = request_id
        self.details: Dict[str, Any] = dict(details or {})
        self.retry_after = retry_after

    def __str__(self) -> str:
        request = f", request {self.request_id}" if self.request_id else ""
        return f"{self.message} ({self.code}{request})"

    def __reduce__(self) -> Tuple[Any, ...]:
        # Exceptions travel between processes, from the workers of a DataLoader for example.
        return _rebuild, (
            type(self),
            self.message,
            self.code,
            self.status,
            self.request_id,
            self.details,
            self.retry_after,
        )


def _rebuild(
    kind: Type[TiercelError],
    message: str,
    code: str,
    status: int,
    request_id: str,
    details: Dict[str, Any],
    retry_after: float,
) -> TiercelError:
    return kind(message, code=code, status=status, request_id=request_id, details=details, retry_after=retry_after)


class InvalidArgument(TiercelError, ValueError):
    """The request is wrong and will stay wrong."""

    code = "invalid_argument"


class Unauthenticated(TiercelError):
    """The token is missing, unknown or expired, or the server's certificate is not trusted."""

    code = "unauthenticated"


class PermissionDenied(TiercelError, PermissionError):
    """The token does not allow this."""

    code = "permission_denied"


class LicenseDenied(TiercelError):
    """The cluster's licence lacks the feature that was asked for."""

    code = "license_denied"


class NotFound(TiercelError, FileNotFoundError):
    """There is no such file, or it belongs to another tenant."""

    code = "not_found"


class Conflict(TiercelError):
    """Something is there already, or another change came first."""

    code = "conflict"


class CursorExpired(TiercelError):
    """Changes after the cursor may be missing from the feed: take a new cursor, and then list the files again."""

    code = "cursor_expired"


class PreconditionFailed(TiercelError):
    """`if_match` or `if_none_match` does not hold; nothing was written."""

    code = "precondition_failed"


class TooLarge(TiercelError):
    """The content is larger than the API allows."""

    code = "too_large"


class RangeNotSatisfiable(TiercelError):
    """The range begins behind the end of the file."""

    code = "range_not_satisfiable"


class Overloaded(TiercelError):
    """The server asked for a pause, for longer than this client's patience."""

    code = "overloaded"


class Corrupt(TiercelError):
    """Content does not match its checksum."""

    code = "corrupt"


class Unavailable(TiercelError, ConnectionError):
    """No server could do it in time: `unavailable`, `no_master`, `stale_epoch` or `insufficient_replicas`."""

    code = "unavailable"


class StaleRead(Unavailable):
    """The node has no master, so its data may be out of date. `allow_stale=True` accepts such reads."""

    code = "no_master"


class StaleReadWarning(UserWarning):
    """`allow_stale=True` has accepted a read that may be out of date."""


class OutcomeUnknown(TiercelError, ConnectionError):
    """The write may have happened or not: read the file to find out."""

    code = "outcome_unknown"


class DeadlineExceeded(TiercelError, TimeoutError):
    """The server took too long; a write may still take effect."""

    code = "deadline_exceeded"


class QuotaExceeded(TiercelError):
    """The tenant has used its quota."""

    code = "quota_exceeded"


class ClusterFull(TiercelError):
    """The cluster has no room left."""

    code = "cluster_full"


class WriteFailed(TiercelError):
    """Some items of a writer were not acknowledged. `failed` has the path and the error of each."""

    code = "write_failed"

    def __init__(self, message: str, *, failed: Optional[List[Tuple[str, TiercelError]]] = None, **other: Any) -> None:
        super().__init__(message, **other)
        self.failed = failed or []

    def __reduce__(self) -> Tuple[Any, ...]:
        return _rebuild_write_failed, (self.message, self.failed)


def _rebuild_write_failed(message: str, failed: List[Tuple[str, TiercelError]]) -> WriteFailed:
    return WriteFailed(message, failed=failed)


_BY_CODE: Dict[str, Type[TiercelError]] = {
    kind.code: kind
    for kind in (
        InvalidArgument,
        Unauthenticated,
        PermissionDenied,
        LicenseDenied,
        NotFound,
        Conflict,
        CursorExpired,
        PreconditionFailed,
        TooLarge,
        RangeNotSatisfiable,
        Overloaded,
        Corrupt,
        Unavailable,
        OutcomeUnknown,
        DeadlineExceeded,
        QuotaExceeded,
        ClusterFull,
    )
}
_BY_CODE.update(
    {
        "method_not_allowed": InvalidArgument,
        "no_master": Unavailable,
        "stale_epoch": Unavailable,
        "insufficient_replicas": Unavailable,
    }
)

_CODE_OF_STATUS = {
    401: "unauthenticated",
    403: "permission_denied",
    404: "not_found",
    409: "conflict",
    410: "cursor_expired",
    412: "precondition_failed",
    413: "too_large",
    416: "range_not_satisfiable",
    429: "overloaded",
    502: "unavailable",
    503: "unavailable",
    504: "deadline_exceeded",
    507: "cluster_full",
}

_MESSAGE_OF_STATUS = {
    403: "access is denied; 'tiercel whoami --can ACTION PATH' says why",
    404: "there is no such file",
}


def error_of(status: int, wire: Mapping[str, Any], request_id: str = "", retry_after: float = 0.0) -> TiercelError:
    """Returns the exception for the `error` object of an answer; it may be empty, as after a HEAD."""
    code = str(wire.get("code") or _CODE_OF_STATUS.get(status) or ("internal" if status >= 500 else "invalid_argument"))
    message = str(wire.get("message") or _MESSAGE_OF_STATUS.get(status, f"the server answered with status {status}"))
    return _BY_CODE.get(code, TiercelError)(
        message,
        code=code,
        status=status,
        request_id=str(wire.get("request_id") or request_id),
        details=wire.get("details") or {},
        retry_after=retry_after,
    )


# An attempt that failed with one of these did nothing, and a later one may succeed.
NOTHING_DONE = frozenset({"overloaded", "no_master", "stale_epoch", "insufficient_replicas", "unavailable"})
# After these a write may have happened.
AMBIGUOUS = frozenset({"outcome_unknown", "deadline_exceeded"})
