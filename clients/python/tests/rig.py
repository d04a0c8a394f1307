"""Real servers for tests: one node that can be killed and started again, or a cluster.

They have the configuration that docs/operations/install.md and many-disks.md deploy: TLS, a token that is stored in the
cluster, and unequal disks. A test that needs plain HTTP passes its reason as `plain`.
"""

import atexit
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import time
from typing import Optional

import tiercel

BINARY = os.path.abspath(os.environ.get("TIERCEL") or os.path.join(os.path.dirname(__file__), "../../../bin/tiercel"))
PATIENCE_SECONDS = 180
# Explicit capacities make the node independent of how full this machine's disk is.
SERVER_ENV = {**os.environ, "TIERCEL_CAPACITY": "4GiB"}
DISKS = {"disk-a": "1536MiB", "disk-b": "2560MiB"}


def free_port() -> int:
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return int(s.getsockname()[1])


class _Access:
    """Gives clients the address, the CA and the admin's token. The last two are empty with plain HTTP."""

    url: str
    ca: str
    token: str

    def options(self, **more) -> dict:
        """Returns the keyword arguments for a client or a file system."""
        return {"token": self.token, "ca": self.ca or None, **more}

    def client(self, servers=None, **options) -> tiercel.Client:
        return tiercel.Client(servers or self.url, **self.options(**options))

    def filesystem(self, **options):
        from tiercel.fs import TiercelFileSystem  # needs fsspec

        return TiercelFileSystem(self.url, **self.options(**options))

    def env(self) -> dict:
        """Returns the variables for programs that use Tiercel's clients, or those of Hugging Face."""
        env = {"TIERCEL_SERVER": self.url, "TIERCEL_TOKEN": self.token, "TIERCEL_TLS_CA": self.ca}
        for name in ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS") if self.ca else ():
            env[name] = self.ca
        return env

    def run(self, *args, **options) -> str:
        """Runs a command that must succeed, and returns its output."""
        env = {**os.environ, **self.env()}
        done = subprocess.run([BINARY, *args], env=env, capture_output=True, text=True, **options)
        assert done.returncode == 0, f"{args}: {done.stderr}"
        return done.stdout.strip()


class Node(_Access):
    """A node with addresses that stay the same when it is started again. It creates a cluster, or joins one."""

    def __init__(self, *flags: str, plain: str = "", join: Optional["Node"] = None, http: str = "127.0.0.1:0") -> None:
        self.dir = tempfile.mkdtemp(prefix="tiercel-python-")
        self.data = os.path.join(self.dir, "data")
        self.http, self.rpc = http, "127.0.0.1:0"  # the first start chooses the ports
        self.ca = self.token = ""
        self.flags = [*flags] if plain else [*flags, "--secure"]
        for name, capacity in DISKS.items():
            os.mkdir(os.path.join(self.dir, name))
            self.flags += ["--disk", f"{self.dir}/{name},capacity={capacity}"]
        if join:
            self.ca, self.token = join.ca, join.token
            self.flags += ["--join", join.rpc] if plain else join._create("join-token create")["command"].split()[2:]
        self.start()
        self.url = f"{'http' if plain else 'https'}://{self.http}"
        if not plain and not join:
            self.ca = os.path.join(self.data, "tls", "ca.crt")
            self.token = self._create("token create tests --cluster --role admin")["token"]

    def _create(self, line: str) -> dict:
        """Runs a subcommand of `tiercel access` with the node's local token."""
        command = [BINARY, "access", *line.split(), "-o", "json"]
        return dict(json.loads(subprocess.check_output(command, env={"TIERCEL_DATA_DIR": self.data})))

    def start(self) -> None:
        addresses = ["--http", self.http, "--rpc", self.rpc, "--s3", "off"]
        with open(os.path.join(self.dir, "log"), "ab") as log:
            self.process = subprocess.Popen(
                [BINARY, "server", "--data-dir", self.data, *addresses, *self.flags],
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
        self.kill()
        shutil.rmtree(self.dir, ignore_errors=True)


class Cluster(_Access):
    """Three nodes. `nodes` and `servers` have the same order, with the master first."""

    def __init__(self, *flags: str, plain: str = "") -> None:
        self.nodes = []
        self._licence = tempfile.NamedTemporaryFile()  # the first node reads it at each start
        try:
            issue = [BINARY, "license", "issue", "--level=enterprise"]
            subprocess.run(issue, stdout=self._licence, stderr=subprocess.DEVNULL, check=True)
            flags = (*flags, "--heartbeat-interval=500ms")
            first = Node(*flags, "--host=node-1", "--license", self._licence.name, plain=plain)
            self.nodes.append(first)
            self.url, self.ca, self.token = first.url, first.ca, first.token
            for number in (2, 3):
                self.nodes.append(Node(*flags, f"--host=node-{number}", plain=plain, join=first))
            self._wait_until_formed()
        except BaseException:
            self.close()
            raise

    def _wait_until_formed(self) -> None:
        # A new cluster takes its voters in one by one. Any node may fail only when all three vote.
        deadline, roles = time.monotonic() + PATIENCE_SECONDS, {}
        while sorted(roles.values()) != ["master", "voter", "voter"]:
            if time.monotonic() > deadline:
                raise RuntimeError(f"the cluster did not get three voters: {roles}")
            time.sleep(0.1)
            roles = {w["address"]: w["role"] for w in json.loads(self.run("workers", "-o", "json"))["workers"]}
        self.nodes.sort(key=lambda node: roles[node.rpc])
        self.servers = [node.url for node in self.nodes]
        self.url = self.servers[0]

    def kill(self, node: int) -> None:
        self.nodes[node].kill()

    def close(self) -> None:
        for node in self.nodes:
            node.close()
        self._licence.close()


_shared = []


def shared() -> Node:
    """Returns the node of all tests that do not harm it."""
    if not _shared:
        _shared.append(Node())
        atexit.register(_shared[0].close)
    return _shared[0]
