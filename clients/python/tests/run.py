"""Runs the client's tests for `make python`. With CI=true, a test that is skipped for a missing library fails."""

import os
import sys
import unittest

if __name__ == "__main__":
    here = os.path.dirname(os.path.abspath(__file__))
    sys.path.insert(0, os.path.dirname(here))
    result = unittest.main(None, argv=[sys.argv[0], "discover", "-s", here, *sys.argv[1:]], exit=False).result
    skipped = [(test, why) for test, why in result.skipped if why != "needs torch"]  # `make ml` runs those
    for test, why in skipped:
        print(f"NOT RUN: {test}: {why}")
    if not result.wasSuccessful() or not result.testsRun or (skipped and os.environ.get("CI") == "true"):
        sys.exit(1)
