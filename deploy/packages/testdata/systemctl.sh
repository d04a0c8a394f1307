#!/bin/bash
# Stands in for systemctl in cluster.sh: it runs a unit's command, with the unit's user and environment file.
set -eu
unit=${*: -1}
unit=${unit%.service}

value() {
	sed -n "s/%N/$unit/g; s/^$1=-\?//p" "/usr/lib/systemd/system/$unit.service"
}

running() { [ -e "/run/$unit.pid" ] && ! flock -n "/run/$unit.pid" true; }

case " $* " in
*' start '*)
	! running || exit 0
	user=$(value User)
	read -ra command < <(value ExecStart)
	mapfile -t variables < <(cat "$(value EnvironmentFile)" 2>/dev/null)
	[ -z "$(value StateDirectory)" ] ||
		install -d -o "$user" -m "$(value StateDirectoryMode)" "/var/lib/$(value StateDirectory)"
	exec 9>"/run/$unit.pid"
	flock 9 # until the node exits
	env -i -C / JOURNAL_STREAM=1:1 "${variables[@]}" setpriv --reuid "$user" --regid "$user" --clear-groups \
		"${command[@]}" >>/run/journal 2>&1 &
	echo $! >&9
	;;
*' stop '*) ! running || { kill "$(<"/run/$unit.pid")" && flock "/run/$unit.pid" true; } ;;
*' show '*) if running; then echo running; else echo auto-restart; fi ;;
*' is-active '*) running ;;
*' enable --now '*) "$0" enable "$unit" && "$0" start "$unit" ;;
*' enable '*) touch "/run/$unit.enabled" ;;
*) [ "$1" = daemon-reload ] ;;
esac
