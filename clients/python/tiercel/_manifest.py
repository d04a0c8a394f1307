"""Verifies the files of a release against its id (docs/operations/releases.md "Verify a download")."""

from __future__ import annotations

import hashlib
import os
import re
import threading
from pathlib import Path
from typing import Callable, ContextManager, Dict, NamedTuple, Optional, Union

from ._calls import Calls
from .errors import Corrupt, NotFound, PermissionDenied, PreconditionFailed
from .types import Release

ADVICE = "pass trust_server=True to the client to read the files as the server states them"
REMEMBERED = 16  # manifests of one client


class Resolved(str):
    """An id that the server has returned for a name. Verifying it would prove nothing."""


class Entry(NamedTuple):
    size_bytes: int
    sha256: str


Manifest = Dict[str, Entry]  # by absolute path


def entry_of(local: Path, stopped: Callable[[], bool] = lambda: False) -> Entry:
    digest, size = hashlib.sha256(), 0
    with open(local, "rb", buffering=0) as file:
        while (data := file.read(1 << 20)) and not stopped():
            digest.update(data)
            size += len(data)
    return Entry(size, digest.hexdigest())


def release_digest(local: Union[str, "os.PathLike[str]"]) -> str:
    """Returns the digest of a release that has exactly the files below a local directory, for `expect_digest`."""
    paths = (Path(top, name) for top, _, names in os.walk(local, followlinks=True) for name in names)
    files = {path.relative_to(local).as_posix(): entry_of(path) for path in paths}
    if not files:
        raise NotFound(f"{local} has no files")
    return _digest("", files)


def _digest(directory: str, files: Manifest) -> str:
    digest = ""
    for path, (size, sha256) in sorted(files.items()):  # UTF-8 keeps the order of code points
        if not path.startswith(directory) or not re.fullmatch("[0-9a-f]{64}", sha256):
            raise Corrupt(f"the server lists {path!r} outside of {directory}, or without a SHA-256")
        named = f"{digest}\0{path[len(directory) :]}\0".encode()
        digest = "sha256:" + hashlib.sha256(named + size.to_bytes(8, "big") + bytes.fromhex(sha256)).hexdigest()
    return digest


def is_pin(calls: Calls, ref: Optional[str]) -> bool:
    """Reports whether the user may have given an id or a short id that is to be verified."""
    if not ref or isinstance(ref, Resolved) or calls.settings.trust_server:
        return False
    return re.fullmatch("[0-9a-f]{7,40}", ref) is not None


def check_resolved(calls: Calls, path: str, ref: str, release: Release) -> None:
    """Raises an error if the server has resolved an id to another release."""
    if not (path + "/").startswith(release.directory):
        raise Corrupt(f"the server returned a release of {release.directory!r} for {path}")
    is_name = len(ref) < 40 and ref in (release.name, *release.tags, *release.branches)
    if is_pin(calls, ref) and not release.id.startswith(ref) and not is_name:
        raise PreconditionFailed(
            f"{ref} cannot be verified, because the server returned a release with another id; "
            f"for an upstream commit, pin the id that releases() shows, or {ADVICE}"
        )


def fetch(calls: Calls, release: Release) -> Manifest:
    """Lists all files of a release. Raises Corrupt unless they give its id."""
    files: Manifest = {}
    for page in calls.pages("/files", {"prefix": release.directory, "release": release.id}):
        paths = [f["path"] for f in page["files"]]
        found = paths and calls.json("POST", "/batch/stat", {"paths": paths}, query={"release": release.id})["files"]
        if len(found) != len(paths):
            raise PermissionDenied(f"this token may not read some files of {release.directory}")
        files.update((f["path"], Entry(f["size_bytes"], f.get("sha256", ""))) for f in found)
    fields = "tiercel commit", release.directory, _digest(release.directory, files), release.parent, release.message
    if hashlib.sha256("\0".join(fields).encode()).hexdigest()[:40] != release.id and not calls.settings.trust_server:
        raise Corrupt(f"the files that the server lists do not have the id {release.id}; it or a proxy changed them")
    return files


class Pinned(NamedTuple):
    release: Release
    files: Manifest


class Manifests:
    """Remembers the verified releases that a client has read last."""

    def __init__(self) -> None:
        self._known: Dict[str, Pinned] = {}  # by id or short id, oldest first
        self._locks: Dict[int, threading.Lock] = {}  # by process, because a fork can leave a lock held

    def get(
        self, calls: Calls, lease: Callable[[str, str], ContextManager[Release]], path: str, ref: Optional[str]
    ) -> Optional[Pinned]:
        """Returns the release of a path, or None unless `ref` is an id to verify."""
        if ref is None or not is_pin(calls, ref):
            return None
        with self._locks.setdefault(os.getpid(), threading.Lock()):
            known = self._known.get(ref)
            if not known or not (path + "/").startswith(known.release.directory):
                with lease(path, ref) as release:
                    self._known[ref] = known = Pinned(release, _files(calls, ref, release))
            if len(self._known) > REMEMBERED:
                del self._known[next(iter(self._known))]
            return known if known.release.id.startswith(ref) else None


def _files(calls: Calls, ref: str, release: Release) -> Manifest:
    if not release.id.startswith(ref):  # a name such as 20260131
        return {}
    try:
        return fetch(calls, release)
    except PermissionDenied as e:
        raise PermissionDenied(
            f"{ref} cannot be verified without the right to read all of {release.directory}; "
            f"use such a token, or {ADVICE}"
        ) from e
