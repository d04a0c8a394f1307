"""Real servers for tests: one node that can be killed and started again, or a cluster."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import urllib.request

import tiercel

BINARY = os.environ.get("TIERCEL") or os.path.join(os.path.dirname(__file__), "../../../bin/tiercel")
PATIENCE_SECONDS = 180
# An explicit capacity makes the node independent of how full this machine's disk is.
SERVER_ENV = {**os.environ, "TIERCEL_CAPACITY": "4GiB"}


def free_port() -> int:
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return int(s.getsockname()[1])


class Node:
    """A node with addresses that stay the same when it is started again."""

    def __init__(self, *flags: str) -> None:
        self.flags = flags
        self.dir = tempfile.mkdtemp(prefix="tiercel-python-")
        self.http = self.rpc = "127.0.0.1:0"  # the first start chooses the ports
        self.start()

    def start(self) -> None:
        with open(os.path.join(self.dir, "log"), "ab") as log:
            self.process = subprocess.Popen(
                [
                    BINARY,
                    "server",
                    "--data-dir",
                    os.path.join(self.dir, "data"),
                    "--http",
                    self.http,
                    "--rpc",
                    self.rpc,
                    "--s3",
                    "off",
                    *self.flags,
                ],
                stdout=subprocess.PIPE,
                stderr=log,
                env=SERVER_ENV,
                text=True,
            )
        assert self.process.stdout
        line = self.process.stdout.readline()
        if not line.startswith("ready"):
            with open(os.path.join(self.dir, "log")) as log_text:
                raise RuntimeError("the node did not start: " + log_text.read()[-2000:])
        self.http, self.rpc = (re.findall(rf" {name}=(\S+)", line)[0] for name in ("http", "rpc"))
        self.s3 = "".join(re.findall(r" s3=(\S+)", line))

    def kill(self) -> None:
        """kill -9"""
        self.process.kill()
        self.process.wait()
        assert self.process.stdout
        self.process.stdout.close()

    def close(self) -> None:
        if self.process.returncode is None:
            self.kill()
        shutil.rmtree(self.dir, ignore_errors=True)

    def client(self, **options) -> tiercel.Client:
        return tiercel.Client(self.http, **options)


def _workers(server: str) -> list:
    """Returns the workers of a cluster; none while the server cannot say, as during a change of the master."""
    try:
        with urllib.request.urlopen(f"http://{server}/api/v1/storage/cluster/workers", timeout=30) as answer:
            return list(json.load(answer)["workers"])
    except OSError:
        return []


class Cluster:
    """Three nodes."""

    def __init__(self) -> None:
        self.dir = tempfile.mkdtemp(prefix="tiercel-python-")
        with open(os.path.join(self.dir, "log"), "wb") as log:
            self.process = subprocess.Popen(
                [BINARY, "dev", "--nodes", "3", "--data-dir", os.path.join(self.dir, "data")],
                stdout=subprocess.PIPE,
                stderr=log,
                env=SERVER_ENV,
                text=True,
            )
        try:
            self._wait_until_formed()
        except BaseException:
            self.close()
            raise

    def _wait_until_formed(self) -> None:
        """Sets servers and pids, both in the same order, with the master first."""
        assert self.process.stdout
        ready, pids = [], {}
        for line in self.process.stdout:
            ready += re.findall(r"^ready http=(\S+)", line)  # in the order in which the nodes became ready
            if "process ids" in line:
                pids = {name: int(pid) for name, pid in re.findall(r"(node-\d+) (\d+)", line)}
                break
        if not pids:
            with open(os.path.join(self.dir, "log")) as log:
                raise RuntimeError("the cluster did not start: " + log.read()[-2000:])
        # A new cluster takes its voters in one by one. Any node may fail only when all three vote.
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            workers = sorted(_workers(ready[0]), key=lambda w: w["role"])
            if [w["role"] for w in workers] == ["master", "voter", "voter"]:
                break
            if time.monotonic() > deadline:
                raise RuntimeError(f"the cluster did not get three voters: {workers}")
            time.sleep(0.05)
        self.servers = [w["http_address"] for w in workers]
        self.pids = [pids[w["name"]] for w in workers]

    def kill(self, node: int) -> None:
        os.kill(self.pids[node], signal.SIGKILL)

    def close(self) -> None:
        self.process.terminate()
        self.process.communicate()
        shutil.rmtree(self.dir, ignore_errors=True)


_shared = []


def shared() -> Node:
    """Returns the node of all tests that do not harm it."""
    if not _shared:
        import atexit

        _shared.append(Node())
        atexit.register(_shared[0].close)
    return _shared[0]
