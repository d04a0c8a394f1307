"""Requests that are repeated until they are answered, at one server after the other.

A request is retried only if it is idempotent, or if the first attempt certainly had no effect. The client tries the
next server immediately, unless the cluster is overloaded or a large body has been sent too often. Then, and when all
servers have failed, it backs off for at least the time given in Retry-After. After `patience`
seconds without success the last error is raised.
"""

from __future__ import annotations

import contextlib
import json
import logging
import os
import socket
import ssl
import time
import warnings
from dataclasses import dataclass
from typing import Any, Dict, Iterator, List, Mapping, Optional, Tuple, Union
from urllib.parse import quote, urlencode

from ._http import CONNECT_SECONDS, Answer, Body, Connections, Content, NotSent, exchange
from ._peers import RANDOM, SPREAD_BYTES, Peers, Route
from .errors import (
    AMBIGUOUS,
    NOTHING_DONE,
    DeadlineExceeded,
    OutcomeUnknown,
    StaleRead,
    StaleReadWarning,
    TiercelError,
    Unauthenticated,
    Unavailable,
    error_of,
)

BASE = "/api/v1/storage"
NODES = BASE + "/nodes"
FIRST_PAUSE = 0.1
LONGEST_PAUSE = 5.0
HASTY_RESENDS = 2  # how often a call sends a large body again without a pause
# Errors that may be those of one peer. Each node has its own token file and certificate.
REFUSALS = frozenset({"unauthenticated", "permission_denied", "internal"})
MAX_TOKEN_BYTES = 32 << 10  # more than a server accepts
MAX_ERROR_BYTES = 16 << 20  # a batch that ended early lists its items before the error

_log = logging.getLogger("tiercel")


@dataclass
class Settings:
    """The settings that a client needs to reconnect, for example in another process."""

    servers: List[str]
    token: str
    tenant: str
    timeout: float
    patience: float
    ca: Optional[str]
    certificate: Optional[str]
    key: Optional[str]
    allow_stale: bool = False
    spread: bool = True
    token_file: str = ""
    trust_server: bool = False


class Backoff:
    """Pauses that grow until `patience` seconds have passed since the first failure."""

    def __init__(self, patience: float) -> None:
        self.patience = patience
        self.moved()

    def moved(self) -> None:
        """Notes progress: patience and pauses begin again."""
        self.pause, self.since = FIRST_PAUSE, 0.0

    def wait(self, error: TiercelError, busy: bool = False) -> None:
        """Sleeps before the next attempt, or raises the error if the time is over."""
        pause = RANDOM.uniform(self.pause / 2, self.pause)
        # Clients that a busy cluster has refused together must not return together.
        pause = pause + error.retry_after if busy else max(pause, error.retry_after)
        self.pause = min(2 * self.pause, LONGEST_PAUSE)
        self.since = self.since or time.monotonic()
        if time.monotonic() + pause > self.since + self.patience:
            try:
                raise error
            finally:
                del error  # avoids a reference cycle, as in Calls.call
        time.sleep(pause)


