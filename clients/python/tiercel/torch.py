"""PyTorch: arrays and files of the store as data sets."""

from __future__ import annotations

import dataclasses
import hashlib
from typing import Any, Callable, Dict, Iterator, List, Optional, Tuple

import torch
import torch.distributed
import torch.utils.data

from . import _gather
from ._epoch import Position, order_of
from ._fs_release import Pins
from .client import Client
from .errors import NotFound

GROUP_BYTES = 16 << 20  # of the files that a worker fetches together and holds in memory, unless one file has more


class ArrayDataset(torch.utils.data.Dataset):  # type: ignore[misc, type-arg]
    """The rows of one or more .npy files of the same length, as in `ArrayDataset("/train/x.npy", "/train/y.npy")`.

    An item is a tensor, or a tuple of tensors if there are several files. Rows are read when a DataLoader asks for
    them, in any number of workers; a whole batch travels with few requests. `transform` is applied to each item.
    """

    def __init__(
        self, *paths: str, client: Optional[Client] = None, transform: Optional[Callable[[Any], Any]] = None
    ) -> None:
        client = client or Client()
        self.arrays = [client.open_array(path) for path in paths]
        self.transform = transform
        if len({len(a) for a in self.arrays}) != 1:
            raise ValueError(f"the arrays must have the same number of rows: {self.arrays}")

    def __len__(self) -> int:
        return len(self.arrays[0])

    def __getitem__(self, index: int) -> Any:
        return self.__getitems__([index])[0]

    def __getitems__(self, indices: List[int]) -> List[Any]:
        """Returns several items. A DataLoader of torch 2 asks for a whole batch in this way."""
        columns = [torch.from_numpy(array[list(indices)]) for array in self.arrays]
        items = list(columns[0]) if len(columns) == 1 else list(zip(*columns))
        return [self.transform(item) for item in items] if self.transform else items


