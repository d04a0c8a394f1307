"""One request over one connection, and the connections that are kept for the next."""

from __future__ import annotations

import collections
import contextlib
import http.client
import io
import ipaddress
import os
import select
import socket
import ssl
import time
import weakref
from dataclasses import dataclass
from email.message import Message
from typing import Any, Callable, Deque, Dict, Iterable, List, Mapping, Optional, Tuple, Union
from urllib.parse import urlsplit

from ._socket import ProbingSocket, send_all
from .errors import InvalidArgument

CONNECT_SECONDS = 10.0
READY = "/readyz?writes=true"
PROBE_SECONDS = 3.0
PIECE = 1 << 20  # bytes of a body between two checks for a refusal
IDLE_SECONDS = 60.0  # a server closes an idle connection after two minutes


@dataclass
class Body:
    """A request body that is sent in pieces. `pieces` begins afresh each time it is called."""

    pieces: Callable[[], Iterable[Any]]
    length: Optional[int]  # None: sent in chunks
    begun: bool = False
    repeatable: bool = True


Content = Union[None, bytes, bytearray, memoryview, Body]
_Idle = Dict[str, Deque[Tuple[http.client.HTTPConnection, float]]]


class NotSent(Exception):
    """No connection could be made, so nothing has happened."""


def parse_servers(servers: Union[str, Iterable[str]], has_ca: bool = False) -> List[str]:
    """Returns the addresses as scheme://host:port."""
    texts = servers.split(",") if isinstance(servers, str) else list(servers)
    found = []
    for text in (t.strip() for t in texts):
        if has_ca and "://" not in text:  # the default scheme would send the token in clear
            raise InvalidArgument(f"with a CA, the address needs its scheme: https://{text}")
        url = urlsplit(text if "://" in text else "http://" + text)
        if url.scheme not in ("http", "https") or not url.hostname or url.path.strip("/") or url.query or url.username:
            raise InvalidArgument(f"{text!r} is not an address such as http://127.0.0.1:8880")
        found.append(f"{url.scheme}://{url.netloc}")
    if not found:
        raise InvalidArgument("no server is given; an address looks like http://127.0.0.1:8880")
    return found


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


class Connections:
    """Idle connections, by server. They belong to the process that opened them: a child after a fork opens its own."""

    def __init__(self, timeout: float, context: Optional[ssl.SSLContext], node: str = "") -> None:
        self.node = node  # the id that each connection must show; empty for addresses that the user gave
        self.local = False  # that node runs on this machine
        self.timeout = timeout
        self.context = context
        self.accepted = False  # a server has accepted a connection
        # Deques need no lock, and so none can be left locked by a fork.
        self._idle: _Idle = collections.defaultdict(collections.deque)
        self._pid = os.getpid()
        # In a reference cycle, __del__ may run after the sockets have warned that they are unclosed.
        weakref.finalize(self, _close_all, self._idle)

    def close(self) -> None:
        """Closes what is idle. In a child after a fork that leaves the connections of its parent open."""
        _close_all(self._idle)
        self._pid = os.getpid()

    def take(self, server: str) -> http.client.HTTPConnection:
        """Returns an open connection, a kept one if there is any. Raises NotSent if nobody answers at the address."""
        if self._pid != os.getpid():
            self.close()
        idle = self._idle[server]
        while True:
            try:
                conn, since = idle.pop()
            except IndexError:
                return self._open(server)
            if time.monotonic() - since < IDLE_SECONDS and not _readable(conn.sock):
                return conn
            conn.close()

    def _open(self, server: str) -> http.client.HTTPConnection:
        url = urlsplit(server)
        assert url.hostname
        wait = min(self.timeout, PROBE_SECONDS if self.node else CONNECT_SECONDS)
        conn: http.client.HTTPConnection
        if url.scheme == "https":
            conn = http.client.HTTPSConnection(
                url.hostname, url.port, timeout=wait, context=self.context or ssl.create_default_context()
            )
        else:
            conn = http.client.HTTPConnection(url.hostname, url.port, timeout=wait)
        try:
            conn.connect()
            conn.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self.node:
                self._identify(conn)
        except ssl.SSLCertVerificationError:
            conn.close()
            raise
        except (OSError, http.client.HTTPException) as e:
            conn.close()
            raise NotSent(f"cannot connect to {server}: {getattr(e, 'strerror', None) or e}") from e
        self.accepted = True
        return conn

    def _identify(self, conn: http.client.HTTPConnection) -> None:
        """Checks, without credentials, that a new connection leads to the node and not to something else."""
        conn.auto_open = 0  # a silent reconnect would skip this check
        conn.request("HEAD", "/healthz")
        response = conn.getresponse()
        response.read()
        if response.headers.get("X-Storage-Node") != self.node or conn.sock is None:
            raise ConnectionError("another server has this address")
        there = conn.sock.getpeername()[0]
        self.local = is_loopback(there) or there == conn.sock.getsockname()[0]
        conn.sock = ProbingSocket(conn.sock)

    def give(self, server: str, conn: http.client.HTTPConnection) -> None:
        if self._pid == os.getpid() and conn.sock is not None:
            if self.node:
                del conn.sock.ready  # it refers to this pool, which would be a cycle
            self._idle[server].append((conn, time.monotonic()))
        else:
            conn.close()


def _close_all(idle: _Idle) -> None:
    """Other threads may take and return connections meanwhile."""
    for conns in list(idle.values()):
        with contextlib.suppress(IndexError):
            while True:
                conns.pop()[0].close()


