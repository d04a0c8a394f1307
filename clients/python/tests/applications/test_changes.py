"""The drill of change feeds: examples/index ends up right although it and the master are killed under load."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import subprocess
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

    def __init__(self, command, env, log):
        self.command, self.env, self.log = command, env, log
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


class Consumer(Process):
    """examples/index. It prefers the first master, so it must fail over when that is killed."""

    def __init__(self, cluster, tmp_path):
        self.folder = tmp_path / "index"
        env = {
            **os.environ,
            **cluster.env(),
            "TIERCEL_SERVER": ",".join(cluster.servers),
            "PYTHONPATH": f"{ROOT}/clients/python:{ROOT}/examples/index",
        }
        super().__init__([PYTHON, ROOT / "examples/index/index.py", DOCS, self.folder], env, tmp_path / "index.log")

    def cursor(self):
        file = self.folder / "cursor"
        return file.read_text() if file.exists() else ""

    def listings(self):
        return self.log.read_text().count(f"listing {DOCS}\n")

    def advance(self):
        before = self.cursor()
        self.wait_for(lambda: self.cursor() != before)

    def rows(self):
        command = [PYTHON, HERE / "programs/lancedb_rows.py", self.folder]
        return sorted(json.loads(subprocess.check_output(command, env=self.env, timeout=rig.PATIENCE_SECONDS)))


def check(client, consumer):
    """Compares the index with the store as soon as the consumer has saved the current cursor."""
    cursor = None
    while cursor != client.changes(DOCS).cursor:  # a write with an unknown outcome may take effect late
        consumer.wait_for(lambda: consumer.cursor() == client.changes(DOCS).cursor)
        cursor = consumer.cursor()
        rows = consumer.rows()
        files = [[path, content.decode()] for path, content in client.read_many(f.path for f in client.list(DOCS))]
    assert rows == sorted(files)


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


def test_the_index_ends_up_right_although_the_master_and_the_consumer_are_killed(tmp_path):
    with contextlib.ExitStack() as stack:
        cluster = rig.Cluster()
        stack.callback(cluster.close)
        client = cluster.client(cluster.servers)
        with client.writer(DOCS + "before/") as w:
            for i in range(1100):  # more than a page of a listing, and several batches of the example
                w.add(str(i), b"document %d" % i)
        client.set_feed(DOCS)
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
            master.start()
            for _ in range(2):
                consumer.kill()
                load.advance()
                consumer.start()
                consumer.advance()
        check(client, consumer)
        assert consumer.listings() == 1, "a listing would have hidden any changes that were lost"

        # The cursor expires. Only the end of the next listing can tell the consumer of these deletions.
        consumer.kill()
        for i in range(10):
            client.delete(f"{DOCS}before/{i}")
        client.put(DOCS + "before/10", b"other content")
        with load.on():
            client.set_feed(DOCS, max_bytes=4096)
            wait_for(lambda: is_expired(client, consumer.cursor()))
            client.set_feed(DOCS, max_bytes=64 << 20)
            consumer.start()
            consumer.wait_for(lambda: consumer.listings() == 2)
            consumer.kill()  # usually in the middle of the listing
            consumer.start()
            consumer.advance()
        check(client, consumer)
