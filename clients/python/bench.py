"""Vectors a second, written and gathered by one process: python3 bench.py [--server URL] [--vectors N]

Wall time says what a user gets; CPU time, of this process and of a server on this machine, says where it goes, and
depends little on what else runs here.
"""

import argparse
import contextlib
import os
import time

import numpy as np

import tiercel
from tests import rig


def cpu_of(pid: int) -> float:
    """Returns the CPU seconds of another process (Linux), or nan."""
    try:
        with open(f"/proc/{pid}/stat") as f:
            fields = f.read().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    except OSError:
        return float("nan")


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("--server", default=None, help="default: start bin/tiercel, or $TIERCEL")
    options.add_argument("--server-pid", type=int, default=0, help="process id of a local server, to see its CPU time")
    options.add_argument("--vectors", type=int, default=50_000)
    options.add_argument("--rounds", type=int, default=5)
    args = options.parse_args()
    if args.server:
        return measure(args)
    with contextlib.closing(rig.Node(plain="the recorded results were measured without TLS")) as node:
        args.server, args.server_pid = node.http, node.process.pid
        measure(args)


def measure(args: argparse.Namespace) -> None:
    c = tiercel.Client(args.server)
    vectors = np.random.default_rng(1).random((args.vectors, 768), np.float32)
    names = [f"{i}.npy" for i in range(args.vectors)]

    def write() -> None:
        with c.writer("/vectors/bench/") as w:
            for name, vector in zip(names, vectors):
                w.add(name, vector)

    def gather() -> None:
        assert (c.gather("/vectors/bench/" + name for name in names) == vectors).all()

    for _ in range(args.rounds):
        for what in (write, gather):
            wall, client, server = time.perf_counter(), time.process_time(), cpu_of(args.server_pid)
            what()
            wall, client, server = (
                time.perf_counter() - wall,
                time.process_time() - client,
                cpu_of(args.server_pid) - server,
            )
            per = 1e6 / args.vectors
            print(
                f"{what.__name__:6} {args.vectors / wall:8,.0f} vectors/s   "
                f"CPU per vector: client {client * per:4.1f} µs, server {server * per:4.1f} µs"
            )


if __name__ == "__main__":
    main()
