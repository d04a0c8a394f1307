#!/bin/sh
# Deletes nothing, even on a purge: the data stays, and so does the user that owns it.
set -e

case $1 in
remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl daemon-reload || true
	fi
	echo "Tiercel's data directory (by default /var/lib/tiercel), its keys and the user tiercel are kept."
	;;
esac
