"""The order of the files in an epoch, and its division among ranks and workers."""

from __future__ import annotations

import dataclasses
import random
from typing import List


def order_of(files: int, shuffle: bool, seed: int, epoch: int) -> List[int]:
    """Returns the indices of all files in the order of an epoch. It is the same in every process."""
    if not shuffle:
        return list(range(files))
    # Python promises the same results in all its versions only for random(), not for shuffle().
    draw = random.Random(f"{seed} {epoch}").random
    return sorted(range(files), key=lambda _: draw())


@dataclasses.dataclass
class Position:
    """How far one worker of a DataLoader has come in an epoch.

    The order from `start` on is dealt to the ranks file by file, and a rank's files to its workers batch by batch. A
    DataLoader takes one batch from each worker in turn, so a rank gets the same batches with any number of workers, and
    what all ranks have received after some steps is a prefix of the order.
    """

    epoch: int
    start: int  # files of the order that all ranks together had received before this iteration
    world_size: int
    batch_size: int
    workers: int = 1
    worker: int = 0
    taken: int = 0  # files that this worker has yielded since

    def length(self, files: int, drop_last: bool) -> int:
        """Returns how many files each rank gets from `start` on."""
        left = max(0, files - self.start)
        return left // self.world_size if drop_last else -(-left // self.world_size)

    def rest(self, order: List[int], rank: int, drop_last: bool) -> List[int]:
        """Returns the files that the worker has still to yield. A rank that would get too few repeats a first one."""
        steps = range(self.length(len(order), drop_last))
        own = (step for step in steps if step // self.batch_size % self.workers == self.worker)
        return [order[(self.start + step * self.world_size + rank) % len(order)] for step in own][self.taken :]

    def after(self, files: int) -> Position:
        """Returns the position at which each rank has received so many files from `start` on."""
        return Position(self.epoch, self.start + files * self.world_size, self.world_size, self.batch_size)

    def resumed_by(self, new: Position) -> Position:
        """Returns the position from which a worker continues. `new` has its number and the present sizes."""
        if self.workers == 1:  # its files are a prefix of the order, so the rest can be divided in any way
            return dataclasses.replace(new, epoch=self.epoch, start=self.after(self.taken).start)
        if dataclasses.replace(new, epoch=self.epoch, start=self.start, taken=self.taken) != self:
            raise ValueError(
                f"the state is that of worker {self.worker} of {self.workers}, with batch_size={self.batch_size} and "
                f"world_size={self.world_size}; resume with the same numbers"
            )
        return dataclasses.replace(self)
