"""One load by name gets one release, and the next load gets the current one."""

import itertools
import pathlib
import shutil

import datasets
import huggingface_hub as hf
import pytest
import transformers
from hub_loads import LOADS, new_tokenizer, of_tokenizer, watching
from test_hub import read_tree, store  # noqa: F401


class Repo:
    """Has the releases v1 and v2 of a load's model."""

    def __init__(self, store, root, name):
        self.store, self.id = store, f"loads/{root.name}"
        self.root, self.numbers = root, itertools.count()
        save, self.call, self.steps = LOADS[name]
        for step in (1, 2):
            save(str(root / str(step)), step)
            self.files = read_tree(root / str(step))
            store.publish(f"/models/{self.id}", f"v{step}", self.files)

    def publish(self, step):
        self.store.publish(f"/models/{self.id}", f"r{next(self.numbers)}", read_tree(self.root / str(step)))

    def activate(self, name):
        self.store.call("POST", "/releases/activate", json={"directory": f"/models/{self.id}", "name": name})

    def load(self):
        return self.steps(self.call(self.id))

    def clear_cache(self):
        shutil.rmtree(pathlib.Path(hf.constants.HF_HUB_CACHE, "models--" + self.id.replace("/", "--")))


@pytest.mark.parametrize("name", LOADS)
def test_a_publish_before_any_request_yields_no_mix(store, tmp_path, name):
    repo = Repo(store, tmp_path, name)
    for cold in (False, True):
        for step in (1, 2):
            repo.activate(f"v{step}")
            assert repo.load() == {step}
        for moment in itertools.count(1):
            if cold:
                repo.clear_cache()
            with watching(lambda count: count == moment and repo.publish(3 - step)) as requests:
                got = repo.load()
            assert len(got) == 1, f"{cold=}, before {requests[moment][0].url}, request {moment}"
            if moment >= len(requests):
                assert got == {step}
                break
            step = 3 - step


@pytest.mark.parametrize("name", ["AutoModel", "pipeline", "SentenceTransformer"])
def test_a_rollback_repairs_a_failed_load(store, tmp_path, name):
    repo = Repo(store, tmp_path, name)
    for damaged in ("config.json", "model.safetensors"):
        store.publish(f"/models/{repo.id}", damaged, {**repo.files, damaged: b"{"})
        with pytest.raises(Exception, match="JSON|header"):
            repo.load()
        repo.activate("v1")
        assert repo.load() == {1}


def test_a_rollback_reaches_a_load_that_looks_like_the_rest_of_the_previous_one(store, tmp_path):
    repo = Repo(store, tmp_path, "AutoModel")
    assert repo.load() == {2}
    repo.activate("v1")
    assert of_tokenizer(transformers.PreTrainedTokenizerFast.from_pretrained(repo.id)) == {1}


def test_a_process_loads_what_it_has_pushed(store, tmp_path):
    repo = Repo(store, tmp_path, "AutoModel")
    assert repo.load() == {2}
    new_tokenizer(1).push_to_hub(repo.id, token=store.tokens["writer"])
    assert of_tokenizer(transformers.PreTrainedTokenizerFast.from_pretrained(repo.id)) == {1}


def test_a_load_is_pinned_by_a_name_a_tag_or_an_id(store, tmp_path):
    repo = Repo(store, tmp_path, "SentenceTransformer")
    commit = hf.model_info(repo.id, revision="v1").sha
    hf.create_tag(repo.id, tag="stable", revision="v1", token=store.tokens["writer"])
    for revision in ("v1", "stable", commit, commit[:7]):
        assert repo.steps(repo.call(repo.id, revision=revision)) == {1}


@pytest.mark.parametrize("card", [{}, {"README.md": b"Words"}])
def test_load_dataset_resolves_main_once(store, card):
    repo = f"loads/words{len(card)}"
    for step in "12":
        store.publish(f"/datasets/{repo}", step, {**card, "a.txt": step.encode(), "b.txt": step.encode()})
        for _cache in ("cold", "warm"):
            with watching() as requests:
                assert list(datasets.load_dataset(repo, split="train")["text"]) == [step, step]
            resolved = [str(request.url) for request, response in requests if response.status_code != 404]
            assert len(resolved) == 1, resolved
