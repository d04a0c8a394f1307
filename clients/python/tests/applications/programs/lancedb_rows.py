"""Prints the path and the text of each row that examples/index has written to a folder, as JSON."""

import json
import sys

import lancedb
from index import embed

rows = lancedb.connect(sys.argv[1]).open_table("documents").to_arrow().to_pylist()
for row in rows:
    row["text"] = row["text"] or ""  # this version of Lance reads an empty string as null
    assert all(abs(a - b) < 1e-6 for a, b in zip(row["vector"], embed(row["text"]))), row
print(json.dumps([[row["path"], row["text"]] for row in rows]))
