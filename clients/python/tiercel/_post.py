"""Stores one batch: what may succeed later is sent again, and the rest is told item by item."""

from __future__ import annotations

from typing import Callable, Dict, List, Optional, Tuple

from ._calls import Backoff, Calls
from ._records import Batch
from .errors import AMBIGUOUS, NOTHING_DONE, TiercelError, error_of

Refused = List[Tuple[str, TiercelError]]


def post(
    calls: Calls, batch: Batch, query: Dict[str, str], stored: Callable[[int], None]
) -> Tuple[Refused, Optional[TiercelError]]:
    """Returns the items that were not acknowledged, and an error if the server cannot be written to any more.

    `stored` hears how many were acknowledged. Sending a batch twice does no harm: the same content goes to the same
    paths.
    """
    refused: Refused = []
    backoff = Backoff(calls.settings.patience)
    while True:
        try:
            batch, last = _attempt(calls, batch, query, stored, refused)
            if not batch.names:
                return refused, None
            backoff.wait(last)
        except TiercelError as e:
            return refused + [(name, e) for name in batch.names], e


def _attempt(
    calls: Calls, batch: Batch, query: Dict[str, str], stored: Callable[[int], None], refused: Refused
) -> Tuple[Batch, TiercelError]:
    """Returns the items that should be sent again, and the error of one of them."""
    headers = {"Content-Type": "application/vnd.tiercel.records"}
    answer = calls.json("POST", "/batch", batch.body, query={**query, "answer": "failures"}, headers=headers)
    last = TiercelError("the server did not answer for every item")
    if answer["stored"] + len(answer["items"]) != len(batch):
        return batch, last
    rest = []
    for item in answer["items"]:
        error = error_of(item["status"], item["error"])
        if error.code in NOTHING_DONE or error.code in AMBIGUOUS:
            last = error
            rest.append(item["index"])
        else:
            refused.append((batch.names[item["index"]], error))
    stored(answer["stored"])
    return batch.only(rest), last
