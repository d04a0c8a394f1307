"""The releases that a FileDataset, or a file system with the option `release`, reads."""

from __future__ import annotations

import contextlib
import os
import threading
import weakref
from typing import Dict, Iterator, List, Optional

from ._manifest import Resolved
from .client import Client
from .errors import Conflict, NotFound

_inherited: List[contextlib.ExitStack] = []  # leases of the parent process, which a forked child must not end


class Pins:
    """Resolves a name once for each directory, and holds a lease on the result until it is garbage collected."""

    def __init__(self, client: Client, name: Optional[str]) -> None:
        self.name = name
        self.ids: Dict[str, str] = {}  # by directory, with its last slash
        self._client = client
        self._locks: Dict[int, threading.Lock] = {}  # by process, because a fork can leave a lock held

    @contextlib.contextmanager
    def release_of(self, path: str) -> Iterator[Optional[str]]:
        """Yields the id of the release that has the path, or None without the option `release`."""
        if self.name is None:
            yield None
            return
        with self._locks.setdefault(os.getpid(), threading.Lock()):
            release = self._pin(self.name, path)
        try:
            yield release
        except NotFound as e:
            if e.details.get("reason") != "no_release":
                raise
            # Not a FileNotFoundError, for which zarr would return fill values.
            raise Conflict(f"the release of {path} was deleted and its lease has ended; open it again") from e

    def _pin(self, name: str, path: str) -> str:
        path = path.rstrip("/") + "/"
        pinned = [directory for directory in self.ids if path.startswith(directory)]
        if pinned:
            return self.ids[max(pinned, key=len)]
        lease = contextlib.ExitStack()
        release = lease.enter_context(self._client.lease(path, name))  # of the deepest directory that has it
        inner = [directory for directory in self.ids if directory.startswith(release.directory)]
        if inner and name != "latest":
            lease.close()
            raise Conflict(f"both {release.directory} and {inner[0]} have a release {name}; open it by its id")
        weakref.finalize(self, _end, lease, os.getpid())
        self.ids[release.directory] = release.id if release.id.startswith(name) else Resolved(release.id)
        return self.ids[release.directory]


def _end(lease: contextlib.ExitStack, pid: int) -> None:
    if os.getpid() == pid:
        lease.close()
    else:
        _inherited.append(lease)
