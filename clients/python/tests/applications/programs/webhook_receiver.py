"""A webhook's receiver that keeps the ETag of each file in SQLite. Its arguments are the port and the database."""

import base64
import hmac
import http.server
import json
import os
import sqlite3
import sys

import tiercel

KEY = base64.b64decode(os.environ["WEBHOOK_SECRET"].removeprefix("whsec_"))
db = sqlite3.connect(sys.argv[2])
db.execute("CREATE TABLE IF NOT EXISTS files (path TEXT PRIMARY KEY, etag TEXT)")
db.execute("CREATE TABLE IF NOT EXISTS events (type TEXT, cursor TEXT)")


def is_signed(headers, body):
    """Verifies a request by the scheme of Standard Webhooks."""
    content = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
    expected = "v1," + base64.b64encode(hmac.digest(KEY, content, "sha256")).decode()
    return any(hmac.compare_digest(expected, signature) for signature in headers["webhook-signature"].split())


def apply(kind, data):
    if kind == "tiercel.cursor_expired":
        db.execute("DELETE FROM files")
        files = tiercel.Client().list(data["prefix"])
        db.executemany("INSERT INTO files VALUES (?, ?)", ((file.path, file.etag) for file in files))
    # The cursors of a feed sort in its order. This skips repeated changes, and loses those that arrive out of order.
    (applied,) = db.execute("SELECT coalesce(max(cursor), '') FROM events").fetchone()
    for change in data.get("changes", []):
        if change["cursor"] <= applied:
            continue
        if change["type"] == "delete":
            db.execute("DELETE FROM files WHERE path = ?", [change["path"]])
        elif change["type"] in ("put", "attributes"):
            db.execute("REPLACE INTO files VALUES (?, ?)", [change["path"], change["etag"]])
    db.execute("INSERT INTO events VALUES (?, ?)", [kind, data["cursor"]])


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        size = int(self.headers["Content-Length"])
        body = self.rfile.read(size)
        if len(body) < size:  # the master was killed while it sent the request
            return
        if not is_signed(self.headers, body):
            sys.exit("a request has a wrong signature")  # fails the drill; a retry would hide a rejection
        event = json.loads(body)
        with db:  # commits before the response
            apply(event["type"], event["data"])
        self.send_response(204)
        self.end_headers()


http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
