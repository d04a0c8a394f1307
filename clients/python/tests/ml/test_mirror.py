"""Unmodified libraries against a cluster that mirrors a second one over a slow link."""

import contextlib
import http.server
import json
import os
import pathlib
import socket
import socketserver
import ssl
import subprocess
import sys
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import huggingface_hub as hf
import pytest
import rig
from huggingface_hub import constants
from huggingface_hub.errors import HfHubHTTPError
from huggingface_hub.utils import tqdm

MIB = 1 << 20


class Link(socketserver.ThreadingTCPServer):
    """Relays connections. All responses share one rate, in bytes per second."""

    daemon_threads = True

    def __init__(self, target):
        super().__init__(("127.0.0.1", 0), None)
        self.target, self.rate, self.bytes, self.lock = tuple(target.split(":")), MIB, 0, threading.Lock()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, client, _):
        with socket.create_connection(self.target) as server:
            threading.Thread(target=self.relay, args=(client, server), daemon=True).start()
            self.relay(server, client)

    def relay(self, source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(32768):
                with self.lock:
                    time.sleep(len(data) / self.rate)
                    self.bytes += len(data)
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)


def wait_for(condition):
    deadline = time.monotonic() + rig.PATIENCE_SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.5)


def read(directory):
    return {file.name: file.read_bytes() for file in pathlib.Path(directory).iterdir()}


@contextlib.contextmanager
def using(site):
    """Gives the Hugging Face libraries the CA and the token of a node or a cluster."""
    with mock.patch.dict(os.environ, site.env(), HF_TOKEN=site.token):
        hf.close_session()  # it trusts an earlier CA
        yield


class Sites:
    def __init__(self, stack, directory):
        self.dir = directory
        self.origin = rig.Node(plain="it stands for a public hub, which needs no token and no CA")
        stack.callback(self.origin.close)
        self.link = stack.enter_context(Link(self.origin.http))
        stack.callback(self.link.shutdown)
        upstream = f"http://127.0.0.1:{self.link.server_address[1]}/hub"
        self.cluster = rig.Cluster("--hub-upstream", upstream, "--hub-allow", "up/*,datasets/up/*")
        stack.callback(self.cluster.close)
        self.nodes = self.cluster.servers
        stack.enter_context(using(self.cluster))

    def publish(self, target, files):
        source = self.dir / target.strip("/")
        source.mkdir(parents=True)
        for name, content in files.items():
            (source / name).write_bytes(content)
        self.origin.run("put", source, target, "--release", "v1")
        return files

    def snapshot(self, node, repo, cache):
        return read(hf.snapshot_download(repo, endpoint=self.nodes[node] + "/hub", cache_dir=self.dir / cache))

    def await_file(self, node, repo, name):
        wait_for(lambda: f'/{name}"' in self.cluster.nodes[node].run("ls", "/models/" + repo, "-o", "json"))


@pytest.fixture
def sites(tmp_path):
    with contextlib.ExitStack() as stack:
        yield Sites(stack, tmp_path)


def test_clients_of_all_nodes_share_one_fetch_that_outlives_the_upstream(sites):
    shards = {f"{n}.safetensors": os.urandom(size * MIB) for n, size in enumerate([34, 3, 3])}
    files = sites.publish("/models/up/m", {"config.json": b"{}", "empty": b"", **shards})
    tqdm.get_lock()  # otherwise concurrent snapshots race to create and delete it
    with ThreadPoolExecutor(6) as pool:
        assert all(pool.map(lambda n: sites.snapshot(n % 3, "up/m", f"cache{n}") == files, range(6)))
    assert sites.link.bytes < 41 * MIB
    sites.origin.kill()
    assert sites.snapshot(1, "up/m", "later") == files


