"""FileDataset, with real DataLoaders."""

import gc
import json
import pickle
import uuid
from unittest import mock

import pytest
import torch.utils.data
from torch.utils.data import DataLoader

import rig
import tiercel
from tiercel import _gather
from tiercel.torch import FileDataset

FILES = 41


@pytest.fixture(scope="module")
def client():
    return rig.shared().client(patience=20)


def publish(client, directory, name):
    with client.release(directory, name) as r, client.writer(r.path) as w:
        w.add("README", b"no sample")
        for i in range(FILES):
            w.add(f"train/{i}.txt", f"{name} {i}".encode())
    return r.release


@pytest.fixture(scope="module")
def make(client):
    directory = f"/datasets/{uuid.uuid4()}"
    publish(client, directory, "v1")
    return lambda batch_size=4, **options: FileDataset(
        directory + "/train", "v1", batch_size=batch_size, client=client, transform=number, **options
    )


def number(path, content):
    assert path.endswith(f"/{content.split()[1].decode()}.txt")
    return int(content.split()[1])


def epoch_of(data, **options):
    return [batch.tolist() for batch in DataLoader(data, data.batch_size, **options)]


def test_ranks_divide_the_files_equally_with_any_number_of_workers(make):
    ranks = [make(rank=rank, world_size=2) for rank in range(2)]
    first, second = epoch_of(ranks[0]), epoch_of(ranks[1], num_workers=2)
    assert list(map(len, first)) == list(map(len, second)) == [4, 4, 4, 4, 4, 1]
    assert len(DataLoader(ranks[0], 4)) == 6
    assert sorted(sum(first + second, [])) == sorted([*range(FILES), first[0][0]])
    assert epoch_of(ranks[1]) == second
    assert len(list(make(rank=1, world_size=2, drop_last=True))) == 20


def test_rank_and_world_size_come_from_torch_distributed(make):
    order = list(make())
    group = {"is_initialized": lambda: True, "get_rank": lambda: 2, "get_world_size": lambda: 3}
    with mock.patch.multiple(torch.distributed, **group):
        assert list(make()) == order[2::3] + order[:1]


def test_each_epoch_has_its_own_order_also_in_persistent_workers(make):
    data, expected = make(seed=7), make(seed=7)
    loader = DataLoader(data, 4, num_workers=2, persistent_workers=True)
    orders = []
    for epoch in range(2):
        data.set_epoch(epoch)
        expected.set_epoch(epoch)
        orders.append(torch.cat(list(loader)).tolist())
        assert orders[-1] == list(expected)
    assert orders[0] != orders[1] and orders[0] != list(make(seed=8))
    assert list(make(shuffle=False)) == sorted(range(FILES), key=str)


@pytest.mark.parametrize("before, after", [(0, 2), (2, 0), (2, 1)])
def test_a_loop_resumes_twice_after_its_last_batch(make, before, after):
    data = make()
    data.set_epoch(3)
    expected, received, state = epoch_of(data), [], None
    for workers, steps in ((before, 3), (after, 2), (before, 99)):
        data = make()
        if state:
            data.load_state_dict(json.loads(state))
        data.set_epoch(3)
        for step, batch in zip(range(steps), DataLoader(data, 4, num_workers=workers)):
            received.append(batch.tolist())
            state = json.dumps(data.state_dict(batches=step + 1) if workers else data.state_dict())
    assert received == expected
    data.set_epoch(4)
    assert len(sum(epoch_of(data, num_workers=before), [])) == FILES


def test_a_state_that_would_be_wrong_is_refused(make):
    data = make()
    epoch_of(data, num_workers=1)
    with pytest.raises(RuntimeError, match="batches="):
        data.state_dict()
    for name, options in (("seed", {"seed": 1}), ("paths_sha256", {"select": lambda path: "7.txt" not in path})):
        with pytest.raises(ValueError, match=name):
            make(**options).load_state_dict(data.state_dict(batches=1))


def test_each_worker_resumes_from_its_own_state_as_in_a_stateful_data_loader(make):
    """The calls are those of torchdata 0.11: in each worker load_state_dict, then iter, and state_dict at any time."""
    for worker in range(2):
        with mock.patch("torch.utils.data.get_worker_info", return_value=mock.Mock(id=worker, num_workers=2)):
            data, resumed = make(), make()
            data.set_epoch(1)
            expected, items = list(data), iter(data)
            assert data.state_dict()["taken"] == 0
            received = [next(items) for _ in range(8)]
            resumed.load_state_dict(data.state_dict())
            assert received + list(resumed) == expected
            # After a finished epoch the loader restores the state, discards that iterator, and makes another.
            resumed.set_epoch(2)
            data.set_epoch(2)
            resumed.load_state_dict({**data.state_dict(), "epoch": 1, "workers": 2, "worker": worker, "taken": 99})
            iter(resumed)
            assert list(resumed) == list(data) != expected


def test_the_release_stays_until_the_data_set_is_gone(client):
    directory = f"/datasets/{uuid.uuid4()}"
    v1 = publish(client, directory, "v1")
    data = FileDataset(directory, "latest", batch_size=1, client=client, select=lambda path: path.endswith(".txt"))
    publish(client, directory, "v2")
    client.delete_release(directory, "v1")
    copy = pickle.loads(pickle.dumps(data))  # as for a worker that is spawned
    assert [content[:2] for _, content in copy] == [b"v1"] * FILES
    with pytest.raises(ValueError, match=v1.id):
        FileDataset(directory, "latest", batch_size=1, client=client).load_state_dict(data.state_dict())
    with mock.patch.object(client, "_give_up", wraps=client._give_up) as give_up:
        del data
        gc.collect()
    assert v1.id in [call.kwargs["id"] for call in give_up.call_args_list]


def test_content_is_verified_against_an_id_and_fetched_in_limited_groups(client):
    directory = f"/datasets/{uuid.uuid4()}"
    data = FileDataset(directory + "/train", publish(client, directory, "v1").id, batch_size=1, client=client)
    with mock.patch("tiercel.torch.GROUP_BYTES", 50), mock.patch.object(_gather, "_ask", wraps=_gather._ask) as ask:
        assert len(list(data)) == FILES
    assert all(len(call.args[1]) <= 50 // len("v1 0") for call in ask.call_args_list) and ask.call_count == 5
    with mock.patch.object(_gather, "entries", return_value=iter([b"forged"])), pytest.raises(tiercel.Corrupt):
        list(data)
