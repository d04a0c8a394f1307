"""Unmodified huggingface_hub, transformers and datasets against /hub of a real node."""

import contextlib
import base64
import hashlib
import itertools
import json
import os
import pathlib
import ssl
import threading
import urllib.parse
from unittest import mock

import datasets
import httpx
import huggingface_hub as hf
import pandas
import pytest
import rig
import torch
import transformers
from huggingface_hub import errors

ADDRESS = urllib.parse.urlsplit(os.environ["HF_ENDPOINT"]).netloc


class Store:
    """Publishes through the REST API."""

    def __init__(self, node, tokens):
        self.tokens = tokens
        self.http = httpx.Client(
            base_url=node.url + "/api/v1/storage",
            verify=ssl.create_default_context(cafile=node.ca),
            headers={"Authorization": "Bearer " + tokens["writer"]},
            timeout=rig.PATIENCE_SECONDS,
        )

    def call(self, method, url, **options):
        response = self.http.request(method, url, **options)
        assert response.is_success, response.text
        return response

    def put(self, path, content):
        digest = base64.b64encode(hashlib.sha256(content).digest()).decode()
        stated = {"Content-Digest": f"sha-256=:{digest}:"}  # as `tiercel put --release` does
        self.call("PUT", "/files" + urllib.parse.quote(path), content=content, headers=stated)

    def publish(self, directory, name, files):
        staging = self.call("POST", "/releases/staging", json={"directory": directory}).json()["path"]
        for path, content in files.items():
            self.put(staging + path, content)
        return self.call("POST", "/releases", json={"directory": directory, "name": name, "from": staging}).json()["id"]

    def delete(self, directory, name):
        self.call("DELETE", "/releases", params={"directory": directory, "name": name})


@pytest.fixture(scope="module")
def store():
    with contextlib.closing(rig.Node(http=ADDRESS)) as node:
        rights = {"writer": ("read-write", "acme"), "reader": ("read-only", "acme"), "stranger": ("read-only", "other")}
        tokens = {
            name: node.run("access", "token", "create", "-q", name, "--role", role, "--tenant", tenant)
            for name, (role, tenant) in rights.items()
        }
        with mock.patch.dict(os.environ, node.env(), HF_TOKEN=tokens["reader"]):
            hf.close_session()  # it trusts the CA of an earlier node
            yield Store(node, tokens)


@contextlib.contextmanager
def watching(before=lambda count: None):
    """Yields the requests of the libraries as they are sent. before gets the number of earlier ones."""
    seen, lock = [], threading.Lock()

    def hook(request):
        with lock:
            before(len(seen))
            seen.append(f"{request.method} {request.url.path}")

    hooks = hf.get_session().event_hooks["request"]
    hooks.append(hook)
    try:
        yield seen
    finally:
        hooks.remove(hook)


def downloads(requests):
    return sorted(r.rsplit("/", 1)[1] for r in requests if r.startswith("GET") and "/resolve/" in r)


def read_tree(root):
    return {str(p.relative_to(root)): p.read_bytes() for p in pathlib.Path(root).rglob("*") if p.is_file()}


def model_files(root, step, shard_size="1GB"):
    """Returns a tiny model and its tokenizer. Each of their files holds the step."""
    config = transformers.GPT2Config(
        vocab_size=8, n_positions=8, n_embd=4, n_layer=1, n_head=1, bos_token_id=0, eos_token_id=0, step=step
    )
    model = transformers.GPT2LMHeadModel(config)
    for parameter in model.parameters():
        torch.nn.init.constant_(parameter, step)
    model.generation_config.max_new_tokens = step
    model.save_pretrained(root, max_shard_size=shard_size)
    vocabulary = {word: i for i, word in enumerate(["[UNK]", "[CLS]", "[SEP]", "[PAD]", "[MASK]"])}
    transformers.BertTokenizer(vocab={**vocabulary, "hello": 4 + step}, model_max_length=step).save_pretrained(root)
    return read_tree(root)


