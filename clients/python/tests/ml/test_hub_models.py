"""Metadata and listings of /hub, as the unmodified libraries read them."""

import hashlib

import huggingface_hub as hf
import pytest
import transformers
from test_hub import read_tree, store  # noqa: F401


def test_a_model_without_a_card_has_its_task_and_parameters(store, tmp_path):
    config = transformers.BertConfig(
        vocab_size=6, hidden_size=8, num_hidden_layers=1, num_attention_heads=1, intermediate_size=8
    )
    model = transformers.BertForSequenceClassification(config)
    model.save_pretrained(tmp_path, max_shard_size="1KB")
    files = read_tree(tmp_path) | {"vocab.txt": b"[PAD]\n[UNK]\n[CLS]\n[SEP]\n[MASK]\nhello\n"}
    assert "model.safetensors.index.json" in files
    store.publish("/models/cards/bert", "v1", files)

    info = hf.model_info("cards/bert", files_metadata=True)
    assert info.safetensors.parameters == {"F32": model.num_parameters()}
    assert info.transformers_info.auto_model == "AutoModelForSequenceClassification"
    assert {s.rfilename: s.lfs.sha256 for s in info.siblings} == {
        name: hashlib.sha256(content).hexdigest() for name, content in files.items()
    }
    assert transformers.pipeline(model="cards/bert")("hello")[0]["label"].startswith("LABEL_")


RESULT = "task: {type: t}, dataset: {type: d, name: d}, metrics: [{type: m, value: 1}]"
BROKEN = ["a: [", "a: &a [*a]", "self: 1", "ignore_metadata_errors: 1", "tags: 1", "eval_results: 1", "model-index: x"]
BROKEN += [f"model-index: [{{name: n, results: [{{{RESULT}, source: {source}}}]}}]" for source in ("x", "{name: x}")]


@pytest.mark.parametrize("kind", ["model", "dataset"])
def test_a_broken_card_does_not_prevent_a_download(store, kind):
    for i, metadata in enumerate(BROKEN):
        files = {"README.md": f"---\n{metadata}\n---\n".encode()}
        store.publish(f"/{kind}s/cards/broken", f"v{i}", files)
        assert read_tree(hf.snapshot_download("cards/broken", repo_type=kind)) == files


def test_listings_filter_and_sort_more_than_one_page(store):
    names = [f"many/m{i:04}" for i in range(1100)]
    for i, name in enumerate(names):
        card = f"---\nlicense: l{i % 1000}\npipeline_tag: t{i % 2}\n---\n"
        store.publish(f"/models/{name}", "v1", {"README.md": card.encode()})
    store.publish("/datasets/many/words", "v1", {"README.md": b"---\nlanguage: [de]\n---\n"})
    store.publish("/models/many/m0500", "v2", {"a": b"a"})

    def ids(**options):
        return [model.id for model in hf.list_models(author="many", **options)]

    assert ids(filter="license:l7") == [names[7], names[1007]]
    assert ids() == names
    assert ids(search="M109", pipeline_tag="t1", limit=2) == [names[1091], names[1093]]
    assert ids(sort="last_modified", limit=1) == [names[500]]
    assert ids(token=store.tokens["stranger"]) == []
    assert [d.card_data.language for d in hf.list_datasets(language="de", full=True)] == [["de"]]
    commits = hf.list_repo_commits(names[500])
    assert [(c.title, c.authors) for c in commits] == [("v2", ["writer"]), ("v1", ["writer"])]
