"""Python client of Tiercel, a file and object store for AI infrastructure. Begin with Client."""

from .aio import AsyncClient
from .arrays import ArrayFile
from .client import Client
from .errors import (
    ClusterFull,
    Conflict,
    Corrupt,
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
from .releases import Staging
from .types import Change, FileInfo, Receipt, Release, Replica, Tier, TierState
from .upload import Upload
from .writer import Writer

__version__ = "0.1.0"

__all__ = [
    "ArrayFile",
    "AsyncClient",
    "Change",
    "Client",
    "ClusterFull",
    "Conflict",
    "Corrupt",
    "DeadlineExceeded",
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
    "WriteFailed",
    "Writer",
]
