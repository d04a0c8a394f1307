"""The calls of test_push.py. They run in their own process, because the libraries read their settings at import."""

import concurrent.futures
import io
import os
import pathlib
import signal
import subprocess
import sys

import huggingface_hub as hf
import pytest
from huggingface_hub import errors

MIB = 1 << 20
api = hf.HfApi()


def cli(*args):
    program = pathlib.Path(sys.executable).with_name("hf")
    return subprocess.run([program, *args], check=True, stdout=subprocess.PIPE, text=True).stdout


def folder(name, files):
    for path, content in files.items():
        pathlib.Path(name, path).parent.mkdir(parents=True, exist_ok=True)
        pathlib.Path(name, path).write_bytes(content)
    return name


def assert_files(repo, files, **options):
    root = pathlib.Path(hf.snapshot_download(repo, ignore_patterns=[".gitattributes"], **options))
    found = {str(p.relative_to(root)): p.read_bytes() for p in root.rglob("*") if p.is_file()}
    assert found == files, (sorted(found), sorted(files))


def upload(repo, path, content, **options):
    return api.upload_file(repo_id=repo, path_in_repo=path, path_or_fileobj=content, **options)


def login():
    cli("auth", "login", "--token", os.environ["PUSH_TOKEN"])
    assert api.whoami()["auth"]["accessToken"]["role"] == "write"


def commits():
    repo = api.create_repo("acme/files").repo_id
    assert repo == api.create_repo(repo, exist_ok=True).repo_id == "acme/files"
    files = {"big": os.urandom(70 * MIB), "a/mid": os.urandom(2 * MIB), "a/ü +#.txt": b"text", "empty": b""}
    files |= {"a/twin": files["a/mid"], ".gitignore": b"*.log\n"}
    first = api.upload_folder(repo_id=repo, folder_path=folder("files", files | {"x.log": b"x"}), commit_message="One")
    assert_files(repo, files)
    assert api.upload_folder(repo_id=repo, folder_path="files").oid == first.oid
    api.create_tag(repo, tag="v1")
    api.create_tag(repo, tag="v1", exist_ok=True)

    api.delete_file("big", repo, parent_commit=first.oid, commit_message="Two")
    with pytest.raises(errors.HfHubHTTPError, match="not the head of the branch"):
        upload(repo, "late", b"late", parent_commit=first.oid)
    with pytest.raises(errors.EntryNotFoundError):
        api.delete_file("big", repo)
    operations = [
        hf.CommitOperationCopy("big", "back", src_revision="v1"),
        hf.CommitOperationCopy("a/mid", "moved"),
        hf.CommitOperationCopy("empty", "empty2"),
        hf.CommitOperationDelete("a/"),
        hf.CommitOperationDelete(".gitignore"),
        hf.CommitOperationAdd("empty", io.BytesIO(bytes(MIB))),
    ]
    api.create_commit(repo, operations, commit_message="Three")
    assert_files(repo, {"back": files["big"], "moved": files["a/mid"], "empty2": b"", "empty": bytes(MIB)})
    assert_files(repo, files, revision="v1")
    assert [c.title for c in api.list_repo_commits(repo)] == ["Three", "Two", "One", "initial commit"]
    assert repo in [m.id for m in api.list_models(author="acme")]
    api.delete_tag(repo, tag="v1")
    assert not api.revision_exists(repo, "v1")
    api.delete_repo(repo)
    api.delete_repo(repo, missing_ok=True)
    assert not api.repo_exists(repo)


def branches():
    repo, files = api.create_repo("acme/branches", private=True).repo_id, {"w": os.urandom(2 * MIB), "a/b": b"b"}
    api.auth_check(repo, write=True)
    api.upload_folder(repo_id=repo, folder_path=folder("branches", files))
    api.create_branch(repo, branch="dev")
    api.create_branch(repo, branch="dev", exist_ok=True)
    candidate = os.urandom(2 * MIB)
    upload(repo, "w", candidate, revision="dev")
    assert_files(repo, files | {"w": candidate}, revision="dev")
    assert_files(repo, files)
    assert [b.name for b in api.list_repo_refs(repo).branches] == ["main", "dev"]
    api.delete_branch(repo, branch="dev")
    assert not api.revision_exists(repo, "dev")

    twin = api.duplicate_repo(repo, "acme/twin").repo_id
    assert twin == api.duplicate_repo(repo, twin, exist_ok=True).repo_id == "acme/twin"
    api.delete_repo(repo)
    assert_files(twin, files)


def spread():
    repo, sent = api.create_repo("acme/spread").repo_id, []
    hf.get_session().event_hooks["request"].append(sent.append)
    for nodes, headers in (3, {}), (1, {"X-Forwarded-For": "192.0.2.1"}):
        sent.clear()
        content = os.urandom(40 * MIB)
        hf.HfApi(headers=headers).upload_file(repo_id=repo, path_in_repo="w", path_or_fileobj=content)
        assert len({request.url.netloc for request in sent}) == nodes
        assert_files(repo, {"w": content})


