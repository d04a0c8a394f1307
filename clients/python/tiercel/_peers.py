"""The other nodes of the cluster, and which of them gets a transfer. See "Large transfers" in docs/api.md."""

from __future__ import annotations

import contextlib
import os
import random
import threading
import time
from concurrent.futures import Future, wait
from dataclasses import dataclass
from typing import Any, Callable, List, Optional, Sequence, Tuple
from urllib.parse import urlsplit

from ._http import Connections, is_loopback, is_ready, parse_servers
from .errors import InvalidArgument

SPREAD_BYTES = 256 << 10  # a request body of this size goes to any node
DISCOVER_BYTES = 1 << 20  # content that a client transfers before it looks for other nodes
REFRESH_SECONDS = 15.0
PROBE_WAIT, MAX_PROBE_WAIT = 0.03, 0.3  # the first large transfer waits for the probes: this plus four round trips
MAX_NODES = 64
RANDOM = random.SystemRandom()
MAX_FAILURES = 2  # peers that may fail a call before it uses only the given addresses
BUFFER_BYTES = 96 << 20  # for all pieces and parts that a client transfers in the background
SLOW_AFTER, SLOW_FACTOR, SLOW_SECONDS, MAX_MOVES = 0.5, 3, 30.0, 3  # see too_slow


@dataclass(eq=False)
class Peer:
    """A node at an address that the cluster has reported."""

    url: str
    dc: str
    connections: Connections  # each has shown the node's id
    seen: bool = False  # it has passed a probe
    up: bool = False  # it has passed the last probe, and no request has failed since
    busy: int = 0  # requests in flight
    rate: float = 0.0  # of all its downloads as last estimated, in bytes a second
    slow_until: float = 0.0

    @property
    def id(self) -> str:
        return self.connections.node

    def share(self) -> float:
        """Returns the rate that one more download can expect."""
        return self.rate / (self.busy + 1)


@dataclass
class Route:
    """Lets a call use peers. It lasts for all attempts of the call."""

    holders: Sequence[str] = ()  # the nodes that have the content; empty: any node will do
    small: bool = False  # the content may be small, so it stays with the entry node unless that is busier
    last: Optional[Peer] = None
    failures: int = 0
    moves: int = 0  # away from slow holders
    faster: Optional[Peer] = None  # to which the next attempt moves


def background(work: Callable[..., Any], *args: Any) -> Future[Any]:
    """Runs work in a thread. Unlike an executor, it neither delays the program's exit nor fails in atexit."""
    future: Future[Any] = Future()

    def run() -> None:
        try:
            future.set_result(work(*args))
        except BaseException as e:
            future.set_exception(e)

    try:
        threading.Thread(target=run, name="tiercel-spread", daemon=True).start()
    except RuntimeError:
        run()
    return future


