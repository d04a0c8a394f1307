"""Four writers append to one Delta Lake table, with no lock service."""

import concurrent.futures
import os

import deltalake
import pyarrow

TABLE = f"s3://{os.environ['BUCKET']}/table"


def append(row):
    retries = deltalake.CommitProperties(max_commit_retries=99)
    deltalake.write_deltalake(TABLE, pyarrow.table({"id": [row]}), mode="append", commit_properties=retries)


append(0)
with concurrent.futures.ThreadPoolExecutor(4) as pool:
    list(pool.map(append, range(1, 33)))
rows = deltalake.DeltaTable(TABLE).to_pyarrow_table()["id"].to_pylist()
assert sorted(rows) == list(range(33)), rows

# A process that exits right after this read can abort with "terminate called without an active exception", because
# threads of the libraries outlive the interpreter (https://github.com/delta-io/delta-rs/issues/2184). All checks have
# passed here, so the interpreter's shutdown is skipped.
os._exit(0)
