import contextlib
import http.server
import socket
import threading
import unittest

import rig
import tiercel


class Cutter:
    """Stands in front of a node. It cuts connection i after answers[i] bytes of answers, and later ones never."""

    def __init__(self, node: str, answers) -> None:
        self._node, self._answers = node, list(answers)
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address = "127.0.0.1:%d" % self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        while True:
            try:
                client, _ = self._listener.accept()
            except OSError:
                return
            host, port = self._node.split(":")
            node = socket.create_connection((host, int(port)))
            limit = self._answers.pop(0) if self._answers else float("inf")
            threading.Thread(target=self._copy, args=(client, node, float("inf")), daemon=True).start()
            threading.Thread(target=self._copy, args=(node, client, limit), daemon=True).start()

    @staticmethod
    def _copy(source: socket.socket, target: socket.socket, left: float) -> None:
        try:
            while left > 0:
                data = source.recv(int(min(left, 65536)))
                if not data:
                    break
                target.sendall(data)
                left -= len(data)
        except OSError:
            pass
        for end in (source, target):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
        source.close()

    def close(self) -> None:
        self._listener.close()


class BrokenAnswers(unittest.TestCase):
    """An answer may break off anywhere: in the handshake, or in a record of its body."""

    scheme, node = "https", staticmethod(rig.shared)

    def each(self):
        for cuts in ([5], [100], [250], [350], [450], [600, 100], [20_000], [100_000]):
            cutter = Cutter(self.node().http, cuts)
            with self.subTest(cuts):
                yield self.node().client(f"{self.scheme}://{cutter.address}", patience=20)
            cutter.close()

    def test_a_writer_gets_over_it(self) -> None:
        for c in self.each():
            with c.writer("/broken/", connections=1) as w:
                for i in range(2000):
                    w.add(str(i), b"%d" % i)
            self.assertEqual(w.written, 2000)

    def test_files_get_over_it(self) -> None:
        data = bytes(range(256)) * 1000
        for c in self.each():
            self.assertEqual(c.put("/broken-file", data, meta={"a": "b"}).size_bytes, len(data))
            self.assertEqual(c.get("/broken-file"), data)
            self.assertEqual(next(c.list("/broken-file")).size_bytes, len(data))
            self.assertEqual(c.stat("/broken-file").meta, {"a": "b"})
            with c.open("/broken-file") as f:
                self.assertEqual(f.read(), data)

    def test_many_files_get_over_it(self) -> None:
        names = [f"/broken-many/{i}" for i in range(1500)]
        with self.node().client().writer("/") as w:
            for name in names:
                w.add(name[1:], name.encode())
        for c in self.each():
            self.assertEqual(list(c.read_many(names)), [(name, name.encode()) for name in names])

    def test_a_callback_that_fails_ends_the_writer(self) -> None:
        with self.assertRaisesRegex(tiercel.WriteFailed, "ZeroDivisionError"):
            with self.node().client().writer("/callback/", progress=lambda n: 1 // 0) as w:
                w.add("a", b"")


class BrokenPlainAnswers(BrokenAnswers):
    """Here the early cuts fall into the first line and the headers of an answer."""

    scheme = "http"

    @classmethod
    def setUpClass(cls) -> None:
        node = rig.Node(plain="TLS delivers the first line and the headers in one record, or not at all")
        cls.addClassCleanup(node.close)
        cls.node = staticmethod(lambda: node)


class Stranded(unittest.TestCase):
    def test_an_unavailable_read_is_retried_unless_the_file_is_stranded(self) -> None:
        reasons = [b"other", b"stranded", b"stranded"]

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                body = b'{"error": {"code": "unavailable", "details": {"reason": "%s"}}}' % reasons.pop(0)
                self.wfile.write(b"HTTP/1.0 503 Unavailable\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

        server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.assertRaises(tiercel.Unavailable, tiercel.Client(f"127.0.0.1:{server.server_port}").get, "/a")
        self.assertEqual(reasons, [b"stranded"])


if __name__ == "__main__":
    unittest.main()
