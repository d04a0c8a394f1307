#!/bin/sh
# Installs or upgrades Tiercel from the files that 'make packages' writes. It starts nothing.
set -eu

usage() {
	cat <<EOF
Usage: install.sh [--prefix DIR] SOURCE

SOURCE is a directory or an https:// URL that holds SHA256SUMS and the packages.
The script picks the .deb or .rpm for this machine, verifies its checksum and installs it.
With --prefix it installs only the program, as DIR/bin/tiercel; that needs no root.
EOF
}

fail() {
	echo "install.sh: $*" >&2
	exit 1
}

# fetch NAME copies a file to the work directory, where nobody else can change it after it is verified.
fetch() {
	case $source in
	https://*) curl --fail --silent --show-error --location --proto '=https' --output "$work/$1" "$source/$1" ;;
	*://*) fail "$source is not protected against tampering; use https:// or a directory" ;;
	*) cp -- "$source/$1" "$work/$1" ;;
	esac || fail "cannot get $1 from $source"
}

# suffix prints how the name of the file for this machine ends.
suffix() {
	case $(uname -sm) in
	'Linux x86_64') arch=amd64 ;;
	'Linux aarch64') arch=arm64 ;;
	*) fail "there are no packages for $(uname -sm); build from source with 'make build'" ;;
	esac
	if [ -n "$prefix" ]; then
		echo "_linux_$arch.tar.gz"
	elif [ "$(id -u)" != 0 ]; then
		fail "a package needs root; use sudo, or install only the program with --prefix DIR"
	elif [ -e /etc/debian_version ]; then
		echo "_$arch.deb"
	elif command -v rpm >/dev/null; then
		echo ".$(uname -m).rpm"
	else
		fail "this system uses neither .deb nor .rpm; install only the program with --prefix /usr/local"
	fi
}

main() {
	case $#:${1:-} in
	1:-h | 1:--help) usage && exit ;;
	1:[!-]*) prefix='' source=${1%/} ;;
	3:--prefix) prefix=${2:?--prefix needs a directory} source=${3%/} ;;
	*) usage >&2 && exit 2 ;;
	esac
	suffix=$(suffix)
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	trap 'exit 1' HUP INT TERM

	fetch SHA256SUMS
	grep -E "^[0-9a-f]{64}  tiercel[A-Za-z0-9._+~-]*$suffix\$" "$work/SHA256SUMS" >"$work/wanted" || true
	[ "$(wc -l <"$work/wanted")" = 1 ] || fail "$source/SHA256SUMS must list exactly one file tiercel*$suffix"
	read -r sum name <"$work/wanted"
	fetch "$name"
	[ "$(sha256sum <"$work/$name")" = "$sum  -" ] || fail "$name does not match its checksum; nothing was installed"

	case $name in
	*.deb) dpkg --force-confdef --force-confold --install "$work/$name" ;;
	*.rpm) rpm --upgrade --oldpackage --replacepkgs "$work/$name" ;;
	*)
		tar -xzf "$work/$name" -C "$work" tiercel
		install -D -m 755 "$work/tiercel" "$prefix/bin/tiercel"
		echo "Installed $prefix/bin/tiercel."
		;;
	esac
}

# Called last, so that a truncated download of this script does nothing.
main "$@"
