"""examples/training, with two real ranks."""

import os
import pathlib
import subprocess
import sys
import time

import rig

TRAIN = pathlib.Path(__file__).resolve().parents[4] / "examples/training/train.py"
DIRECTORY = "/models/example/"


def train(node):
    torchrun = [sys.executable, "-m", "torch.distributed.run", "--nproc-per-node=2", f"--master-port={rig.free_port()}"]
    run = subprocess.run(
        [*torchrun, str(TRAIN), "--steps=50"],
        env={**os.environ, "TIERCEL_SERVER": node.http},
        text=True,
        capture_output=True,
        timeout=2 * rig.PATIENCE_SECONDS,
    )
    assert run.returncode == 0, run.stderr
    return run.stdout.splitlines()


def test_two_ranks_save_releases_and_resume_from_the_latest():
    node = rig.shared()
    c = node.client()
    first = train(node)
    assert first[0] == "starting after step 0"
    assert first[-1].startswith("published step-50, loss ")
    files = {f.path[len(DIRECTORY) :]: f.size_bytes for f in c.list(DIRECTORY, release="latest")}
    assert sorted(files) == [".metadata", "__0_0.distcp", "__1_0.distcp"]
    assert all(files.values()), "both ranks write"

    deadline = time.monotonic() + rig.PATIENCE_SECONDS
    while (names := [r.name for r in c.releases(DIRECTORY)]) != ["step-50", "step-40", "step-30"]:
        assert time.monotonic() < deadline, names
        time.sleep(0.05)

    # The same loss shows that the weights and the optimizer were restored.
    c.activate(DIRECTORY, "step-40")
    c.delete_release(DIRECTORY, "step-50")
    assert train(node) == ["starting after step 40", first[-1]]