def test_a_fetch_resumes_after_the_death_of_the_master_that_ran_it(sites):
    sites.link.rate = 2 * MIB
    files = sites.publish("/models/up/watched", {"w": os.urandom(20 * MIB)})
    sites.publish("/models/up/abandoned", {"w": os.urandom(20 * MIB)})
    for repo in "up/watched", "up/abandoned":
        url, token = f"{sites.nodes[0]}/hub/{repo}/resolve/main/w", {"Authorization": "Bearer " + sites.cluster.token}
        urllib.request.urlopen(urllib.request.Request(url, headers=token), context=ssl.create_default_context()).close()
    wait_for(lambda: sites.link.bytes > 6 * MIB)
    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(lambda: sites.snapshot(1, "up/watched", "cache") == files)
        wait_for(lambda: sites.link.bytes > 24 * MIB)
        sites.cluster.kill(0)
        before = sites.link.bytes
        assert load.result()
    sites.await_file(2, "up/abandoned", "w")
    assert sites.link.bytes - before < 36 * MIB


def test_a_fetch_is_charged_to_the_quota(sites):
    sites.publish("/models/up/m", {"w": os.urandom(4 * MIB)})
    sites.cluster.run("quota", "set", "default", "2MiB")
    with pytest.raises(HfHubHTTPError, match="507"):
        sites.snapshot(0, "up/m", "cache")


class HugeUpstream(http.server.BaseHTTPRequestHandler):
    """Lists one file above the client's limit for plain downloads, and sends only its beginning."""

    SIZE = constants.MAX_HTTP_DOWNLOAD_SIZE + 1

    def do_GET(self):
        if "/resolve/" in self.path:
            body = bytes(64 * MIB)
        elif "/tree/" in self.path:
            body = json.dumps([{"type": "file", "path": "w", "size": self.SIZE, "lfs": {"oid": "b" * 64}}]).encode()
        else:
            body = json.dumps({"sha": "a" * 40}).encode()
        self.send_response(200)
        self.end_headers()
        with contextlib.suppress(OSError):
            self.wfile.write(body)


def test_the_client_starts_to_download_a_file_above_its_limit(tmp_path):
    """The file is mirrored, so that the test need not store 50 GB."""

    class Started(Exception):
        pass

    class Progress(tqdm):
        def update(self, n=1):
            raise Started(self.total)

    with contextlib.ExitStack() as stack:
        upstream = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), HugeUpstream))
        threading.Thread(target=upstream.serve_forever, daemon=True).start()
        stack.callback(upstream.shutdown)
        node = rig.Node("--hub-upstream", f"http://127.0.0.1:{upstream.server_port}", "--hub-allow", "up/*")
        stack.callback(node.close)
        stack.enter_context(using(node))
        with pytest.raises(Started, match=str(HugeUpstream.SIZE)):
            hf.hf_hub_download("up/m", "w", endpoint=node.url + "/hub", cache_dir=tmp_path, tqdm_class=Progress)


LOAD = """
import subprocess, sys, datasets, torch, transformers
binary, origin, directory = sys.argv[1:]
config = transformers.BertConfig(hidden_size=32, num_hidden_layers=1, num_attention_heads=1, intermediate_size=8)
saved = transformers.BertModel(config)
saved.save_pretrained(directory)
put = [binary, "put", directory, "/models/up/bert", "--release", "v1", "--server", origin]
subprocess.run(put, env={}, check=True)
loaded = transformers.AutoModel.from_pretrained("up/bert")
assert all(map(torch.equal, saved.parameters(), loaded.parameters()))
assert list(datasets.load_dataset("up/words")["train"]["word"]) == ["a", "b"]
"""


def test_the_first_load_succeeds_and_can_be_imported(sites):
    sites.link.rate = MIB / 20  # the model takes longer than all of the client's retries
    sites.publish("/datasets/up/words", {"train.csv": b"word\na\nb\n", "unused": os.urandom(MIB)})
    env = {**os.environ, "HF_ENDPOINT": sites.nodes[1] + "/hub", "HF_HOME": str(sites.dir / "home")}
    subprocess.run([sys.executable, "-c", LOAD, rig.BINARY, sites.origin.url, sites.dir / "bert"], env=env, check=True)
    origin = sites.origin.url + "/hub"
    pin = hf.HfApi(origin).model_info("up/bert").sha
    with contextlib.closing(rig.Node()) as third, using(third):
        assert "(2 files" in third.run("hub", "import", "datasets/up/words", "--from", origin)
        third.run("hub", "import", sites.dir / "home")
        copy = hf.snapshot_download("up/bert", revision=pin, endpoint=third.url + "/hub", cache_dir=sites.dir)
        assert read(copy) == read(sites.dir / "bert")
