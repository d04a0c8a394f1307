"""An epoch of shuffled files, by FileDataset and by threads of GETs: python3 bench_epoch.py [--files N]

It starts three nodes with TLS from bin/tiercel, or $TIERCEL, and needs PyTorch. Both readers run in one process, and
take turns.
"""

import argparse
import contextlib
import os
import random
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from tests import rig
from tiercel.torch import FileDataset

DIRECTORY = "/datasets/bench"


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("--files", type=int, default=20_000)
    options.add_argument("--size", type=int, default=16 << 10, help="of each file, in bytes")
    options.add_argument("--threads", type=int, default=16, help="that send GETs")
    options.add_argument("--rounds", type=int, default=3)
    args = options.parse_args()
    with contextlib.closing(rig.Cluster()) as cluster:
        client = cluster.client()
        with client.release(DIRECTORY, "v1") as release, client.writer(release.path) as writer:
            for i in range(args.files):
                writer.add(f"{i}.bin", os.urandom(args.size))
        dataset = FileDataset(DIRECTORY, "v1", batch_size=64, client=client)

        def batches() -> int:
            return sum(len(content) for _, content in dataset)

        def gets() -> int:
            paths = random.sample(dataset.paths, args.files)
            with ThreadPoolExecutor(args.threads) as pool:
                return sum(pool.map(lambda path: len(client.get(path, release="v1")), paths))

        ratios = []
        for epoch in range(args.rounds):
            dataset.set_epoch(epoch)
            seconds = []
            for read in (batches, gets):
                began = time.perf_counter()
                assert read() == args.files * args.size
                seconds.append(time.perf_counter() - began)
                print(f"{read.__name__:8} {args.files / seconds[-1]:8,.0f} files/s")
            ratios.append(seconds[1] / seconds[0])
        print(f"FileDataset is {statistics.median(ratios):.1f} times as fast")


if __name__ == "__main__":
    main()
