"""Change feeds: against a real node, and against a scripted server for the failures."""

import asyncio
import http.server
import itertools
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from urllib.parse import parse_qs, urlsplit

import rig
import tiercel

ROOT = pathlib.Path(__file__).resolve().parents[3]
EXPIRED = {"status": 410, "error": {"code": "cursor_expired"}}
NO_MASTER = {"status": 503, "error": {"code": "no_master"}}
DENIED = {"status": 403, "error": {"code": "permission_denied"}}  # ends a watch
BROKEN = {"status": 0}


def page(cursor, *paths, **more):
    changes = [{"type": "put", "path": path, "cursor": "after" + path, "future_field": 1} for path in paths]
    return {"changes": changes, "cursor": cursor, "more": False, **more}


def listing(path, next_cursor="", **more):
    return {"files": [{"path": path, "modified_at": None}], "next_cursor": next_cursor, **more}


def line(event):
    return " ".join(word for word in (event.type, event.path, event.cursor) if word)


class Scripted(unittest.TestCase):
    def serve(self, *answers):
        """Returns the address of a server that gives these answers in turn, and then DENIED."""
        script, asked = iter(answers), []
        self.asked = asked

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                url = urlsplit(self.path)
                query = parse_qs(url.query)
                asked.append(" ".join([url.path.rsplit("/")[-1], *query.get("after", []), *query.get("cursor", [])]))
                answer = next(script, DENIED)
                if answer is BROKEN:
                    return
                time.sleep(answer.get("delay", 0))
                body = json.dumps(answer).encode()
                self.send_response(answer.get("status", 200))
                self.send_header("Content-Length", str(len(body)))
                if answer.get("stale"):
                    self.send_header("X-Storage-Consistency", "unchecked")
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"127.0.0.1:{server.server_port}"

    def watch(self, client, ends_with=tiercel.PermissionDenied, **options):
        lines = []
        with self.assertRaises(ends_with):
            for event in client.watch("/d/", **options):
                lines.append(line(event))
        return ", ".join(lines)

    def test_without_a_cursor_it_takes_one_and_then_lists(self):
        c = tiercel.Client(self.serve(page("1"), listing("/d/a", "p2"), listing("/d/b"), page("2", "/d/c")))
        self.assertEqual(
            self.watch(c),
            "listing_begins, listed /d/a, listed /d/b, listing_ends, checkpoint 1, put /d/c after/d/c, checkpoint 2",
        )
        self.assertEqual(self.asked, ["changes", "files", "files p2", "changes 1", "changes 2"])

    def test_an_empty_page_is_a_checkpoint_only_if_its_cursor_has_advanced(self):
        self.assertEqual(self.watch(tiercel.Client(self.serve(page("1"), page("5"))), after="1"), "checkpoint 5")
        self.assertEqual(self.asked, ["changes 1", "changes 1", "changes 5"])

    def test_each_expiry_causes_a_listing(self):
        c = tiercel.Client(self.serve(EXPIRED, page("7"), listing("/d/a"), {"status": 410}, page("9"), listing("/d/b")))
        self.assertEqual(
            self.watch(c, after="1"),
            "listing_begins, listed /d/a, listing_ends, checkpoint 7, "
            "listing_begins, listed /d/b, listing_ends, checkpoint 9",
        )

    def test_changes_only_begins_now_and_reports_an_expiry(self):
        c = tiercel.Client(self.serve(page("1"), page("2", "/d/c"), EXPIRED))
        self.assertEqual(
            self.watch(c, tiercel.CursorExpired, changes_only=True), "checkpoint 1, put /d/c after/d/c, checkpoint 2"
        )

    def test_it_outlasts_the_patience_and_resumes_at_the_same_page(self):
        answers = NO_MASTER, page("1"), listing("/d/a", "p2"), BROKEN, listing("/d/b"), NO_MASTER, BROKEN, page("2")
        with self.assertLogs("tiercel", "WARNING"):
            events = self.watch(tiercel.Client(self.serve(*answers), patience=0))
        self.assertEqual(events, "listing_begins, listed /d/a, listed /d/b, listing_ends, checkpoint 1, checkpoint 2")
        self.assertEqual(self.asked[2:-1], ["files", "files p2", "files p2", "changes 1", "changes 1", "changes 1"])

    def test_it_rejects_a_stale_listing_even_with_allow_stale(self):
        server = self.serve(page("1"), listing("/d/stale", stale=True), listing("/d/current"))
        events = self.watch(tiercel.Client(server, allow_stale=True))
        self.assertEqual(events, "listing_begins, listed /d/current, listing_ends, checkpoint 1")

    def test_it_continues_on_another_server(self):
        c = tiercel.Client([self.serve(page("2"), NO_MASTER), self.serve(page("3"))])
        self.assertEqual(self.watch(c, after="1"), "checkpoint 2, checkpoint 3")
        self.assertEqual(self.asked, ["changes 2", "changes 3"])

    def test_it_fails_if_no_server_has_ever_listened(self):
        with self.assertLogs("tiercel", "WARNING"):
            self.assertEqual(self.watch(tiercel.Client("127.0.0.1:1", patience=0), tiercel.Unavailable), "")

    def test_the_wait_does_not_count_against_the_timeout(self):
        c = tiercel.Client(self.serve(page("2", delay=1.5)), timeout=1, patience=0)
        self.assertEqual(c.changes("/d/", "1", wait=rig.PATIENCE_SECONDS).cursor, "2")


