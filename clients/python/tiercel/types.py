"""What the API returns, as typed objects."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timezone
from email.message import Message
from email.utils import parsedate_to_datetime
from typing import Any, Dict, Mapping, Optional, Tuple, Union

Tier = Union[int, str]
"""1, 2, 3, or "critical", "important", "rebuildable"."""


@dataclass(frozen=True)
class TierState:
    """How many copies a file should have, and how many are on disk."""

    asked: int
    achieved: int
    copies_wanted: int
    copies_durable: int  # of erasure-coded content: the copies that survive as many losses
    limited_by: Optional[str] = None  # "license", if that is why there are fewer copies
    placement: Optional[str] = None  # why no copies are named: "replaced" or "unknown"


@dataclass(frozen=True)
class Replica:
    """One disk's copy."""

    worker_id: str
    durable: bool
    in_sync: bool
    fragments: bool = False  # it has fragments of erasure-coded content, and no full copy
    disk_id: str = ""


@dataclass(frozen=True)
class Receipt:
    """What the cluster has stored, and where."""

    path: str
    version: int
    epoch: str
    size_bytes: int
    etag: str
    checksum_crc32c: str
    tier: TierState
    replicas: Tuple[Replica, ...]
    volume_ids: Tuple[int, ...]
    modified_at: datetime
    encoding: Optional[Mapping[str, Any]] = field(default=None, hash=False)  # as in the API; None for plain replicas

    @classmethod
    def of(cls, wire: Mapping[str, Any]) -> Receipt:
        tier = wire["tier"]
        return cls(
            path=wire["path"],
            version=wire["version"],
            epoch=wire["epoch"],
            size_bytes=wire["size_bytes"],
            etag=wire["etag"],
            checksum_crc32c=wire["checksum_crc32c"],
            tier=TierState(
                tier["asked"],
                tier["achieved"],
                tier["copies_wanted"],
                tier["copies_durable"],
                tier.get("limited_by"),
                tier.get("placement"),
            ),
            replicas=tuple(
                Replica(r["worker_id"], r["durable"], r["in_sync"], r.get("fragments", False), r["disk_id"])
                for r in wire["replicas"]
            ),
            encoding=wire.get("encoding"),
            volume_ids=tuple(wire["volume_ids"]),
            modified_at=parse_time(wire["modified_at"]),
        )


@dataclass(frozen=True)
class FileInfo:
    """A file without its content. A listing leaves `checksum_crc32c`, `content_type` and `meta` empty."""

    path: str
    size_bytes: int
    tier: int
    version: int
    etag: str
    modified_at: datetime
    checksum_crc32c: str = ""
    content_type: str = ""
    meta: Dict[str, str] = field(default_factory=dict)
    release_id: str = ""  # the release that stat or download has read

    @classmethod
    def listed(cls, wire: Mapping[str, Any]) -> FileInfo:
        return cls(
            wire["path"],
            wire["size_bytes"],
            wire["tier"],
            wire["version"],
            wire["etag"],
            parse_time(wire["modified_at"]),
        )

    @classmethod
    def of_headers(cls, path: str, size_bytes: int, headers: Message) -> FileInfo:
        meta = {name[7:].lower(): _text(value) for name, value in headers.items() if name.lower().startswith("x-meta-")}
        return cls(
            path,
            size_bytes,
            int(headers["X-Storage-Tier"]),
            int(headers["X-Storage-Version"]),
            headers["ETag"],
            parsedate_to_datetime(str(headers["X-Storage-Written-At"] or headers["Last-Modified"])),
            headers.get("X-Checksum-Crc32c", ""),
            headers.get("Content-Type", ""),
            meta,
            headers.get("X-Storage-Release-Id", ""),
        )


@dataclass(frozen=True)
class Release:
    """A named, immutable state of a directory. `release=` takes its name or its id."""

    directory: str  # ends with "/"
    name: str
    id: str
    created_at: datetime
    files: int
    size_bytes: int
    digest: str
    current: bool
    keep: bool
    message: str = ""
    parent: str = ""  # the id of the previous release
    tags: Tuple[str, ...] = ()
    branches: Tuple[str, ...] = ()  # of which it is the head

    @classmethod
    def of(cls, wire: Mapping[str, Any]) -> Release:
        return cls(
            wire["directory"].rstrip("/") + "/",
            wire["name"],
            wire["id"],
            parse_time(wire["created_at"]),
            wire["files"],
            wire["size_bytes"],
            wire["digest"],
            wire["current"],
            wire["keep"],
            wire.get("message", ""),
            wire.get("parent", ""),
            tuple(wire.get("tags", ())),
            tuple(wire.get("branches", ())),
        )


@dataclass(frozen=True)
class Change:
    """A file that differs between two releases."""

    path: str  # relative to the directory
    change: str  # "added", "removed" or "changed"
    size_bytes: int


def _text(value: str) -> str:
    """Header values are UTF-8, which http.client reads as Latin-1."""
    return value.encode("latin-1", "replace").decode("utf-8", "replace")


def parse_time(text: str) -> datetime:
    """Reads RFC 3339 in UTC, with or without a fraction."""
    form = "%Y-%m-%dT%H:%M:%S.%fZ" if "." in text else "%Y-%m-%dT%H:%M:%SZ"
    return datetime.strptime(text, form).replace(tzinfo=timezone.utc)
