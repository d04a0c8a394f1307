"""Real clients reach three secure nodes through HAProxy with deploy/haproxy.cfg, while one of the nodes dies."""

import contextlib
import json
import os
import pathlib
import re
import ssl
import subprocess
import sys
import threading
import time

import boto3
import botocore.config
import httpx
import pytest
import rig

MIB = 1 << 20
FRONT = "127.0.0.100"  # the nodes' certificates cover it only through --tls-names

PUSH_AND_LOAD = """
import filecmp, sys
from huggingface_hub import HfApi
from huggingface_hub.utils._runtime import is_xet_available

assert is_xet_available() == (sys.argv[1] == "xet")
api, repo = HfApi(), "acme/" + sys.argv[1]
api.create_repo(repo, exist_ok=True)
commit = api.upload_file(repo_id=repo, path_or_fileobj="weights.bin", path_in_repo="weights.bin").oid
for revision in ("main", commit):
    copy = api.hf_hub_download(repo, "weights.bin", revision=revision, force_download=True)
    assert filecmp.cmp(copy, "weights.bin", shallow=False)
"""


def run(*command, **options):
    return subprocess.check_output(command, text=True, timeout=2 * rig.PATIENCE_SECONDS, **options).strip()


def wait_for(condition):
    deadline = time.monotonic() + rig.PATIENCE_SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.2)


class Site:
    def __init__(self, stack, folder):
        # 127.0.0.1 is also the address of the direct calls of admin.
        cluster = rig.Cluster("--s3", "127.0.0.1:0", "--tls-names", FRONT, "--proxy-protocol-from", "127.0.0.1")
        stack.callback(cluster.close)
        self.folder, self.nodes, self.ca = folder, cluster.nodes, cluster.ca
        self.token = self.admin("access token create pusher --role read-write")
        self.key = json.loads(self.admin("access key create loader --role read-write -o json"))
        self.start_haproxy(stack)

    def admin(self, line):
        return run(rig.BINARY, *line.split(), env={"TIERCEL_DATA_DIR": self.nodes[0].data})

    def roles(self):
        return {w["address"]: w["role"] for w in json.loads(self.admin("workers -o json"))["workers"]}

    def start_haproxy(self, stack):
        text = (pathlib.Path(__file__).parents[4] / "deploy/haproxy.cfg").read_text()
        text = re.sub(r"(user|group) haproxy", "", text).replace("/etc/haproxy/tiercel-ca.crt", self.ca)
        for number, node in enumerate(self.nodes, 1):
            text = text.replace(f"10.0.0.{number}:8880", node.http).replace(f"10.0.0.{number}:8890", node.s3)
        # Nodes ignore a loopback address in a header, so HAProxy sees 127.0.0.N as 192.0.2.N.
        text = text.replace("bind :", "tcp-request connection set-src src,regsub(127.0.0,192.0.2)\n    bind :")
        (self.folder / "haproxy.cfg").write_text(text.replace("bind :", f"bind {FRONT}:1"))
        self.api, self.s3 = f"https://{FRONT}:18880", f"https://{FRONT}:18890"
        proxy = stack.enter_context(subprocess.Popen(["/usr/sbin/haproxy", "-f", self.folder / "haproxy.cfg"]))
        stack.callback(proxy.kill)
        wait_for(lambda: subprocess.call([rig.BINARY, "ready", "--server", self.api, "--tls-ca", self.ca]) == 0)

    def new_file(self, size):
        content = os.urandom(size)
        (self.folder / "weights.bin").write_bytes(content)
        return content

    def use_hub_and_command_line(self):
        env = dict(os.environ, HF_ENDPOINT=self.api + "/hub", HF_TOKEN=self.token, SSL_CERT_FILE=self.ca)
        for protocol in ("xet", "lfs"):
            content = self.new_file(20 * MIB)
            env["HF_HUB_DISABLE_XET"] = str(int(protocol == "lfs"))
            run(sys.executable, "-c", PUSH_AND_LOAD, protocol, env=env, cwd=self.folder)
        # A client need not be able to reach the nodes, so no redirect may lead to one.
        with httpx.Client(verify=self.tls(), headers={"Authorization": "Bearer " + self.token}) as http:
            probe = http.head(self.api + "/hub/acme/lfs/resolve/main/weights.bin", follow_redirects=True, timeout=None)
            got = http.get(probe.url, timeout=None)
        assert probe.history and {step.url.host for step in (*probe.history, probe)} == {FRONT}
        assert got.content == content
        env = {"TIERCEL_SERVER": self.api, "TIERCEL_TLS_CA": self.ca, "TIERCEL_TOKEN": self.token}
        run(rig.BINARY, "get", "/models/acme/lfs/weights.bin", "copy", env=env, cwd=self.folder)
        assert (self.folder / "copy").read_bytes() == content

    def s3_client(self, key):
        return boto3.client(
            "s3",
            endpoint_url=self.s3,
            verify=self.ca,
            aws_access_key_id=key["access_key"],
            aws_secret_access_key=key["secret_key"],
            config=botocore.config.Config(signature_version="s3v4"),
        )

    def tls(self):
        return ssl.create_default_context(cafile=self.ca)


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setenv("NO_PROXY", FRONT)
    with contextlib.ExitStack() as stack:
        yield Site(stack, tmp_path)


def test_policies_and_the_audit_log_see_the_client_behind_haproxy(site):
    def get(url, source, **headers):
        with httpx.Client(transport=httpx.HTTPTransport(verify=site.tls(), local_address=source)) as http:
            return http.get(url, headers=headers, timeout=None).status_code

    s3 = site.s3_client(json.loads(site.admin("access key create owner --role admin -o json")))
    s3.create_bucket(Bucket="data")
    s3.put_object(Bucket="data", Key="a", Body=b"a")
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::data/*"}
    deny["Condition"] = {"NotIpAddress": {"aws:SourceIp": "192.0.2.7/32"}}
    s3.put_bucket_policy(Bucket="data", Policy=json.dumps({"Version": "2012-10-17", "Statement": [deny]}))
    url = site.s3_client(site.key).generate_presigned_url("get_object", {"Bucket": "data", "Key": "a"})
    wait_for(lambda: get(url, "127.0.0.8") == 403)
    assert get(url, "127.0.0.7") == 200
    assert get(site.api + "/api/v1/storage/files/a", "127.0.0.9", Authorization="Bearer wrong") == 401
    wait_for(lambda: {"192.0.2.8", "192.0.2.9"} <= set(re.findall(r"[\d.]+", site.admin("audit -o json"))))


def test_clients_work_through_haproxy_while_the_master_dies(site):
    site.use_hub_and_command_line()
    s3 = site.s3_client(site.key)
    s3.create_bucket(Bucket="data")
    odd = {"Bucket": "data", "Key": "a b+c%2F/ü?.bin"}  # a proxy that normalizes it would break the signature
    content = site.new_file(160 * MIB)
    s3.put_object(Body=content, **odd)
    assert httpx.get(s3.generate_presigned_url("get_object", odd), verify=site.tls(), timeout=None).content == content

    roles, sent, once = site.roles(), [], threading.Lock()
    master = next(node for node in site.nodes if roles[node.rpc] == "master")

    def progress(count):
        sent.append(count)
        if sum(sent) > 40 * MIB and once.acquire(blocking=False):
            master.kill()

    s3.upload_file(str(site.folder / "weights.bin"), "data", "parts", Callback=progress)
    assert master.process.returncode is not None
    assert s3.get_object(Bucket="data", Key="parts")["Body"].read() == content
    site.use_hub_and_command_line()
