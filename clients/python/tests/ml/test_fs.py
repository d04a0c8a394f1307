"""AI tools read and write tiercel:// URLs."""

import uuid

import datasets
import duckdb
import fsspec
import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.dataset
import pyarrow.parquet as pq
import pytest
import safetensors.torch
import torch
import torch.distributed.checkpoint as dcp
import transformers
import zarr
from torch.distributed.checkpoint._fsspec_filesystem import FsspecReader

import rig

fsspec.register_implementation("tiercel", "tiercel.fs.TiercelFileSystem", clobber=True)  # as installing does
pytestmark = pytest.mark.filterwarnings("ignore:torch.distributed is")

ROWS = {"n": [1, 2, 3, 4], "part": ["a", "a", "b", "b"]}


@pytest.fixture
def fs(monkeypatch):
    for name, value in rig.shared().env().items():
        monkeypatch.setenv(name, value)
    return fsspec.filesystem("tiercel")


@pytest.fixture
def path(fs):
    return "/tools/" + uuid.uuid4().hex


@pytest.fixture
def url(path):
    return "tiercel:/" + path


def test_torch_save_and_load(url):
    weights = torch.rand(5 << 20)  # more than one part
    with fsspec.open(url + "/w.pt", "wb") as f:
        torch.save({"w": weights}, f)
    with fsspec.open(url + "/w.pt") as f:
        assert torch.equal(torch.load(f)["w"], weights)


def test_distributed_checkpoint(url):
    for step in (1.0, 2.0):  # the second replaces the first
        dcp.save({"w": torch.full((9,), step)}, checkpoint_id=url)
    state = {"w": torch.zeros(9)}
    dcp.load(state, checkpoint_id=url)
    assert state["w"].tolist() == [2.0] * 9


def test_distributed_checkpoint_loads_one_release(fs, path, url):
    def publish(step):
        with fs.client.release(path, f"step-{step}") as r:
            dcp.save({"w": torch.full((9,), step)}, checkpoint_id=r.url)

    class Overtaken(FsspecReader):
        def read_data(self, plan, planner):
            publish(2.0)
            fs.client.delete_release(path, "step-1.0")
            return super().read_data(plan, planner)

    publish(1.0)
    state = {"w": torch.zeros(9)}
    for reader, step in ((Overtaken, 1.0), (FsspecReader, 2.0)):
        dcp.load(state, storage_reader=reader(url, release="latest"))
        assert state["w"].tolist() == [step] * 9


def test_dataloader_workers_use_the_file_system_of_their_parent(fs, path):
    fs.pipe({f"{path}/{i}": bytes([i]) for i in range(4)})
    loader = torch.utils.data.DataLoader(
        fs.find(path), batch_size=None, collate_fn=fs.cat, num_workers=2, multiprocessing_context="fork"
    )
    assert b"".join(loader) == bytes(range(4))


def test_safetensors(fs, url):
    fs.pipe(url, safetensors.torch.save({"w": torch.arange(6)}))
    assert safetensors.torch.load(fs.cat(url))["w"].tolist() == list(range(6))


def test_transformers(fs, url, tmp_path):
    config = transformers.BertConfig(
        vocab_size=8, hidden_size=4, num_hidden_layers=1, num_attention_heads=1, intermediate_size=4
    )
    model = transformers.BertModel(config)
    model.save_pretrained(tmp_path / "saved")
    fs.put(f"{tmp_path}/saved/", url, recursive=True)
    fs.get(url + "/", tmp_path / "loaded", recursive=True)
    loaded = transformers.AutoModel.from_pretrained(tmp_path / "loaded")
    torch.testing.assert_close(loaded.state_dict(), model.state_dict())


def test_datasets(url, tmp_path):
    data = datasets.Dataset.from_dict(ROWS)
    data.save_to_disk(url + "/saved")
    assert datasets.load_from_disk(url + "/saved").to_dict() == ROWS
    data.to_parquet(url + "/files/0.parquet")
    data.to_json(url + "/files/0.jsonl")
    for kind, files, streaming in (("parquet", "*.parquet", False), ("json", "*.jsonl", True)):
        loaded = datasets.load_dataset(
            kind, data_files=f"{url}/files/{files}", split="train", streaming=streaming, cache_dir=str(tmp_path)
        )
        assert [row["n"] for row in loaded] == ROWS["n"]


def test_pandas(url):
    frame = pd.DataFrame(ROWS)
    for name in ("a.csv", "a.csv.gz", "a.csv.zip"):
        frame.to_csv(f"{url}/{name}", index=False)
        assert pd.read_csv(f"{url}/{name}").to_dict("list") == ROWS
    frame.to_parquet(url + "/a.parquet")
    frame.to_parquet(url + "/parts", partition_cols=["part"])
    for name in ("a.parquet", "parts"):
        assert pd.read_parquet(f"{url}/{name}").to_dict("list") == ROWS


def test_pyarrow(fs, path):
    for _ in range(2):
        pq.write_to_dataset(
            pa.table(ROWS), path, partition_cols=["part"], filesystem=fs, existing_data_behavior="delete_matching"
        )
    fs.client.put(path + "/part=a/.s3-directory", b"")
    assert pa.dataset.dataset(path, filesystem=fs, partitioning="hive").to_table().to_pydict() == ROWS


def test_duckdb(fs, url):
    with duckdb.connect() as db:
        db.register_filesystem(fs)
        db.register("numbers", pa.table(ROWS))
        for target in ("a.csv'", "a.parquet'", "a.parquet'", "parts' (FORMAT parquet, PARTITION_BY part)"):
            db.sql(f"COPY numbers TO '{url}/{target}")
        for source in ("a.csv", "a.parquet", "parts/*/*.parquet"):
            assert db.sql(f"SELECT sum(n) FROM '{url}/{source}' WHERE part = 'b'").fetchall() == [(7,)]


def test_zarr(url):
    for shards in (None, (4, 4)):
        group = zarr.open_group(url, mode="w")
        group.create_array("x", shape=(8, 8), chunks=(2, 2), shards=shards, dtype="i4")[:3] = 7
        read = zarr.open_group(url, mode="r")
        assert list(read) == ["x"]
        assert read["x"][:, 0].tolist() == [7, 7, 7, 0, 0, 0, 0, 0]


def test_zarr_reads_one_release(fs, path, url):
    def publish(step):
        with fs.client.release(path, f"step-{step}") as r:
            zarr.create_array(r.url + "x", data=np.full(4, step), chunks=(1,))

    publish(1)
    array = zarr.open_array(url + "/x", mode="r", storage_options={"release": "latest"})
    publish(2)
    fs.client.delete_release(path, "step-1")
    assert array[:].tolist() == [1] * 4
    assert zarr.open_array(url + "/x", mode="r", storage_options={"release": "latest"})[:].tolist() == [2] * 4
