"""examples/training, with two real ranks."""

import os
import pathlib
import subprocess
import sys
import time

import rig

ROOT = pathlib.Path(__file__).resolve().parents[4]
DIRECTORY = "/models/example/"


def train(node, tmp_path):
    torchrun = [sys.executable, "-m", "torch.distributed.run", "--nproc-per-node=2", f"--master-port={rig.free_port()}"]
    # The client is not installed, so fsspec gets the entry point that an installation would write.
    entry_points = tmp_path / "tiercel-0.dist-info/entry_points.txt"
    entry_points.parent.mkdir(exist_ok=True)
    entry_points.write_text("[fsspec.specs]\ntiercel = tiercel.fs.TiercelFileSystem\n")
    entry_points.with_name("METADATA").write_text("Name: tiercel\nVersion: 0\n")
    run = subprocess.run(
        [*torchrun, f"{ROOT}/examples/training/train.py", "--steps=50"],
        env={**os.environ, **node.env(), "PYTHONPATH": f"{ROOT}/clients/python:{tmp_path}"},
        text=True,
        capture_output=True,
        timeout=2 * rig.PATIENCE_SECONDS,
    )
    assert run.returncode == 0, run.stderr
    return run.stdout.splitlines()


def test_two_ranks_save_releases_and_resume_from_the_latest(tmp_path):
    node = rig.shared()
    c = node.client()
    first = train(node, tmp_path)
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
    assert train(node, tmp_path) == ["starting after step 40", first[-1]]
