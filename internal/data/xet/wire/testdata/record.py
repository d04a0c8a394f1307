"""Records what hf_xet sends for a few files, into the current directory. The fixtures are from hf_xet 1.7.0."""

import hashlib
import http.server
import json
import os
import random
import struct
import sys
import tempfile
import threading

name = sys.argv[1]  # a compression policy, lz4 or bg4-lz4; or chunks, which records only the shard of a larger file
policy = "lz4" if name == "chunks" else name
os.environ.update(HF_XET_CACHE=tempfile.mkdtemp(), HF_XET_XORB_COMPRESSION_POLICY=policy)
import hf_xet  # noqa: E402


class Recorder(http.server.BaseHTTPRequestHandler):
    def answer(self, status, **fields):
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(fields).encode())

    def do_GET(self):
        self.answer(200 if self.path == "/token" else 404, casUrl=url, accessToken="t", exp=2**40)

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        for kind in ("shard",) if name == "chunks" else ("xorb", "shard"):
            if kind in self.path:
                with open(f"{name}.{kind}", "wb") as out:
                    out.write(body)
        self.answer(200, was_inserted=True, type="result")


server = http.server.HTTPServer(("127.0.0.1", 0), Recorder)
url = f"http://127.0.0.1:{server.server_port}"
threading.Thread(target=server.serve_forever, daemon=True).start()
random.seed(1)
floats = b"".join(struct.pack("<f", random.gauss(0, 1)) for _ in range(101))
files = [random.randbytes(300), floats * 9 + b"abc", bytes(2 << 20) + b"end"]
if name == "chunks":
    files = [b"".join(hashlib.sha256(struct.pack("<I", i)).digest() for i in range(1 << 16))]
with hf_xet.XetSession().new_upload_commit(token_refresh_url=url + "/token", token_refresh_headers={}) as commit:
    for content in files:
        commit.start_upload_bytes(content, sha256=hf_xet.COMPUTE_SHA256)