def folders():
    files = {f"{i % 3}/{i}": os.urandom(MIB if i < 8 else 100) for i in range(60)}
    cli("upload", "plain", folder("many", files), ".")
    assert_files("plain", files)
    upload("plain", "0/0", files["0/0"])  # unchanged
    api.upload_large_folder("acme/large", "many", repo_type="dataset", num_workers=4, print_report=False)
    assert_files("acme/large", files, repo_type="dataset")


def concurrent_commits():
    repo, shared = api.create_repo("acme/ranks").repo_id, os.urandom(2 * MIB)
    files = {str(i): shared if i % 2 else os.urandom(2 * MIB) for i in range(12)}
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        list(pool.map(lambda path: upload(repo, path, files[path]), files))
    assert_files(repo, files)


def rejections():
    repo = api.create_repo("acme/rejects").repo_id
    folder("pr", {"a": b"a"})
    for message, call in [
        ("already exists", lambda: api.create_repo(repo)),
        ("no Spaces", lambda: api.create_repo("acme/app", repo_type="space", space_sdk="static")),
        ("no pull requests", lambda: upload(repo, "a", b"a", create_pr=True)),
        ("no pull requests", lambda: api.upload_folder(repo_id=repo, folder_path="pr", create_pr=True)),
        ("no pull requests", lambda: api.create_pull_request(repo, "title")),
        ("an admin can then", lambda: api.create_repo("acme/public", private=False)),
        ("resourceGroupId", lambda: api.create_repo("acme/grouped", resource_group_id="a")),
        ("message.* not supported", lambda: api.create_tag(repo, tag="v1", tag_message="text")),
        ("at most 1024 bytes", lambda: upload(repo, "a", b"a", commit_description="a" * 1024)),
        ("Repository Not Found", lambda: upload("acme/none", "a", b"a")),
        ("Invalid metadata", lambda: upload(repo, "README.md", b"---\na: [\n---\n")),
    ]:
        with pytest.raises(Exception, match=message):
            call()


def libraries():
    import datasets
    import torch
    import transformers as tf

    sizes = dict(vocab_size=20000, hidden_size=16, num_hidden_layers=1, num_attention_heads=1, intermediate_size=16)
    model = tf.BertForSequenceClassification(tf.BertConfig(**sizes))

    def assert_loads(repo):
        loaded = tf.AutoModelForSequenceClassification.from_pretrained(repo).state_dict()
        assert all(torch.equal(loaded[name], value) for name, value in model.state_dict().items())

    vocabulary = folder("vocab", {"vocab.txt": b"[PAD]\n[UNK]\n[CLS]\n[SEP]\n[MASK]\nhello\n"})
    model.push_to_hub("acme/bert", revision="main")
    tf.BertTokenizer.from_pretrained(vocabulary).push_to_hub("acme/bert")
    assert_loads("acme/bert")
    assert tf.AutoTokenizer.from_pretrained("acme/bert")("hello").input_ids == [2, 5, 3]

    for pushed, loaded, shards in ("acme/rows", "acme/rows", 1), ("rows", "_/rows", 2), ("rows", "_/rows", 1):
        rows = {"blob": [os.urandom(MIB) for _ in range(2)]}
        datasets.Dataset.from_dict(rows).push_to_hub(pushed, num_shards=shards)
        hf.HfFileSystem.clear_instance_cache()
        assert datasets.load_dataset(loaded, split="train").to_dict() == rows

    splits = {"train": {"n": list(range(100))}, "test": {"n": [1]}}
    for _ in range(2):  # the second push changes nothing
        datasets.DatasetDict({s: datasets.Dataset.from_dict(splits[s]) for s in splits}).push_to_hub("acme/small")
        hf.HfFileSystem.clear_instance_cache()
        assert {s: rows.to_dict() for s, rows in datasets.load_dataset("acme/small").items()} == splits

    arguments = tf.TrainingArguments(
        "tuned", push_to_hub=True, hub_strategy="checkpoint", max_steps=2, save_steps=1, use_cpu=True, report_to=[]
    )
    trainer = tf.Trainer(model, arguments, train_dataset=[{"input_ids": [2, 5, 3], "labels": 1}] * 4)
    trainer.train()
    trainer.push_to_hub()
    assert_loads("tuned")
    assert api.file_exists("tuned", "last-checkpoint/optimizer.pt")


def kill_master():
    """Kills the master just before the first request whose URL contains KILL_BEFORE."""
    alive = [int(os.environ["MASTER_PID"])]

    def hook(request):
        if alive and os.environ["KILL_BEFORE"] in str(request.url):
            os.kill(alive.pop(), signal.SIGKILL)
            print("killed the master")

    hf.get_session().event_hooks["request"].append(hook)


if __name__ == "__main__":
    for name in sys.argv[1:]:
        globals()[name]()
        print("passed", name, flush=True)