class FileDataset(torch.utils.data.IterableDataset):  # type: ignore[misc, type-arg]
    """The files below a directory, as one release has them: `FileDataset("/datasets/images", "v3", batch_size=64)`.

    An item is `(path, content)`, or what `transform(path, content)` returns. Many files travel in one request.

    release     a name, a tag, an id or "latest". It is resolved once, and leased until the data set is garbage
                collected. `release_id` has the result. With an id, all content is verified against it
    batch_size  that of the DataLoader. Workers divide the files in whole batches
    select      takes a path, and returns whether the file belongs to the data set
    shuffle, seed   the order depends only on them, the files and the epoch. Call `set_epoch` before each epoch
    rank, world_size   by default those of torch.distributed, if it is initialized. All ranks get equally many files
    drop_last   achieves that by leaving out the last files of an epoch, instead of repeating its first ones

    torchdata's StatefulDataLoader saves and restores the position by itself. With a DataLoader, see `state_dict`.
    """

    def __init__(
        self,
        directory: str,
        release: str,
        *,
        batch_size: int,
        select: Optional[Callable[[str], bool]] = None,
        transform: Optional[Callable[[str, bytes], Any]] = None,
        shuffle: bool = True,
        seed: int = 0,
        rank: Optional[int] = None,
        world_size: Optional[int] = None,
        drop_last: bool = False,
        client: Optional[Client] = None,
    ) -> None:
        distributed = torch.distributed.is_available() and torch.distributed.is_initialized()
        self.rank = rank if rank is not None else torch.distributed.get_rank() if distributed else 0
        self.world_size = world_size or (torch.distributed.get_world_size() if distributed else 1)
        if batch_size < 1 or not 0 <= self.rank < self.world_size:
            raise ValueError(f"batch_size={batch_size}, or rank={self.rank} of {self.world_size}, is out of range")
        self.batch_size, self.shuffle, self.seed, self.drop_last = batch_size, shuffle, seed, drop_last
        self.transform = transform
        self._client = client or Client()
        self._lease: Optional[Pins] = Pins(self._client, release)
        prefix = directory.rstrip("/") + "/"
        with self._lease.release_of(prefix) as release_id:
            self._pinned = self._client._pinned(prefix, release_id)
            if self._pinned:  # a second listing would not be verified
                sizes = {path: f.size_bytes for path, f in self._pinned.files.items() if path.startswith(prefix)}
            else:
                sizes = {f.path: f.size_bytes for f in self._client.list(prefix, release=release_id)}
        self.release_id = str(release_id)
        self.paths = sorted(filter(select, sizes))
        if not self.paths:
            raise NotFound(f"the release {release} has no {'selected ' if select else ''}files below {prefix}")
        self._sizes = [sizes[path] for path in self.paths]
        self._paths_sha256 = hashlib.sha256("\0".join(self.paths).encode()).hexdigest()
        # Persistent workers keep their copy of the data set, so these two are in memory that all copies share.
        self._epoch = torch.zeros((), dtype=torch.int64).share_memory_()
        self._in_workers = torch.zeros((), dtype=torch.bool).share_memory_()  # the newest iteration ran there
        self._loaded: Optional[Position] = None  # where the next iteration begins
        self._position: Optional[Position] = None  # of the newest iteration in this process

    def __getstate__(self) -> Dict[str, Any]:
        return {**self.__dict__, "_lease": None}  # the process that has made the data set renews it

    def __len__(self) -> int:
        """Returns how many files this rank gets in a whole epoch."""
        return self._beginning().length(len(self.paths), self.drop_last)

    def set_epoch(self, epoch: int) -> None:
        """Selects the order of the next iterations. A loaded state remains in effect only if it is of this epoch."""
        if self._loaded and self._loaded.epoch != epoch:
            self._loaded = None
        if int(self._epoch) != epoch:
            self._position = None
            self._in_workers.fill_(False)
        self._epoch.fill_(epoch)

    def state_dict(self, batches: Optional[int] = None) -> Dict[str, Any]:
        """Returns the position in the epoch, as plain values. All ranks have the same one after equally many batches.

        The workers of a DataLoader run ahead of the training loop, in other processes. With workers, pass `batches`:
        how many the loop has received since it began or resumed the epoch.
        """
        elsewhere = bool(self._in_workers) and not torch.utils.data.get_worker_info()
        if elsewhere and batches is None:
            raise RuntimeError("the position is in the workers; pass batches=, or use torchdata's StatefulDataLoader")
        position = self._loaded or (None if elsewhere else self._position) or self._beginning()
        if batches is not None:
            first = position.resumed_by(self._beginning()) if self._loaded else position
            position = first.after(batches * self.batch_size)
        return {**self._identity(), **dataclasses.asdict(position)}

    def load_state_dict(self, state: Dict[str, Any]) -> None:
        """Makes the next iteration continue `state["epoch"]`. Call it before a DataLoader starts its workers.

        Raises ValueError if the state is of another release or order. The numbers of ranks and workers and the batch
        size may differ, except in the states that a StatefulDataLoader with several workers has collected.
        """
        for name, own in self._identity().items():
            if state[name] != own:
                raise ValueError(f"the state has {name}={state[name]!r}, and this data set {own!r}")
        self._loaded = Position(**{field.name: state[field.name] for field in dataclasses.fields(Position)})

    def __iter__(self) -> Iterator[Any]:
        # This is no generator: a StatefulDataLoader asks for the state before the first item, and after a finished
        # epoch it discards the iterator that has taken the loaded state.
        position = self._beginning()
        worker = torch.utils.data.get_worker_info()
        if worker:
            position.workers, position.worker = worker.num_workers, worker.id
        if self._loaded:
            position = self._loaded.resumed_by(position)
        self._loaded, self._position = None, position
        self._in_workers.fill_(worker is not None)
        return self._items(position)

    def _beginning(self) -> Position:
        return Position(int(self._epoch), 0, self.world_size, self.batch_size)

    def _identity(self) -> Dict[str, Any]:
        """Returns what determines the order, apart from the epoch."""
        files = {"release": self.release_id, "paths_sha256": self._paths_sha256}
        return {**files, "shuffle": self.shuffle, "seed": self.seed}

    def _items(self, position: Position) -> Iterator[Any]:
        order = order_of(len(self.paths), self.shuffle, self.seed, position.epoch)
        for group in self._groups(position.rest(order, self.rank, self.drop_last)):
            for path, content in self._fetch(group):
                item = self.transform(path, content) if self.transform else (path, content)
                position.taken += 1  # before the yield, because the state is saved while this generator is suspended
                yield item

    def _groups(self, files: List[int]) -> Iterator[List[str]]:
        group: List[str] = []
        size = 0
        for i in files:
            if group and (len(group) == _gather.PATHS or size + self._sizes[i] > GROUP_BYTES):
                yield group
                group, size = [], 0
            group.append(self.paths[i])
            size += self._sizes[i]
        if group:
            yield group

    def _fetch(self, paths: List[str]) -> List[Tuple[str, Any]]:
        """Reads the response to its end. Otherwise a slow training loop would hold the node's memory, or time out."""
        return list(_gather.read_many(self._client._calls, paths, False, None, self.release_id, lambda _: self._pinned))
