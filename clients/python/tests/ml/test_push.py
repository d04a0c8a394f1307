"""Unmodified Hugging Face libraries push to /hub of real nodes, with Xet and with LFS."""

import contextlib
import os
import pathlib
import subprocess
import sys

import httpx
import pytest
import rig


def run(directory, server, transfer, calls, token="any", **settings):
    """Runs functions of push_calls.py, and returns their output."""
    env = {name: value for name, value in os.environ.items() if name != "HF_TOKEN"}
    env.update(settings, HF_ENDPOINT=server + "/hub", HF_HOME=str(directory / "home"), PUSH_TOKEN=token)
    env.update(HF_HUB_DISABLE_XET=str(int(transfer == "lfs")), HF_HUB_DISABLE_UPDATE_CHECK="1")
    command = [sys.executable, pathlib.Path(__file__).with_name("push_calls.py"), "login", *calls.split()]
    done = subprocess.run(command, cwd=directory, env=env, capture_output=True, text=True, timeout=900)
    assert done.returncode == 0, done.stdout[-500:] + done.stderr[-4000:]
    return done.stdout


@pytest.mark.parametrize("transfer", ["lfs", "xet"])
def test_every_call_with_a_token(tmp_path, transfer):
    file = str(tmp_path / "tokens.yaml")
    create = [rig.BINARY, "token", "create", "--file", file, "--tenant", "acme", "--name"]
    token = subprocess.check_output([*create, "w", "--role", "read-write"], text=True).strip()
    admin = subprocess.check_output([*create, "a", "--role", "admin"], text=True).strip()  # sees all staging areas
    with contextlib.closing(rig.Node("--auth-tokens", file)) as node:
        server = "http://" + node.http
        run(tmp_path, server, transfer, "commits branches rejections concurrent_commits folders libraries", token)
        url = server + "/api/v1/storage/releases/staging"
        assert httpx.get(url, headers={"Authorization": "Bearer " + admin}).json()["paths"] == []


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
        kill = {"MASTER_PID": str(cluster.pids[0]), "KILL_BEFORE": before}
        assert "killed the master" in run(tmp_path, cluster.servers[1], transfer, "kill_master " + calls, **kill)


def test_a_push_is_spread_unless_it_has_passed_a_proxy(tmp_path, monkeypatch):
    monkeypatch.setitem(rig.SERVER_ENV, "TIERCEL_HUB_SPREAD", "true")
    with contextlib.closing(rig.Cluster()) as cluster:
        run(tmp_path, cluster.servers[1], "lfs", "spread")
