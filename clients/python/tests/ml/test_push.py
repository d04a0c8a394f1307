"""Unmodified Hugging Face libraries push to /hub of real nodes, with Xet and with LFS."""

import contextlib
import os
import pathlib
import ssl
import subprocess
import sys

import httpx
import pytest
import rig


def run(directory, node, transfer, calls, token=None, **settings):
    """Runs functions of push_calls.py, and returns their output."""
    env = {name: value for name, value in os.environ.items() if name != "HF_TOKEN"}
    env.update(node.env(), **settings, HF_ENDPOINT=node.url + "/hub", HF_HOME=str(directory / "home"))
    env.update(PUSH_TOKEN=token or node.token)
    env.update(HF_HUB_DISABLE_XET=str(int(transfer == "lfs")), HF_HUB_DISABLE_UPDATE_CHECK="1")
    command = [sys.executable, pathlib.Path(__file__).with_name("push_calls.py"), "login", *calls.split()]
    done = subprocess.run(command, cwd=directory, env=env, capture_output=True, text=True, timeout=900)
    assert done.returncode == 0, done.stdout[-500:] + done.stderr[-4000:]
    return done.stdout


@pytest.mark.parametrize("transfer", ["lfs", "xet"])
def test_every_call_with_a_token(tmp_path, transfer):
    with contextlib.closing(rig.Node()) as node:
        token = node.run("access", "token", "create", "-q", "w", "--tenant", "acme", "--role", "read-write")
        run(tmp_path, node, transfer, "commits branches rejections concurrent_commits folders libraries", token)
        admin = {"Authorization": "Bearer " + node.token, "X-Tenant-ID": "acme"}  # sees all staging areas
        url, tls = node.url + "/api/v1/storage/releases/staging", ssl.create_default_context(cafile=node.ca)
        assert httpx.get(url, headers=admin, verify=tls).json()["paths"] == []


@pytest.mark.parametrize(
    "transfer, before, calls",
    [
        pytest.param("lfs", "/repos/create", "commits", id="lfs-create"),
        pytest.param("lfs", "/2?Signature", "commits", id="lfs-part"),
        pytest.param("lfs", "/commit/", "commits", id="lfs-commit"),
        pytest.param("lfs", "/tag/", "commits", id="lfs-tag"),
        pytest.param("xet", "acme/large/commit/", "folders", id="xet-folder"),
        pytest.param("xet", "tuned/commit/", "libraries", id="xet-trainer"),
    ],
)
def test_a_push_survives_a_failover(tmp_path, transfer, before, calls):
    with contextlib.closing(rig.Cluster()) as cluster:
        kill = {"MASTER_PID": str(cluster.nodes[0].process.pid), "KILL_BEFORE": before}
        assert "killed the master" in run(tmp_path, cluster.nodes[1], transfer, "kill_master " + calls, **kill)


def test_a_push_is_spread_unless_it_has_passed_a_proxy(tmp_path):
    with contextlib.closing(rig.Cluster("--hub-spread")) as cluster:
        run(tmp_path, cluster.nodes[1], "lfs", "spread")
