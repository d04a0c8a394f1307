#!/bin/bash
# emulate.sh arm64|windows is a smoke test of a program for another machine, with TLS and a token.
# Under qemu-user, the arm64 program is the node and the client. Under Wine, the Windows client uses a native node.
set -euo pipefail
cd "$(dirname "$0")/../.."
native=$PWD/bin/tiercel

case ${1:-} in
arm64) emulator=qemu-aarch64 program=bin/linux-arm64/tiercel ;;
windows) emulator=wine program=bin/windows-amd64/tiercel ;;
*) echo "usage: emulate.sh arm64|windows" >&2 && exit 2 ;;
esac

# The namespaces give the node its default ports, and end it and the processes of Wine with this script.
isolate=(unshare --net --pid --mount-proc --kill-child)
if [ $$ != 1 ]; then
	command -v $emulator >/dev/null || exec .ci/missing "the program for $1" $emulator
	"${isolate[@]}" ip link set lo up 2>/dev/null || exec .ci/missing "the program for $1" "root, unshare and ip"
	make -s build $program
	WORK=$(mktemp -d)
	trap 'rm -rf "$WORK"' EXIT
	# Debian's Wine has no preloader to reserve the fixed addresses of Windows, so a randomly placed heap can take one.
	[ "$1" != windows ] || isolate+=(setarch --addr-no-randomize)
	WORK=$WORK timeout --foreground --signal KILL 15m "${isolate[@]}" tools/platforms/emulate.sh "$1"
	exit
fi

ip link set lo up
cp $program "$WORK/tiercel.exe"
cd "$WORK"
trap '[ $? = 0 ] || tail -n 20 node.log' EXIT
set -E
trap 'echo "line $LINENO has failed: $BASH_COMMAND" >&2' ERR
unset "${!TIERCEL_@}"
export LC_ALL=C.UTF-8 WINEPREFIX=$WORK/wine WINEDEBUG=fixme-all WINEDLLOVERRIDES='mscoree,mshtml='
client=("$emulator" ./tiercel.exe)

# start_node PROGRAM... returns when the node is ready.
start_node() {
	"$@" server --secure --data-dir data --capacity 1GiB --advertise 127.0.0.1:8892 >ready 2>>node.log &
	node=$!
	until grep -q '^ready ' ready; do
		kill -0 $node
		sleep 0.5
	done
}

check_files() {
	rm -rf fetched
	# Wine 8 lacks the call with which Go deletes the staging directory of 'get --release'.
	if [ "$1" = wine ]; then
		"$@" get -q /models/llm fetched
	else
		"$@" get -q /models/llm fetched --release v1
	fi
	diff -r files fetched
}

# Go takes random bytes from a library that Wine 8 lacks. This one forwards the call to its older equivalent.
prepare_wine() {
	local library=$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll
	wine wineboot --init
	printf 'EXPORTS\nProcessPrng = advapi32.SystemFunction036\n' >forward.def
	[ -e "$library" ] || ld -m i386pep --shared --entry 0 -o "$library" forward.def
}

[ "$1" != windows ] || prepare_wine
mkdir -p 'files/a directory'
for size in 0 1 70000 40000000; do head -c $size /dev/urandom >"files/a directory/ü $size.bin"; done
touch ready
if [ "$1" = arm64 ]; then start_node "${client[@]}"; else start_node "$native"; fi
TIERCEL_TOKEN=$(TIERCEL_DATA_DIR=data "$native" access token create smoke --cluster --role admin)
export TIERCEL_TOKEN TIERCEL_SERVER=https://127.0.0.1:8880 TIERCEL_TLS_CA=data/tls/ca.crt

"${client[@]}" version
"${client[@]}" status
"${client[@]}" put -q files /models/llm --release v1
check_files "${client[@]}"
check_files "$native"
printf 'a\r\nb\n\032c' | tee bytes | "${client[@]}" put -q - /models/a # what a text mode would change
"${client[@]}" cp /models/a /models/b
"${client[@]}" mv /models/b /models/c
"${client[@]}" rm /models/a
"${client[@]}" get /models/c - | cmp - bytes
if "${client[@]}" get /models/a - 2>error; then exit 1; fi
grep not_found error

if [ "$1" = arm64 ]; then
	# After a crash, a node on amd64 reads the same directory.
	kill -KILL $node
	wait $node || true
	: >ready
	start_node env -u TIERCEL_TLS_CA "$native"
	check_files "${client[@]}"
fi
echo "the program for $1 has passed"