def model_steps(repo, **options):
    model = transformers.AutoModelForCausalLM.from_pretrained(repo, **options)
    weights = {value for parameter in model.parameters() for value in parameter.unique().tolist()}
    return weights | {model.config.step, model.generation_config.max_new_tokens}


def tokenizer_steps(repo, **options):
    tokenizer = transformers.AutoTokenizer.from_pretrained(repo, **options)
    return {tokenizer.convert_tokens_to_ids("hello") - 4, tokenizer.model_max_length}


def snapshot_steps(repo, **options):
    return {int(content) for content in read_tree(hf.snapshot_download(repo, max_workers=1, **options)).values()}


@pytest.mark.parametrize("repo", ["acme/files", "files"])
def test_files_are_listed_and_downloaded(store, tmp_path, repo):
    files = {"a.txt": b"one", "empty": b"", "sub/deep/b é+%#.bin": os.urandom(3 << 20)}
    first = store.publish(f"/models/{repo}", "v1", files)
    second = store.publish(f"/models/{repo}", "v2", {**files, "a.txt": b"two"})

    assert hf.list_repo_files(repo) == sorted(files)
    assert [e.path for e in hf.list_repo_tree(repo)] == ["a.txt", "empty", "sub"]
    found = hf.get_paths_info(repo, ["a.txt", "sub/deep", "missing"])
    assert [(e.path, type(e).__name__) for e in found] == [("a.txt", "RepoFile"), ("sub/deep", "RepoFolder")]
    assert hf.model_info(repo).sha == second
    hf.create_tag(repo, tag="v1", revision="v1", token=store.tokens["writer"])
    refs = hf.list_repo_refs(repo)
    assert {r.name: r.target_commit for r in refs.branches + refs.tags} == {"main": second, "v1": first}
    assert [c.commit_id for c in hf.list_repo_commits(repo)] == [second, first]
    for revision, content in [(None, b"two"), ("v1", b"one"), (first, b"one")]:
        assert pathlib.Path(hf.hf_hub_download(repo, "a.txt", revision=revision)).read_bytes() == content
    assert read_tree(hf.snapshot_download(repo, revision="v1")) == files
    hf.snapshot_download(repo, revision="v1", local_dir=tmp_path)
    assert {path: (tmp_path / path).read_bytes() for path in files} == files


def test_a_listing_has_all_pages(store):
    files = {f"d{i % 2}/{i}": b"" for i in range(1003)}
    store.publish("/models/acme/many", "v1", files)
    with watching() as requests:
        assert [e.path for e in hf.list_repo_tree("acme/many", recursive=True)] == sorted(["d0", "d1", *files])
    assert sum("/tree/" in r for r in requests) == 2


def test_only_changed_files_are_downloaded(store):
    store.publish("/models/acme/cached", "v1", {"same": b"same", "changed": b"1"})
    for expected in (["changed", "same"], []):
        with watching() as requests:
            hf.snapshot_download("acme/cached")
        assert downloads(requests) == expected
    store.publish("/models/acme/cached", "v2", {"same": b"same", "changed": b"2"})
    with watching() as requests:
        assert read_tree(hf.snapshot_download("acme/cached")) == {"same": b"same", "changed": b"2"}
    assert downloads(requests) == ["changed"]


def test_a_process_loads_each_new_release_once(store, tmp_path):
    for step in (1, 2):
        store.publish("/models/acme/tiny", f"step-{step}", model_files(tmp_path / str(step), step))
        assert model_steps("acme/tiny") == tokenizer_steps("acme/tiny") == {step}
        with watching() as requests:
            assert transformers.AutoModel.from_pretrained("acme/tiny").config.step == step
            assert tokenizer_steps("acme/tiny") == {step}
        assert requests and downloads(requests) == []
    assert model_steps("acme/tiny", revision="step-1") == {1}


