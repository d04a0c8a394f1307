"""The drill of change feeds: examples/index and a webhook's receiver end up equal to the store under load and kills."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import sqlite3
import subprocess
import sys
import threading

import rig
from balancer import wait_for

import tiercel

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[3]
PYTHON = ROOT / "bin/applications/lancedb/bin/python"
DOCS = "/docs/"


class Writer:
    """Makes every kind of change in its own directory.

    Each round uses new paths. Otherwise a later change would repair the effect of one that a consumer has missed.
    """

    def __init__(self, cluster, number):
        self.client = cluster.client(cluster.servers[number:] + cluster.servers[:number])
        self.directory = f"{DOCS}writer-{number}/"
        self.random = random.Random(number)
        self.begun = self.completed = 0  # rounds

    def put(self, path):
        return self.client.put(path, " ".join(f"word{self.random.randrange(1000)}" for _ in range(5)).encode())

    def run(self, stop):
        while not stop.is_set():
            self.begun += 1
            # A move is not repeated if its node dies, and a publish may be interrupted. Their outcome does not matter.
            with contextlib.suppress(tiercel.OutcomeUnknown, tiercel.DeadlineExceeded):
                self.change_files(f"{self.directory}{self.begun}/")
                self.change_releases(f"{self.directory}{self.begun}/manual/")
                self.completed += 1

    def change_files(self, d):
        for name in ("it's 100% \"ü\" + \\", "overwritten", "deleted", "moved", "old/a", "old/b"):
            self.put(d + name)
        self.client.put(d + "empty", b"")
        self.put(d + "overwritten")
        self.client.delete(d + "deleted")
        self.client.move(d + "moved", d + "target")
        self.client.move(d + "old/", d + "renamed/")

    def change_releases(self, d):
        for name in ("v1", "v2"):
            with self.client.release(d, name) as staging:
                self.put(staging.path + "in-both")
                self.put(staging.path + "only-in-" + name)
        self.client.activate(d, "v1")  # a rollback


class Load:
    """Two writers, which prefer different nodes."""

    def __init__(self, cluster):
        self.writers = [Writer(cluster, number) for number in range(2)]
        self.running = []

    @contextlib.contextmanager
    def on(self):
        stop = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(len(self.writers)) as pool:
            self.running = [pool.submit(writer.run, stop) for writer in self.writers]
            try:
                self.advance()
                yield
                self.advance()
            finally:
                stop.set()
        for future in self.running:
            future.result()

    def advance(self):
        """Waits until each writer has completed a round that it has not begun yet."""
        goals = [writer.completed + 2 for writer in self.writers]

        def reached():
            for future in self.running:
                if future.done():
                    future.result()  # raises the writer's error
            return all(writer.completed >= goal for writer, goal in zip(self.writers, goals))

        wait_for(reached)


class Process:
    """A program that can be killed and started again. All its runs write to one log."""

    def __init__(self, cluster, command, log, **variables):
        self.command, self.log = command, log
        self.env = {
            **os.environ,
            **cluster.env(),
            "TIERCEL_SERVER": ",".join(cluster.servers),
            "PYTHONPATH": f"{ROOT}/clients/python:{ROOT}/examples/index",
            **variables,
        }
        self.start()

    def start(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(self.command, env=self.env, stdout=log, stderr=log)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def wait_for(self, condition):
        wait_for(lambda: condition() or self.process.poll() is not None)
        assert self.process.poll() is None, self.log.read_text()[-3000:]

    def advance(self):
        """Waits until the program has saved another cursor."""
        before = self.cursor()
        self.wait_for(lambda: self.cursor() != before)


class Consumer(Process):
    """examples/index. It prefers the first master, so it must fail over when that is killed."""

    def __init__(self, cluster, tmp_path):
        self.folder = tmp_path / "index"
        super().__init__(cluster, [PYTHON, ROOT / "examples/index/index.py", DOCS, self.folder], tmp_path / "index.log")

    def cursor(self):
        file = self.folder / "cursor"
        return file.read_text() if file.exists() else ""

    def listings(self):
        return self.log.read_text().count(f"listing {DOCS}\n")

    def rows(self):
        command = [PYTHON, HERE / "programs/lancedb_rows.py", self.folder]
        return sorted(json.loads(subprocess.check_output(command, env=self.env, timeout=rig.PATIENCE_SECONDS)))


class Receiver(Process):
    """Creates a webhook for the changes from now on, and receives them."""

    def __init__(self, cluster, tmp_path):
        self.database, port = tmp_path / "receiver.db", str(rig.free_port())
        flags = "--url", f"http://127.0.0.1:{port}/", "--prefix", DOCS, "-o", "json"
        secret = json.loads(cluster.run("storage", "webhook", "set", "drill", *flags))["secret"]
        command = [sys.executable, HERE / "programs/webhook_receiver.py", port, self.database]
        super().__init__(cluster, command, tmp_path / "receiver.log", WEBHOOK_SECRET=secret)
        self.wait_for(lambda: ("events",) in self.query("SELECT name FROM sqlite_master"))

    def query(self, sql):
        with contextlib.closing(sqlite3.connect(self.database, timeout=rig.PATIENCE_SECONDS)) as db:
            return db.execute(sql).fetchall()

    def cursor(self):
        return self.query("SELECT coalesce(max(cursor), '') FROM events")[0][0]

    def listings(self):
        return len(self.query("SELECT * FROM events WHERE type = 'tiercel.cursor_expired'"))


def check(client, consumer, receiver):
    """Compares both with the store as soon as they have saved the current cursor."""
    cursor = None
    while cursor != client.changes(DOCS).cursor:  # a write with an unknown outcome may take effect late
        consumer.wait_for(lambda: consumer.cursor() == client.changes(DOCS).cursor)
        cursor = consumer.cursor()
        receiver.wait_for(lambda: receiver.cursor() == client.changes(DOCS).cursor)
        rows = consumer.rows()
        received = dict(receiver.query("SELECT path, etag FROM files"))
        etags = {file.path: file.etag for file in client.list(DOCS)}
        files = [[path, content.decode()] for path, content in client.read_many(etags)]
    assert rows == sorted(files)
    assert received == etags


def master_of(cluster):
    workers = json.loads(cluster.run("workers", "-o", "json"))["workers"]
    (address,) = (worker["address"] for worker in workers if worker["role"] == "master")
    return next(node for node in cluster.nodes if node.rpc == address)


def is_expired(client, cursor):
    try:
        client.changes(DOCS, cursor)
    except tiercel.CursorExpired:
        return True
    return False


def test_the_index_ends_up_right_although_the_master_the_consumer_and_a_receiver_are_killed(tmp_path):
    with contextlib.ExitStack() as stack:
        cluster = rig.Cluster()
        stack.callback(cluster.close)
        client = cluster.client(cluster.servers)
        client.set_feed(DOCS)
        receiver = Receiver(cluster, tmp_path)
        stack.callback(receiver.kill)
        with client.writer(DOCS + "before/") as w:
            for i in range(1100):  # more than a page of a listing, and several batches of the example
                w.add(str(i), b"document %d" % i)
        load = Load(cluster)
        consumer = Consumer(cluster, tmp_path)
        stack.callback(consumer.kill)
        consumer.wait_for(consumer.listings)

        with load.on():
            consumer.advance()
            master = master_of(cluster)
            master.kill()
            load.advance()
            consumer.advance()
            receiver.advance()
            master.start()
            for _ in range(2):
                consumer.kill()
                receiver.kill()
                load.advance()
                receiver.start()
                consumer.start()
                receiver.advance()
                consumer.advance()
        check(client, consumer, receiver)
        assert (consumer.listings(), receiver.listings()) == (1, 0), "a further listing would hide lost changes"

        # The cursors expire. Only a listing can then reveal these deletions.
        consumer.kill()
        receiver.kill()
        for i in range(10):
            client.delete(f"{DOCS}before/{i}")
        client.put(DOCS + "before/10", b"other content")
        with load.on():
            client.set_feed(DOCS, max_bytes=4096)
            # The master repeats the batch that it has in memory, so the feed must also lose the changes after that.
            load.advance()
            recent = client.changes(DOCS).cursor
            wait_for(lambda: is_expired(client, recent))
            client.set_feed(DOCS, max_bytes=64 << 20)
            receiver.start()
            consumer.start()
            consumer.wait_for(lambda: consumer.listings() == 2)
            consumer.kill()  # usually in the middle of the listing
            consumer.start()
            consumer.advance()
        check(client, consumer, receiver)
        assert receiver.listings() > 0
