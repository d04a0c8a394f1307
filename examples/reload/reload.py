"""Loads a model, and loads it again whenever its tag moves to another release. See README.md."""

import argparse
import math
import pathlib

import tiercel


def load(folder):
    """REPLACE THIS with your framework's call, such as AutoModel.from_pretrained(folder)."""
    return (folder / "weights.bin").read_bytes()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", help="in Tiercel, such as /models/llm/")
    parser.add_argument("tag", help="such as production, or latest for the current release")
    parser.add_argument("folder", type=pathlib.Path, help="a local folder for the files of the model")
    args = parser.parse_args()
    directory = args.directory.rstrip("/") + "/"

    client = tiercel.Client(patience=math.inf)  # downloads wait through an outage, as watch does
    ref = "main" if args.tag == "latest" else args.tag  # the feed's name for the current release
    loaded_id = None
    may_have_moved = False
    for event in client.watch(directory):
        # A listing means that earlier changes are unknown: at the start, or because the cursor has expired.
        if event.type == "listing_ends" or (event.type == "release" and event.ref == ref):
            may_have_moved = True
        # Waiting for the checkpoint turns several moves in one page into one download.
        if event.type != "checkpoint" or not may_have_moved:
            continue
        may_have_moved = False
        try:
            # This resolves the tag as it is now, which may be later than the event, and fetches only what differs.
            release = client.download_release(directory, args.folder, args.tag)
        except tiercel.NotFound:
            print(f"no release has the tag {args.tag}; waiting", flush=True)
            continue
        if release.id != loaded_id:
            model = load(args.folder)  # a server keeps using the previous model until this assignment
            loaded_id = release.id
            print(f"loaded {release.name}: {len(model)} bytes", flush=True)


if __name__ == "__main__":
    main()
