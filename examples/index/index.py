"""Keeps a LanceDB table equal to a directory of text documents. See README.md."""

import argparse
import hashlib
import math
import os
import pathlib
import zlib

import lancedb
import pyarrow as pa

import tiercel

DIMENSIONS = 64
BATCH_FILES = 256
DOCUMENT_BYTES = 64 << 10  # only the beginning of a larger file is indexed
SCHEMA = pa.schema(
    {
        "key": pa.string(),
        "path": pa.string(),
        "digest": pa.string(),  # of the text
        "text": pa.string(),
        "vector": pa.list_(pa.float32(), DIMENSIONS),
    }
)


def embed(text):
    """REPLACE THIS with your model. It only counts words, so that the example needs no download."""
    vector = [0.0] * DIMENSIONS
    for word in text.lower().split():
        vector[zlib.crc32(word.encode()) % DIMENSIONS] += 1
    length = math.sqrt(sum(x * x for x in vector)) or 1
    return [x / length for x in vector]


def sha256(text):
    return hashlib.sha256(text.encode()).hexdigest()


def read(client, paths):
    """Yields each path with its content, or with None if the file is gone or cannot be indexed."""
    done = 0
    while done < len(paths):
        try:
            for path, content in client.read_many(paths[done:], missing_ok=True, end=DOCUMENT_BYTES):
                yield path, content
                done += 1
        # One file, such as one with a customer's key (SSE-C), must not block all later changes.
        except tiercel.InvalidArgument as error:
            print("skipping", error, flush=True)
            yield paths[done], None
            done += 1


class Index:
    """A table with one row for each document. Its key is a hash, because a path could break the SQL of a filter."""

    def __init__(self, folder):
        self.table = lancedb.connect(folder).create_table("documents", schema=SCHEMA, exist_ok=True)
        rows = self.table.search().select(["path", "digest"]).limit(len(self.table) + 1).to_list()
        self.digests = {row["path"]: row["digest"] for row in rows}

    def update(self, client, paths):
        """Makes the rows of these paths equal to the files as they are now. It is harmless to repeat this."""
        rows, gone = [], []
        # A file may have changed again since its event, or be gone, so the type of the event does not matter.
        for path, content in read(client, sorted(paths)):
            if content is None:
                gone.append(path)
                continue
            text = content.decode(errors="replace")
            digest = sha256(text)
            if digest != self.digests.get(path):  # embedding is expensive, and a listing repeats every file
                rows.append({"key": sha256(path), "path": path, "digest": digest, "text": text, "vector": embed(text)})
        if rows:
            upsert = self.table.merge_insert("key").when_matched_update_all().when_not_matched_insert_all()
            upsert.execute(pa.Table.from_pylist(rows, SCHEMA))
            self.digests.update((row["path"], row["digest"]) for row in rows)
        self.delete([path for path in gone if path in self.digests])

    def delete(self, paths):
        for start in range(0, len(paths), BATCH_FILES):
            keys = ", ".join(f"'{sha256(path)}'" for path in paths[start : start + BATCH_FILES])
            self.table.delete(f"key IN ({keys})")
        for path in paths:
            del self.digests[path]


def save(file, cursor):
    """Replaces the file atomically, so that a crash leaves either the old cursor or the new one."""
    temporary = file.with_suffix(".new")
    temporary.write_text(cursor)
    os.replace(temporary, file)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", help="in Tiercel, with a slash at its end, such as /docs/")
    parser.add_argument("folder", type=pathlib.Path, help="a local folder for the table and the cursor")
    args = parser.parse_args()

    client = tiercel.Client(patience=math.inf)  # reads wait through an outage, as watch does
    index = Index(args.folder)
    cursor_file = args.folder / "cursor"
    pending, unlisted = set(), set()
    for event in client.watch(args.directory, after=cursor_file.read_text() if cursor_file.exists() else None):
        if event.type == "listing_begins":
            print("listing", args.directory, flush=True)
            unlisted = set(index.digests)
        elif event.type == "listing_ends":
            index.delete(sorted(unlisted))
        elif event.type in ("listed", "put", "delete"):
            unlisted.discard(event.path)
            pending.add(event.path)

        if event.type == "checkpoint" or len(pending) >= BATCH_FILES:
            index.update(client, pending)
            pending.clear()
            # The cursor is saved after the writes, so a crash repeats changes instead of losing them.
            if event.cursor:
                save(cursor_file, event.cursor)
                print(len(index.digests), "documents", flush=True)


if __name__ == "__main__":
    main()