@pytest.mark.parametrize(
    "load, shard_size", [(model_steps, "1GB"), (model_steps, 600), (tokenizer_steps, "1GB"), (snapshot_steps, None)]
)
def test_a_publish_and_a_deletion_before_any_request_yield_no_mix(store, tmp_path, load, shard_size):
    old, new = (
        model_files(tmp_path / str(step), step, shard_size) if shard_size else dict.fromkeys("abc", b"%d" % step)
        for step in (1, 2)
    )
    loaded = []
    for moment in itertools.count():
        repo = f"{load.__name__}/{shard_size}-{moment}"
        store.publish(f"/models/{repo}", "old", old)

        def replace(count):
            if count == moment:
                store.publish(f"/models/{repo}", "new", new)
                store.delete(f"/models/{repo}", "old")

        with watching(replace) as requests:
            loaded.append(load(repo))
        assert loaded[-1] in ({1}, {2}), f"replaced before request {moment} of {requests}"
        if moment >= len(requests):
            break
    assert loaded[0] == {2} and loaded[-2] == {1}


def test_datasets_load(store):
    table = pandas.DataFrame({"text": ["a", "b", "c"]})
    parquet = {"data/train-0.parquet": table.to_parquet(), "data/test-0.parquet": table[:1].to_parquet()}
    store.publish("/datasets/acme/words", "v1", parquet)
    lines = "".join(json.dumps({"text": text}) + "\n" for text in "xy").encode()
    store.publish("/datasets/acme/words", "v2", {"README.md": b"---\nlicense: mit\n---\n", "train.jsonl": lines})

    assert list(datasets.load_dataset("acme/words", split="train")["text"]) == ["x", "y"]
    with watching() as requests:
        datasets.load_dataset("acme/words")
    assert requests and downloads(requests) == []
    assert datasets.load_dataset("acme/words", revision="v1").num_rows == {"train": 3, "test": 1}
    streamed = datasets.load_dataset("acme/words", revision="v1", split="train", streaming=True)
    assert [row["text"] for row in streamed] == ["a", "b", "c"]
    with pytest.raises(datasets.exceptions.DatasetNotFoundError):
        datasets.load_dataset("acme/missing")


def test_missing_things_raise_the_proper_exceptions(store):
    store.publish("/models/acme/small", "v1", {"a": b"a"})
    for call in (hf.snapshot_download, hf.list_repo_files, lambda *a, **k: hf.hf_hub_download(*a, "a", **k)):
        with pytest.raises(errors.RepositoryNotFoundError):
            call("acme/missing")
        with pytest.raises(errors.RevisionNotFoundError):
            call("acme/small", revision="refs/pr/1")
    with pytest.raises(errors.EntryNotFoundError):
        hf.hf_hub_download("acme/small", "b")
    assert hf.file_exists("acme/small", "a") and not hf.file_exists("acme/small", "b")


def test_the_error_for_a_directory_without_a_release_says_how_to_make_one(store):
    store.put("/models/acme/plain/config.json", b"{}")
    advice = "tiercel release publish /models/acme/plain"
    with mock.patch("huggingface_hub.utils._http.logger") as log, pytest.raises(OSError) as raised:
        transformers.AutoModel.from_pretrained("acme/plain")
    assert advice in str(raised.value.__cause__)
    assert advice in log.warning.call_args.args[0]
    with pytest.raises(errors.RevisionNotFoundError, match=advice):
        hf.snapshot_download("acme/plain")


def test_a_token_is_needed_and_reads_only_its_tenant(store):
    store.publish("/models/acme/private", "v1", {"a": b"a"})
    for token in (False, "wrong"):
        with pytest.raises(errors.HfHubHTTPError, match="HF_TOKEN"):
            hf.hf_hub_download("acme/private", "a", token=token)
    with pytest.raises(errors.RepositoryNotFoundError):
        hf.hf_hub_download("acme/private", "a", token=store.tokens["stranger"])
