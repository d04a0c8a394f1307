"""Uploads by hf_xet, through a load balancer in front of three nodes."""

import contextlib
import hashlib
import itertools
import os
import socket
import socketserver
import subprocess
import sys
import threading
import urllib.request

import pytest
import rig
from huggingface_hub import HfApi
from huggingface_hub.utils._runtime import is_xet_available

MIB = 1 << 20


class Balancer(socketserver.ThreadingTCPServer):
    """Passes connections to the nodes in turn. It kills the master after a request that contains kill_at."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, cluster):
        super().__init__(("127.0.0.1", 0), None)
        self.cluster, self.turns, self.sent, self.kill_at = cluster, itertools.cycle(cluster.servers), 0, None
        self.client = None  # a process that is killed in place of the master, before the request arrives
        self.api = HfApi(endpoint=f"http://127.0.0.1:{self.server_address[1]}/hub", token="unused")

    def finish_request(self, request, _):
        with socket.create_connection(tuple(next(self.turns).removeprefix("http://").split(":"))) as node:
            threading.Thread(target=self.forward, args=(node, request, False), daemon=True).start()
            self.forward(request, node, True)

    def forward(self, source, target, upward):
        with contextlib.suppress(OSError):
            while data := source.recv(MIB):
                if upward and self.client and self.kill_at in data:
                    self.client.kill()
                    break
                target.sendall(data)
                if upward:
                    self.sent += len(data)
                    if (mark := self.kill_at) and mark in data:
                        self.kill_at, self.turns = None, itertools.cycle(self.cluster.servers[1:])
                        self.cluster.kill(0)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def push(self, folder, files):
        """Pushes files, compares them with their downloads, and returns the bytes that were sent."""
        for name, content in files.items():
            (folder / name).write_bytes(content)
        self.api.create_repo("acme/xet", exist_ok=True)
        self.sent = 0
        self.api.upload_folder(repo_id="acme/xet", folder_path=folder)
        sent = self.sent
        for name, content in files.items():
            with urllib.request.urlopen(f"{self.api.endpoint}/acme/xet/resolve/main/{name}") as got:
                want = hashlib.sha256(content).hexdigest()
                assert (hashlib.sha256(got.read()).hexdigest(), got.headers["ETag"]) == (want, f'"{want}"')
        return sent


@pytest.fixture
def hub(monkeypatch):
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_DISABLE_XET", False)
    assert is_xet_available()
    reason = "the balancer reads the requests; test_push.py and test_balancer.py push with Xet over TLS"
    with contextlib.closing(rig.Cluster(plain=reason)) as cluster, Balancer(cluster) as balancer:
        threading.Thread(target=balancer.serve_forever, daemon=True).start()
        yield balancer
        balancer.shutdown()


def weights(size):
    """Returns bytes like those of bfloat16 weights, which the client groups and compresses."""
    content = bytearray(os.urandom(size))
    content[1::2] = content[1::2].translate(b"\x3c\x3c\x3c\x3b\xbc\xbc\xbc\xbb" * 32)
    return bytes(content)


def test_only_new_content_is_sent(hub, tmp_path):
    large, tied = weights(80 * MIB), os.urandom(20 * MIB)
    files = {"large": large, "tied": tied + b"between" + tied, "zeros": bytes(40 * MIB + 1)}
    files |= {f"small-{i}": os.urandom(MIB + i) for i in range(20)}
    files["twin"] = files["small-0"]
    assert hub.push(tmp_path, files) < 125 * MIB
    assert hub.push(tmp_path, files) < MIB
    for at in (30 * MIB, 70 * MIB):
        large = large[:at] + b"inserted" + large[at:]
        assert hub.push(tmp_path, {"large": large, "renamed": files["tied"]}) < 2 * MIB


@pytest.mark.parametrize("xet", [True, False], ids=["xet", "lfs"])
@pytest.mark.parametrize("origin", ["put", "lfs"])
def test_unchanged_files_are_not_sent_whoever_has_stored_them(hub, tmp_path, monkeypatch, origin, xet):
    files = {"large": weights(80 * MIB), "edited": os.urandom(20 * MIB), "zeros": bytes(40 * MIB + 1)}
    files["same-head"] = files["large"][:MIB] + os.urandom(8 * MIB)
    if origin == "put":
        for name, content in files.items():
            (tmp_path / name).write_bytes(content)
        command = [rig.BINARY, "put", tmp_path, "/models/acme/xet", "--release", "v1"]
        subprocess.run([*command, "--server", hub.cluster.servers[0]], check=True)
    else:
        monkeypatch.setattr("huggingface_hub.constants.HF_HUB_DISABLE_XET", True)
        assert hub.push(tmp_path, files) > 140 * MIB
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_DISABLE_XET", not xet)
    files["edited"] = files["edited"][:-6] + b"edited"
    assert hub.push(tmp_path, files) < (1 if xet else 21) * MIB
    commits = hub.api.list_repo_commits("acme/xet")
    assert hub.push(tmp_path, files) < MIB
    assert hub.api.list_repo_commits("acme/xet") == commits


def test_the_cache_of_the_client_does_not_refer_to_deleted_content(hub, tmp_path):
    files = {"model": os.urandom(4 * MIB)}
    for _ in range(2):
        assert hub.push(tmp_path, files) > 4 * MIB
        hub.api.delete_repo("acme/xet")


@pytest.mark.parametrize("mark", [b"/v1/xorbs/", b"HFRepoMetaData"], ids=["xorb", "shard"])
def test_a_push_survives_the_loss_of_the_master(hub, tmp_path, mark):
    hub.kill_at = mark
    hub.push(tmp_path, {"model": os.urandom(80 * MIB)})
    assert hub.kill_at is None


@pytest.mark.parametrize("xet, mark", [(True, b"HFRepoMetaData"), (True, b"/commit/"), (False, b"/commit/")])
def test_a_repeated_push_sends_no_finished_file_and_leaves_nothing(hub, tmp_path, monkeypatch, xet, mark):
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_DISABLE_XET", not xet)
    files = {f"file-{size}": os.urandom(size * MIB) for size in (2, 3, 10, 70)}
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    hub.api.create_repo("acme/xet")
    push = "import huggingface_hub as h; h.upload_folder(repo_id='acme/xet', folder_path='.', token='unused')"
    env = os.environ | {"HF_ENDPOINT": hub.api.endpoint, "HF_HUB_DISABLE_XET": str(int(not xet))}
    hub.kill_at, hub.client = mark, subprocess.Popen([sys.executable, "-c", push], cwd=tmp_path, env=env)
    assert hub.client.wait() < 0 and hub.sent > 85 * MIB
    hub.client = hub.kill_at = None
    assert hub.push(tmp_path, files) < MIB
    assert b".staging" not in subprocess.check_output([rig.BINARY, "uploads", "--server", hub.cluster.servers[0]])
