"""The order and the division of an epoch, which need neither torch nor a server."""

import itertools
import unittest

from tiercel._epoch import Position, order_of


def batches(order, rank, position, drop_last=False):
    """Returns the batches of a rank as a DataLoader delivers them: one of each worker in turn."""
    size, each = position.batch_size, []
    for worker in range(position.workers):
        position.worker = worker
        files = position.rest(order, rank, drop_last)
        each.append([files[at : at + size] for at in range(0, len(files), size)])
    return [batch for turn in itertools.zip_longest(*each) for batch in turn if batch]


class Epoch(unittest.TestCase):
    def test_the_order_depends_on_seed_and_epoch_and_never_changes(self) -> None:
        self.assertEqual(order_of(8, True, 0, 0), [3, 6, 5, 0, 4, 7, 1, 2], "saved states rely on it")
        orders = {tuple(order_of(50, True, seed, epoch)) for seed in (0, 1, 11) for epoch in (0, 1, 11)}
        self.assertEqual(len(orders), 9)
        self.assertEqual({tuple(sorted(order)) for order in orders}, {tuple(order_of(50, False, 1, 1))})

    def test_ranks_get_equally_many_batches_and_together_all_files(self) -> None:
        for files, ranks, workers, size in itertools.product((1, 2, 24, 37), (1, 3), (1, 2, 5), (1, 4)):
            order = order_of(files, True, 0, 0)
            for drop_last, total in ((False, files + -files % ranks), (True, files - files % ranks)):
                with self.subTest((files, ranks, workers, size, drop_last)):
                    got = [batches(order, r, Position(0, 0, ranks, size, workers), drop_last) for r in range(ranks)]
                    self.assertEqual(len({tuple(map(len, of_rank)) for of_rank in got}), 1)
                    dealt = [file for step in zip(*(sum(of_rank, []) for of_rank in got)) for file in step]
                    self.assertEqual(dealt, (order * ranks)[:total])

    def test_other_ranks_and_workers_continue_with_exactly_the_rest(self) -> None:
        order = order_of(54, True, 0, 0)
        received = [file for rank in range(3) for file in sum(batches(order, rank, Position(0, 0, 3, 4, 2))[:3], [])]
        resumed = Position(0, 0, 3, 4).after(3 * 4).resumed_by(Position(9, 0, 2, 5, 3))
        self.assertEqual(resumed.epoch, 0)
        received += [file for rank in range(2) for file in sum(batches(order, rank, resumed), [])]
        self.assertEqual(sorted(received), list(range(54)))

    def test_the_position_of_one_of_several_workers_fits_only_that_worker(self) -> None:
        saved = Position(epoch=2, start=6, world_size=3, batch_size=4, workers=2, worker=1, taken=8)
        self.assertEqual(saved.resumed_by(Position(0, 0, 3, 4, 2, 1)), saved)
        for other in ((2, 4, 2, 1), (3, 5, 2, 1), (3, 4, 3, 1), (3, 4, 2, 0), (3, 4)):
            with self.assertRaisesRegex(ValueError, "worker 1 of 2"):
                saved.resumed_by(Position(0, 0, *other))


if __name__ == "__main__":
    unittest.main()
