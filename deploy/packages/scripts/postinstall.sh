#!/bin/sh
# Runs after an installation or upgrade, under dpkg and rpm. It never starts the node, which would create a cluster,
# and never restarts it, because automatic upgrades could then stop all nodes at once.
set -e

# Only the service needs the user.
if command -v systemd-sysusers >/dev/null; then
	systemd-sysusers tiercel.conf
fi
[ -d /run/systemd/system ] || exit 0

systemctl daemon-reload || true
if systemctl --quiet is-active tiercel.service; then
	echo "The old program is still running. On one node at a time, run: systemctl restart tiercel"
elif [ -z "${STARTING_TIERCEL:-}" ]; then
	echo "Tiercel is installed and not running."
	echo "  A single node: systemctl enable --now tiercel, then open http://127.0.0.1:8880"
	echo "  A cluster:     install.sh --secure; see /usr/share/doc/tiercel/operations/install.md"
fi