class Peers:
    """What one process knows of the nodes. Safe for threads."""

    def __init__(self, enabled: bool, template: Connections) -> None:
        self.pid = os.getpid()
        self.all: List[Peer] = []
        self._enabled, self._template = enabled, template
        self._lock = threading.RLock()  # the garbage collector may close an answer while it is held
        self._entry = self._dc = ""  # of the node that responded first
        self._bytes = self._buffered = 0
        self._next_refresh = 0.0
        self._wait_until = float("inf")
        self._probed = threading.Event()

    def discover(self, size: int, list_nodes: Callable[[], Tuple[str, Any]]) -> None:
        """Counts content, and refreshes the peers in the background when that is due."""
        if not self._enabled:
            return
        with self._lock:
            self._bytes += size
            now = time.monotonic()
            due = self._bytes >= DISCOVER_BYTES and now >= self._next_refresh
            if due:
                self._next_refresh = now + REFRESH_SECONDS
                self._wait_until = min(self._wait_until, now + MAX_PROBE_WAIT)
        if due:
            background(self._refresh, list_nodes)
        if size >= DISCOVER_BYTES:
            self._probed.wait(max(0, self._wait_until - time.monotonic()))

    def _refresh(self, list_nodes: Callable[[], Tuple[str, Any]]) -> None:
        """Lists the nodes, and probes them. If the list is unavailable, it probes the nodes that it knows."""
        began = time.monotonic()
        with contextlib.suppress(ValueError, KeyError, TypeError):
            self._update(*list_nodes())
        wait([background(_probe, peer) for peer in self.all], PROBE_WAIT + 4 * (time.monotonic() - began))
        self._probed.set()

    def _update(self, source: str, listing: Any) -> None:
        known, found = {(p.id, p.url, p.dc): p for p in self.all}, []
        for node in listing["nodes"][:MAX_NODES]:
            name, url, dc = node["node_id"], node["url"], node["dc"]
            if name and _may_use(source, url):
                connections = Connections(self._template.timeout, self._template.context, name)
                found.append(known.get((name, url, dc)) or Peer(url, dc, connections))
        if not self._entry:
            self._entry, self._dc = listing["node_id"], listing["dc"]
        self.all = found

    def usable(self) -> List[Peer]:
        """Returns the peers that share transfers: those of the entry node's datacenter.

        If the entry node runs on this machine, they must too, because its disk and cache need no network. A single peer
        is no better than the given address.
        """
        found = [p for p in self.all if p.up and p.dc == self._dc]
        if any(p.id == self._entry and p.connections.local for p in found):
            found = [p for p in found if p.connections.local]
        return found if len(found) > 1 else []

    def want_locations(self) -> bool:
        """Reports whether peers are usable, or may turn out to be."""
        unknown = not self._entry or len(self.all) > 1 and time.monotonic() >= self._next_refresh
        return self._enabled and (unknown or bool(self.usable()))

    def _candidates(self, route: Route) -> List[Peer]:
        return [p for p in self.usable() if not route.holders or p.id in route.holders]

    def pick(self, route: Route) -> Optional[Peer]:
        """Returns the least busy peer for the next attempt, or None for the server in use. The caller releases it."""

        def cost(p: Peer) -> float:
            if p is route.faster:
                return -1
            # Separate clients must not all choose the same node, even if their programs have the same random seed.
            load = p.busy + (0 if route.small and p.id == self._entry else RANDOM.random())
            return (load + 2) * SLOW_FACTOR if p is route.last or time.monotonic() < p.slow_until else load

        with self._lock:
            route.last = min(self._candidates(route), key=cost, default=None) if route.failures < MAX_FAILURES else None
            route.faster = None
            if route.last:
                route.last.busy += 1
        return route.last

    def release(self, peer: Peer) -> None:
        with self._lock:
            peer.busy -= 1

    def avoid(self, route: Route) -> bool:
        """Stops using the peer of a failed attempt until the next refresh. Returns False if there was no peer."""
        if route.last:
            route.last.up = False
            route.failures += 1
        return route.last is not None

    def too_slow(self, route: Route, read: int, size: int, seconds: float) -> bool:
        """Records the rate of a download, and reports whether it should continue on a much faster holder."""
        peer = route.last
        if not peer or not route.holders or seconds < SLOW_AFTER and read < max(size, DISCOVER_BYTES):
            return False
        rate = read / max(seconds, 1e-6)
        peer.rate = rate * peer.busy
        best = max(self._candidates(route), key=Peer.share, default=peer)
        if route.moves == MAX_MOVES or size - read <= rate * SLOW_AFTER or best.share() <= SLOW_FACTOR * rate:
            return False
        route.moves, route.faster, peer.slow_until = route.moves + 1, best, time.monotonic() + SLOW_SECONDS
        return True

    def take_buffer(self, size: int) -> bool:
        """Reserves memory for background work, if enough is left."""
        with self._lock:
            free = self._buffered + size <= BUFFER_BYTES
            self._buffered += size if free else 0
        return free

    def give_buffer(self, size: int) -> None:
        with self._lock:
            self._buffered -= size


def _probe(peer: Peer) -> None:
    peer.up = is_ready(peer.connections, peer.url)
    peer.seen = peer.seen or peer.up


def _may_use(source: str, url: str) -> bool:
    """An address that source has listed must have the same scheme, and may be loopback only if source is."""
    try:
        given, listed = urlsplit(source), urlsplit(url)
        valid = parse_servers([url]) == [url] and listed.scheme == given.scheme
    except (InvalidArgument, ValueError):
        return False
    return valid and (is_loopback(given.hostname or "") or not is_loopback(listed.hostname or ""))
