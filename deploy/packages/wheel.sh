#!/bin/sh
# wheel.sh DIR builds the wheel of the Python client into DIR. It needs pip, setuptools and wheel, but no network.
# It builds from a copy, so that neither earlier builds nor the modes of the checkout reach the wheel.
set -eu
umask 022
client=$(dirname "$0")/../../clients/python
copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
mkdir "$copy/tiercel"
(cd "$client" && install -m 644 pyproject.toml README.md "$copy")
install -m 644 "$client"/tiercel/*.py "$client/tiercel/py.typed" "$copy/tiercel"
"${PYTHON:-python3}" -m pip wheel --quiet --no-deps --no-index --no-build-isolation --wheel-dir "$1" "$copy"
