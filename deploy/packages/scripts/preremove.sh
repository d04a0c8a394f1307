#!/bin/sh
# Stops the node before a removal, but not before an upgrade. For a removal dpkg passes "remove" and rpm passes 0.
set -e

case $1 in
remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl stop tiercel-backup.timer tiercel-backup.service tiercel.service
	fi
	if command -v systemctl >/dev/null; then
		systemctl --no-reload disable tiercel-backup.timer tiercel.service || true
	fi
	;;
esac