class Calls:
    """Makes the requests of one client. Safe for threads."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self._last_token = settings.token
        context = None
        if settings.ca or settings.certificate:
            context = ssl.create_default_context(cafile=settings.ca)
            if settings.certificate:
                context.load_cert_chain(settings.certificate, settings.key)
        self.connections = Connections(settings.timeout, context)
        self._now = 0  # index of the server that answered last
        self._peers = Peers(settings.spread, self.connections)

    @property
    def peers(self) -> Peers:
        if self._peers.pid != os.getpid():  # a fork keeps locks and counts, but not the threads that own them
            self._peers = Peers(self.settings.spread, self.connections)
        return self._peers

    def discover(self, size: int) -> int:
        """Notes a transfer of `size` bytes. Returns over how many nodes transfers are spread now, or 0."""
        peers = self.peers
        peers.discover(size, self._list_nodes)
        return len(peers.usable())

    def _list_nodes(self) -> Tuple[str, Any]:
        servers = self._servers()
        server = servers[self._now % len(servers)]
        result = self._attempt(server, "GET", NODES, self._headers({}), None, CONNECT_SECONDS, True)
        return server[0], {} if isinstance(result, _Failed) else json.loads(result.data)

    def _servers(self) -> List[Tuple[str, Connections]]:
        """Returns the servers to fail over between: the given ones, and then the peers that have responded."""
        given = self.settings.servers
        learned = [(p.url, p.connections) for p in self._peers.all if p.seen and p.url not in given]
        return [(url, self.connections) for url in given] + learned

    def close(self) -> None:
        for connections in (self.connections, *(p.connections for p in self._peers.all)):
            connections.close()

    def json(self, method: str, path: str, body: Union[Content, Dict[str, Any]] = None, **options: Any) -> Any:
        """Returns the JSON of an answer. A dict is sent as JSON, too."""
        content = json.dumps(body).encode() if isinstance(body, dict) else body
        return json.loads(self.call(method, path, body=content, whole=True, **options).data)

    def pages(self, route: str, query: Mapping[str, Optional[str]]) -> Iterator[Any]:
        """Yields the pages of a listing."""
        while True:
            page = self.json("GET", route, query=query)
            yield page
            if not page["next_cursor"]:
                return
            query = {**query, "cursor": page["next_cursor"]}

    def call(
        self,
        method: str,
        path: str,
        *,
        query: Optional[Mapping[str, Optional[str]]] = None,
        headers: Optional[Mapping[str, str]] = None,
        body: Content = None,
        repeatable: bool = True,
        timeout: Optional[float] = None,
        whole: bool = False,
        route: Optional[Route] = None,
        strict: bool = False,
    ) -> Answer:
        """Returns the answer to a request, or raises what the server said against it.

        With `whole` its body is read into `data`, and an answer that breaks off is asked for again. Otherwise the
        caller reads the body, and closes the answer. Values of `query` that are None are left out. A call with a
        `route`, or with large content, may go to a peer. `strict` rejects a stale read even with allow_stale.
        """
        query = {name: value for name, value in (query or {}).items() if value is not None}
        target = BASE + quote(path, safe="/-._~") + ("?" + urlencode(query, quote_via=quote) if query else "")
        backoff, elsewhere, maybe_done = Backoff(self.settings.patience), 0, False
        stale: Optional[StaleRead] = None
        timeout = timeout or self.settings.timeout
        size, resends = (body.length or 0) if isinstance(body, Body) else len(body or b""), 0
        large = size >= SPREAD_BYTES and (method == "PUT" or path == "/batch")
        if large and self.discover(size):
            route = Route()
        try:
            while True:
                servers = self._servers()
                index = self._now % len(servers)
                all_headers = self._headers(headers or {})
                result = self._routed(route, servers[index], strict, method, target, all_headers, body, timeout, whole)
                if not isinstance(result, _Failed):
                    return result
                error = result.error
                error.maybe_done = maybe_done
                maybe_done = maybe_done or result.ambiguous
                busy = error.code == "overloaded" or large and error.retry_after > 0 and error.code != "no_master"
                resends += large and not isinstance(result.cause, NotSent)
                if route and not busy and (result.again or error.code in REFUSALS) and self.peers.avoid(route):
                    continue  # the route limits how often
                body_left = not isinstance(body, Body) or body.repeatable or not body.begun
                renewed = error.code == "unauthenticated" and self._headers(headers or {}) != all_headers
                if not (result.again or renewed and repeatable) or not body_left or result.ambiguous and not repeatable:
                    raise error from result.cause
                result = None  # its cause holds what the attempt has received
                if error.status or isinstance(error, StaleRead):
                    stale = error if isinstance(error, StaleRead) else None
                # Another thread may have moved on already.
                if self._now % len(servers) == index and not (route and route.last):
                    self._now = index + 1
                elsewhere += 1
                if elsewhere < len(servers) and not busy and resends <= HASTY_RESENDS:
                    continue
                if not self.connections.accepted and not backoff.since:  # the address may be wrong
                    _log.warning("%s; retrying for %g seconds", error.message, backoff.patience)
                elsewhere = 0
                backoff.wait(stale or error, busy)  # a node without a master explains more than a dead one
        finally:
            # Tracebacks refer to this frame. A reference back would be a cycle, which keeps the variables of all
            # callers alive until the garbage collector runs.
            result = error = stale = None

    def check_stale(self, server: str, strict: bool = False) -> Optional[StaleRead]:
        """Returns the error for an unchecked read. With allow_stale it warns and returns None."""
        problem = f"{server} has no master, so its data may be out of date"
        if strict:
            return StaleRead(problem)
        if self.settings.allow_stale:
            warnings.warn(problem, StaleReadWarning, stacklevel=2)
            return None
        return StaleRead(f"{problem}; use another node, or accept stale data with allow_stale=True")

    def _read_token(self) -> str:
        """Returns the token in the file, or the previous one while the file is being replaced."""
        problem = "it must contain one token"
        try:
            with open(self.settings.token_file, "rb", buffering=0) as file:
                words = file.read(MAX_TOKEN_BYTES).split()
            if len(words) == 1 and words[0].isascii():
                self._last_token = words[0].decode()
        except OSError as error:
            problem = str(error.strerror)
        if not self._last_token:
            raise Unauthenticated(f"cannot use TIERCEL_TOKEN_FILE {self.settings.token_file}: {problem}")
        return self._last_token

    def _headers(self, headers: Mapping[str, str]) -> Dict[str, str]:
        s = self.settings
        found = {"User-Agent": "tiercel-python"}
        token = self._read_token() if s.token_file else s.token
        if token:
            found["Authorization"] = "Bearer " + token
        if s.tenant:
            found["X-Tenant-ID"] = s.tenant
        found.update(headers)
        return found

    def _routed(
        self, route: Optional[Route], server: Tuple[str, Connections], strict: bool, *request: Any
    ) -> Union[Answer, _Failed]:
        """Makes one attempt at a peer, or else at the server."""
        peer = self.peers.pick(route) if route else None
        if not peer:
            return self._attempt(server, *request, strict=strict)
        with contextlib.ExitStack() as load:
            load.callback(self.peers.release, peer)
            result = self._attempt((peer.url, peer.connections), *request, strict=True)  # the server may have a master
            if isinstance(result, Answer) and not result.closed:
                result.on_detach = load.pop_all().close
        try:
            return result
        finally:
            del result  # avoids a reference cycle, as in call

    def _attempt(
        self,
        at: Tuple[str, Connections],
        method: str,
        target: str,
        headers: Mapping[str, str],
        body: Content,
        timeout: float,
        whole: bool,
        *,
        strict: bool = False,
    ) -> Union[Answer, _Failed]:
        server, connections = at
        try:
            answer = exchange(connections, server, method, target, headers, body, timeout)
            located = answer.status == 300 and target.endswith("locate=true")
            if located or whole and answer.status < 300:
                with answer:
                    answer.data = answer.readall()
        except NotSent as e:
            return _Failed(Unavailable(str(e)), e, again=True)
        except ssl.SSLCertVerificationError as e:
            problem = f"the certificate of {server} is not trusted: {e.verify_message}; name its authority with ca="
            return _Failed(Unauthenticated(problem), e)
        except socket.timeout as e:  # TimeoutError since Python 3.10
            problem = f"{server} made no progress for {timeout:g} seconds"
            return _Failed(DeadlineExceeded(problem), e, again=True, ambiguous=True)
        except SourceError:
            raise
        except OSError as e:
            return _Failed(OutcomeUnknown(f"the connection to {server} broke: {e}"), e, again=True, ambiguous=True)
        is_read = method in ("GET", "HEAD") and target != NODES or target == BASE + "/batch/read"
        if is_read and answer.status < 500 and answer.headers.get("X-Storage-Consistency") == "unchecked":
            stale = self.check_stale(server, strict)  # a 404 or 412 may be out of date, too
            if stale:
                answer.close()
                return _Failed(stale, again=True)
        if answer.status < 300 or located:
            return answer
        error = _error(answer)
        stranded = error.details.get("reason") == "stranded"  # no node can read the file until a worker returns
        return _Failed(
            error,
            again=not stranded and (error.code in NOTHING_DONE or error.code in AMBIGUOUS),
            ambiguous=error.code in AMBIGUOUS or answer.status in (502, 504),
        )


class SourceError(OSError):
    """The content to be sent cannot be read. It is not the server's fault, and never retried."""


@dataclass
class _Failed:
    error: TiercelError
    cause: Optional[Exception] = None
    again: bool = False  # another attempt may succeed
    ambiguous: bool = False  # this attempt may have had its effect


def _error(answer: Answer) -> TiercelError:
    wire: Any = {}
    try:
        with answer:
            if answer.size <= MAX_ERROR_BYTES:
                wire = json.loads(answer.readall() or b"{}").get("error") or {}
    except (ValueError, AttributeError, OSError):
        pass  # a proxy in between; the status says enough
    after = answer.headers.get("Retry-After") or ""
    return error_of(
        answer.status, wire, answer.headers.get("X-Request-Id") or "", float(after) if after.isdigit() else 0.0
    )