def _readable(sock: Optional[socket.socket]) -> bool:
    """Reports whether an idle connection was closed: its server has nothing else to say."""
    if sock is None:
        return True
    try:
        if hasattr(select, "poll"):  # select knows no descriptors above 1023
            poll = select.poll()
            poll.register(sock, select.POLLIN)
            return bool(poll.poll(0))
        return bool(select.select([sock], [], [], 0)[0])
    except (OSError, ValueError):
        return True


class Answer(io.RawIOBase):
    """An answer whose body is still to be read. A body that ends too early raises ConnectionError."""

    def __init__(
        self,
        connections: Connections,
        server: str,
        conn: http.client.HTTPConnection,
        response: http.client.HTTPResponse,
    ) -> None:
        self.status = response.status
        self.headers: Message = response.headers
        self.data = b""  # the body, if it was asked for as a whole
        self.on_detach: Optional[Callable[[], None]] = None
        self.size = int(response.headers.get("Content-Length") or 0)
        self._left = None if response.chunked else response.length
        self._connections, self.server, self._conn, self._response = connections, server, conn, response

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        try:
            n = self._response.readinto(buffer)
        except http.client.HTTPException as e:
            raise ConnectionError(f"the answer of {self.server} broke off") from e
        if self._left is not None:
            self._left -= n
            if n == 0 and len(buffer) and self._left > 0:
                raise ConnectionError(f"the answer of {self.server} broke off, {self._left} bytes before its end")
        return n

    def readall(self) -> bytes:
        try:
            data = self._response.read()
        except http.client.HTTPException as e:
            raise ConnectionError(f"the answer of {self.server} broke off") from e
        self._left = 0
        return data

    def interrupt(self) -> None:
        """Ends a read of another thread."""
        if isinstance(self._conn.sock, ProbingSocket):
            with contextlib.suppress(OSError):
                socket.socket.shutdown(self._conn.sock.sock, socket.SHUT_RDWR)  # below TLS

    def detach(self) -> None:
        """Stops counting the answer as load on its node."""
        call, self.on_detach = self.on_detach, None
        if call:
            call()

    def close(self) -> None:
        if self.closed:
            return
        super().close()
        self.detach()
        if self._left == 0:
            self._response.read()  # lets http.client see the end
        if self._response.isclosed() and not self._response.will_close:
            self._connections.give(self.server, self._conn)
        else:
            self._response.close()
            self._conn.close()


def is_ready(connections: Connections, server: str) -> bool:
    """Reports whether a node responds and has a master. It sends no credentials."""
    try:
        with exchange(connections, server, "HEAD", READY, {}, None, PROBE_SECONDS) as answer:
            return answer.status == 200
    except (NotSent, OSError):
        return False


def exchange(
    connections: Connections,
    server: str,
    method: str,
    target: str,
    headers: Mapping[str, str],
    body: Content,
    timeout: float,
) -> Answer:
    """Sends one request and returns its answer. Raises NotSent if nothing was sent, OSError if the connection broke."""
    conn = connections.take(server)
    try:
        conn.sock.settimeout(timeout)
        if connections.node:
            conn.sock.ready = lambda: target == READY or is_ready(connections, server)
        conn.putrequest(method, target, skip_accept_encoding=True)
        for name, value in headers.items():
            conn.putheader(name, value.encode("utf-8").decode("latin-1"))  # http.client sends Latin-1
        if isinstance(body, Body):
            if body.length is None:
                conn.putheader("Transfer-Encoding", "chunked")
            else:
                conn.putheader("Content-Length", str(body.length))
        elif body is not None:
            conn.putheader("Content-Length", str(len(body)))
        try:
            conn.endheaders()
            _send(conn.sock, body, watch=method == "PUT" and server.startswith("http:"))
        except (BrokenPipeError, ConnectionResetError):
            # A server that refuses a body answers before it has read all of it.
            try:
                response = conn.getresponse()
            except (http.client.HTTPException, OSError):
                response = None
            if response is None or response.status < 300:
                raise
            response.will_close = True  # the request is incomplete
            return Answer(connections, server, conn, response)
        response = conn.getresponse()
        if _cut_short(response, conn):
            raise ConnectionError(f"the answer of {server} broke off in its headers")
        return Answer(connections, server, conn, response)
    except http.client.HTTPException as e:
        conn.close()
        raise ConnectionError(f"{server} closed the connection without an answer") from e
    except BaseException:
        conn.close()
        raise


def _cut_short(response: http.client.HTTPResponse, conn: http.client.HTTPConnection) -> bool:
    """Reports whether the connection ended within the headers, which http.client takes for their end.

    Every answer says how long its body is. Where there is none, the connection must still be open.
    """
    if response.length is None:
        return not response.chunked
    return response.length == 0 and not response.will_close and _readable(conn.sock)


def _send(sock: Any, body: Content, watch: bool) -> None:
    """Sends a body. With `watch` it stops when the server responds, which TLS and batches may do without refusing."""
    if isinstance(body, Body):
        body.begun = True
        pieces, chunked = body.pieces(), body.length is None
    else:
        view = memoryview(body or b"")
        pieces, chunked = (view[start : start + PIECE] for start in range(0, len(view), PIECE)), False
    for number, piece in enumerate(pieces):
        if watch and number and _readable(sock):
            raise BrokenPipeError("the server stopped reading the request")
        if not chunked:
            send_all(sock, piece)
        elif len(piece):
            for data in (b"%x\r\n" % len(piece), piece, b"\r\n"):
                send_all(sock, data)
    if chunked:
        send_all(sock, b"0\r\n\r\n")
