"""The addresses of releases, such as /models/llm@v2/. The server decides which paths are addresses."""

from __future__ import annotations

import re
import time
from typing import Dict, NamedTuple, Optional, Tuple

from ._manifest import Resolved
from .client import Client
from .errors import Conflict, Corrupt, NotFound

RENEW_SECONDS = 60  # each request for an address renews the node's lease on its release
REMEMBERED = 10_000  # addresses
PINNED = re.compile(r"(.*?[^/])@([0-9a-f]{40})(?=/|$)", re.DOTALL)


class View(NamedTuple):
    """Says from where a path is read. Outside of an address, `root` and `directory` are empty."""

    release: Optional[str] = None  # its id
    root: str = ""  # such as /models/llm@v2
    directory: str = ""  # such as /models/llm

    def real(self, path: str) -> str:
        return self.directory + path[len(self.root) :]

    def shown(self, path: str) -> str:
        return self.root + path[len(self.directory) :]

    def by_id(self, path: str) -> str:
        """Returns a path that means the same file after a tag has moved, or a name was deleted."""
        return f"{self.directory}@{self.release}{path[len(self.root) :]}" if self.root else path


class Addresses:
    """Resolves a name or a tag each time, because fsspec caches file systems. With `once` it keeps them."""

    def __init__(self, client: Client, once: bool = False) -> None:
        self._client, self.once = client, once
        self._known: Dict[str, Tuple[View, float]] = {}  # by root, with the time of the last request

    def view(self, path: str) -> View:
        if "@" not in path:
            return View()
        view, resolved = self.last(path)
        if not view.root or not self.once and view.by_id(path) != path:
            view = self._resolve(path)
        elif time.monotonic() - resolved < RENEW_SECONDS:
            return view
        elif not self._resolve(view.by_id(path)).root:
            raise NotFound(f"the release {view.root} has been deleted", details={"reason": "no_release"})
        if view.root:
            if len(self._known) >= REMEMBERED and not self.once:
                self._known.clear()
            self._known[view.root] = view, time.monotonic()
        return view

    def last(self, path: str) -> Tuple[View, float]:
        """Returns the last address that the path has had, and when."""
        while "@" in path:
            if known := self._known.get(path):
                return known
            path = path.rpartition("/")[0]
        return View(), 0

    def _resolve(self, path: str) -> View:
        found = self._client._calls.json("GET", "/releases", query={"directory": path, "address": "true"})["releases"]
        if not found:
            return View()
        if (pin := PINNED.match(path)) and not self._client._calls.settings.trust_server:
            return View(pin[2], pin[0], pin[1])  # the server cannot change what an id means
        directory = found[0]["directory"][:-1]
        if not path.startswith(directory + "@"):  # it would be remembered for another address, such as a pin
            raise Corrupt(f"the server returned a release of {directory!r} for {path}")
        ref = path[len(directory) + 1 :].partition("/")[0]
        if ref == "latest":
            raise Conflict(
                f"@latest could change between two files; use {directory}@{found[0]['name']}, "
                'or the option release="latest"'
            )
        return View(Resolved(found[0]["id"]), f"{directory}@{ref}", directory)
