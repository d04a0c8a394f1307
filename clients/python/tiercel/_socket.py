"""A socket that tells a busy node from a dead one."""

from __future__ import annotations

import io
import socket
import time
from typing import Any, Callable

SILENT_SECONDS = 2.0  # after which the node is probed


class ProbingSocket:
    """Waits for its whole timeout only while `ready` returns True. It has what http.client needs of a socket."""

    ready: Callable[[], bool]  # set for each request

    def __init__(self, sock: socket.socket) -> None:
        self.sock, self.timeout = sock, 0.0
        self.fileno, self.close = sock.fileno, sock.close

    def settimeout(self, timeout: float) -> None:
        self.timeout = timeout
        self.sock.settimeout(min(timeout, SILENT_SECONDS))

    def patiently(self, transfer: Callable[[Any], int], buffer: Any) -> int:
        began = time.monotonic()
        while True:
            try:
                return transfer(buffer)
            except socket.timeout:
                if time.monotonic() - began >= self.timeout:
                    raise
                if not self.ready():
                    return transfer(buffer)  # on a full link, only the probe may have been lost

    def send(self, data: Any) -> int:
        return self.patiently(self.sock.send, data)

    def sendall(self, data: Any) -> None:
        send_all(self, data)

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(_Reader(self))


class _Reader(io.RawIOBase):
    def __init__(self, owner: ProbingSocket) -> None:
        self._owner = owner
        self._file = owner.sock.makefile("rb", 0)  # keeps the socket open; it could not be read again after a timeout

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._owner.patiently(self._owner.sock.recv_into, buffer)

    def close(self) -> None:
        super().close()
        self._file.close()


def send_all(sock: Any, data: Any) -> None:
    """Like socket.sendall, but the timeout begins again with each step of progress."""
    view = memoryview(data)
    view = view.cast("B") if view.nbytes else memoryview(b"")
    while view:
        view = view[sock.send(view) :]
