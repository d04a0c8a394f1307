"""Python client of Tiercel, a file and object store for AI infrastructure. Begin with Client."""

from typing import TYPE_CHECKING, Any

from ._manifest import release_digest
from .arrays import ArrayFile
from .client import Client
from .errors import (
    ClusterFull,
    Conflict,
    Corrupt,
    CursorExpired,
    DeadlineExceeded,
    InvalidArgument,
    LicenseDenied,
    NotFound,
    OutcomeUnknown,
    Overloaded,
    PermissionDenied,
    PreconditionFailed,
    QuotaExceeded,
    RangeNotSatisfiable,
    StaleRead,
    StaleReadWarning,
    TiercelError,
    TooLarge,
    Unauthenticated,
    Unavailable,
    WriteFailed,
)
from .feeds import ChangePage, Feed, WatchEvent
from .releases import Staging
from .types import Change, FileInfo, Receipt, Release, Replica, Tier, TierState
from .upload import Upload
from .writer import Writer

if TYPE_CHECKING:
    from .aio import AsyncClient


def __getattr__(name: str) -> Any:
    if name != "AsyncClient":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from .aio import AsyncClient  # on first use, because asyncio is slow to import

    return AsyncClient


__version__ = "0.2.0.dev0"

__all__ = [
    "ArrayFile",
    "AsyncClient",
    "Change",
    "ChangePage",
    "Client",
    "ClusterFull",
    "Conflict",
    "Corrupt",
    "CursorExpired",
    "DeadlineExceeded",
    "Feed",
    "FileInfo",
    "InvalidArgument",
    "LicenseDenied",
    "NotFound",
    "OutcomeUnknown",
    "Overloaded",
    "PermissionDenied",
    "PreconditionFailed",
    "QuotaExceeded",
    "RangeNotSatisfiable",
    "Receipt",
    "Release",
    "Replica",
    "Staging",
    "StaleRead",
    "StaleReadWarning",
    "Tier",
    "TierState",
    "TiercelError",
    "TooLarge",
    "Unauthenticated",
    "Unavailable",
    "Upload",
    "WatchEvent",
    "WriteFailed",
    "Writer",
    "release_digest",
]
