"""A training loop that saves its checkpoints as releases, and resumes from the latest one. See README.md."""

import argparse
import contextlib
import gc

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch.distributed.checkpoint._fsspec_filesystem import FsspecReader
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict

import tiercel

client = tiercel.Client()


def from_rank_0(value):
    """Returns the value that rank 0 has passed, on every rank."""
    box = [value]
    dist.broadcast_object_list(box)
    return box[0]


def state_of(model, optimizer, step):
    model_state, optimizer_state = get_state_dict(model, optimizer)
    return {"model": model_state, "optimizer": optimizer_state, "step": step}


def save(directory, model, optimizer, step):
    """Rank 0 opens the release, and all ranks write into it. It is published when rank 0 leaves the block."""
    with client.release(directory, f"step-{step}") if dist.get_rank() == 0 else contextlib.nullcontext() as staging:
        url = from_rank_0(staging and staging.url)
        dcp.save(state_of(model, optimizer, step), checkpoint_id=url)  # returns when all ranks have written


def resume(directory, model, optimizer):
    """Loads the current release and returns its step, or 0 if there is none."""
    with contextlib.ExitStack() as stack:
        # Only rank 0 resolves "latest", so all ranks load the same release.
        release = None
        if dist.get_rank() == 0 and client.releases(directory):
            release = stack.enter_context(client.lease(directory, "latest"))
        release = from_rank_0(release)
        if release is None:
            return 0
        state = state_of(model, optimizer, 0)
        dcp.load(state, storage_reader=FsspecReader("tiercel:/" + release.directory, release=release.id))
        dist.barrier()  # the lease lasts until all ranks have read
    set_state_dict(model, optimizer, model_state_dict=state["model"], optim_state_dict=state["optimizer"])
    return state["step"]


def train(args):
    rank = dist.get_rank()
    torch.manual_seed(0)
    layers = torch.nn.Sequential(torch.nn.Linear(16, 64), torch.nn.ReLU(), torch.nn.Linear(64, 1))
    model = torch.nn.parallel.DistributedDataParallel(layers)
    optimizer = torch.optim.AdamW(model.parameters(), lr=0.01)

    done = resume(args.directory, model, optimizer)
    if rank == 0:
        client.keep_releases(args.directory, 3)
        print(f"starting after step {done}", flush=True)
    for step in range(done + 1, args.steps + 1):
        x = torch.randn(32, 16, generator=torch.Generator().manual_seed(step * dist.get_world_size() + rank))
        loss = torch.nn.functional.mse_loss(model(x), x.sum(1, keepdim=True))
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        if step % args.save_every == 0:
            save(args.directory, model, optimizer, step)
            if rank == 0:
                print(f"published step-{step}, loss {loss.item():.6f}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--directory", default="/models/example/")
    parser.add_argument("--steps", type=int, default=100, help="the step at which training ends")
    parser.add_argument("--save-every", type=int, default=10)
    args = parser.parse_args()

    dist.init_process_group("gloo")
    train(args)
    # The model must be freed before the group. Otherwise its destructor waits for gloo's threads while it holds the
    # interpreter lock, which they may need, and the process never exits (seen with PyTorch 2.13).
    gc.collect()
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
