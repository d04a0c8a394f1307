import http.server
import os
import pathlib
import pickle
import tempfile
import threading
import unittest
from unittest import mock

import tiercel


class TokenFile(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        file = self.file = pathlib.Path(directory.name, "token")
        seen = self.seen = []

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_DELETE(self) -> None:
                seen.append(self.headers["Authorization"].removeprefix("Bearer "))
                if seen[-1] == "expiring":
                    file.write_text("renewed")
                rejected = seen[-1] in ("expiring", "expired")
                body = b'{"error":{"code":"unauthenticated","message":"expired"}}' if rejected else b""
                self.send_response_only(401 if rejected else 204)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

        server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        env = {"TIERCEL_SERVER": f"127.0.0.1:{server.server_port}", "TIERCEL_TOKEN_FILE": str(file)}
        patch = mock.patch.dict(os.environ, env, TIERCEL_TOKEN="")
        patch.start()
        self.addCleanup(patch.stop)

    def test_each_attempt_has_the_current_token(self) -> None:
        c = pickle.loads(pickle.dumps(tiercel.Client()))
        for text in ("one\n", "", "two", "expiring"):
            self.file.write_text(text)
            c.delete("/a")
        self.file.write_text("expired")
        self.assertRaises(tiercel.Unauthenticated, c.delete, "/a")
        self.assertEqual(self.seen, ["one", "one", "two", "expiring", "renewed", "expired"])

    def test_a_missing_file_is_an_error_unless_a_token_is_given(self) -> None:
        self.assertRaisesRegex(tiercel.Unauthenticated, "TIERCEL_TOKEN_FILE", tiercel.Client().delete, "/a")
        tiercel.Client(token="argument").delete("/a")
        os.environ["TIERCEL_TOKEN"] = "variable"
        tiercel.Client().delete("/a")
        self.assertEqual(self.seen, ["argument", "variable"])

    def test_with_a_ca_an_address_needs_its_scheme(self) -> None:
        self.assertRaisesRegex(tiercel.InvalidArgument, "https://store:8880", tiercel.Client, "store:8880", ca="ca.crt")