class RealNode(unittest.TestCase):
    def setUp(self):
        self.c = rig.shared().client()
        self.dir = f"/feeds-{os.urandom(4).hex()}/"

    def test_feeds_are_set_listed_and_removed(self):
        c = self.c
        with self.assertRaisesRegex(tiercel.NotFound, "tiercel feed set"):
            next(c.watch(self.dir))
        self.assertEqual(c.set_feed(self.dir.rstrip("/"), keep_seconds=60).max_bytes, 64 << 20)
        feed = c.set_feed(self.dir, max_bytes=1 << 20)
        self.assertEqual((feed.prefix, feed.keep_seconds, feed.max_bytes), (self.dir, 60, 1 << 20))
        self.assertEqual(c.feeds(self.dir), [feed])
        self.assertEqual(c.changes(self.dir), tiercel.ChangePage((), feed.cursor, False))
        c.remove_feed(self.dir)
        with self.assertRaises(tiercel.CursorExpired):
            c.changes(self.dir, feed.cursor)
        with self.assertRaises(tiercel.NotFound):
            c.remove_feed(self.dir)
        c.remove_feed(self.dir, missing_ok=True)

    def test_watch_lists_follows_and_lists_again_after_an_overflow(self):
        c, a = self.c, self.dir + "a"
        c.set_feed(self.dir, max_bytes=4096)
        old = c.put(a, b"old")
        events = c.watch(self.dir)
        first = list(itertools.islice(events, 4))
        self.assertEqual([e.type for e in first], ["listing_begins", "listed", "listing_ends", "checkpoint"])
        self.assertEqual((first[1].path, first[1].etag, first[1].size_bytes, first[1].cursor), (a, old.etag, 3, ""))

        new = c.put(a, b"newer")
        put, checkpoint = itertools.islice(events, 2)
        self.assertEqual((put.type, put.cause, put.etag, put.size_bytes), ("put", "write", new.etag, 5))
        self.assertEqual(c.changes(self.dir, first[3].cursor), tiercel.ChangePage((put,), checkpoint.cursor, False))

        with c.writer(self.dir) as w:
            for i in range(200):
                w.add(str(i), b"x")
        types = [e.type for e in itertools.takewhile(lambda e: not e.cursor, events)]
        self.assertEqual(types, ["listing_begins", *["listed"] * 201, "listing_ends"])

    def test_asyncio_gets_each_event_without_waiting_for_further_ones(self):
        async def main():
            async with tiercel.AsyncClient(rig.shared().url, **rig.shared().options()) as c:
                await c.set_feed(self.dir)
                async for event in c.watch(self.dir, changes_only=True):
                    if event.type == "put":
                        return event.path
                    await c.put(self.dir + "a", b"x")

        self.assertEqual(asyncio.run(main()), self.dir + "a")

    def test_the_example_reloads_a_model_when_its_tag_moves(self):
        node, c = rig.shared(), self.c
        c.set_feed(self.dir)
        for name, size in (("v1", 1), ("v2", 2)):
            with c.release(self.dir, name) as r:
                c.put(r.path + "weights.bin", bytes(size))
        node.run("release", "tag", self.dir, "v1", "production")
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        command = [sys.executable, ROOT / "examples/reload/reload.py", self.dir, "production", folder.name]
        env = {**os.environ, **node.env(), "PYTHONPATH": str(ROOT / "clients/python")}
        with subprocess.Popen(command, env=env, stdout=subprocess.PIPE, text=True) as example:
            watchdog = threading.Timer(rig.PATIENCE_SECONDS, example.kill)  # ends a readline that would hang
            watchdog.start()
            try:
                self.assertEqual(example.stdout.readline(), "loaded v1: 1 bytes\n")
                node.run("release", "tag", self.dir, "v2", "production", "--move")
                self.assertEqual(example.stdout.readline(), "loaded v2: 2 bytes\n")
                node.run("release", "untag", self.dir, "production")
                self.assertEqual(example.stdout.readline(), "no release has the tag production; waiting\n")
                node.run("release", "tag", self.dir, "v1", "production")
                self.assertEqual(example.stdout.readline(), "loaded v1: 1 bytes\n")
            finally:
                watchdog.cancel()
                example.kill()


if __name__ == "__main__":
    unittest.main()
