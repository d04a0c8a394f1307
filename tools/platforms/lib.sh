# shellcheck shell=bash
# What the drills have in common. They run in box.sh.
set -Eeuo pipefail
shopt -s inherit_errexit
[ "$(hostname)" = box ] || { echo "run this with 'make drill-platforms'" >&2 && exit 2; }
trap 'echo "${BASH_SOURCE[0]##*/}:$LINENO: $BASH_COMMAND: status $?" >&2' ERR

fail() {
	echo "FAILED: $*" >&2
	exit 1
}

# steps FUNCTION... runs functions until one fails, and prints the result of each. A drill defines show_logs.
steps() {
	local began
	trap '[ $? = 0 ] || { echo "--- $step FAILED"; show_logs; }' EXIT
	for step; do
		began=$SECONDS
		echo "=== $step"
		"$step"
		echo "--- $step passed in $((SECONDS - began)) s"
	done
	trap - EXIT
}

# await COMMAND... repeats a command until it succeeds. The shell ignores -e in it, so a function must chain with &&.
await() {
	local began=$SECONDS output
	until output=$("$@" 2>&1); do
		[ $((SECONDS - began)) -lt 180 ] || fail "waited for $*: $output"
		[ $((SECONDS - began)) -lt 30 ] || echo "waiting for $((SECONDS - began)) s: ${output: -300}"
		sleep 1
	done
}

# prints PATTERN COMMAND... reports whether a command succeeds, and its output matches a regular expression.
prints() {
	local output
	output=$("${@:2}") && [[ $output =~ $1 ]] && return
	echo "expected '$1' from ${*:2}: $output" >&2
	return 1
}

# rejected TEXT COMMAND... reports whether a command fails with a text.
rejected() {
	local output
	! output=$("${@:2}" 2>&1) && [[ $output == *"$1"* ]] && return
	echo "${*:2} must fail with '$1': $output" >&2
	return 1
}

# holds FILTER COMMAND... reports whether a filter of jq is true for the JSON that a command prints.
holds() {
	local output
	output=$("${@:2}") && jq -e "$1" <<<"$output" >/dev/null && return
	echo "expected $1 from ${*:2}: $output" >&2
	return 1
}

# guide RELEASE PAGE HEADING [TEXT] prints the code blocks of a section, or only those that contain a text.
# RELEASE is current or previous.
guide() {
	awk -v heading="$3" -v text="${4:-}" '
		/^```/ && code { if (here && (text == "" || index(block, text))) { printf "%s", block; found = 1 } }
		/^```/ { code = !code; block = ""; next }
		code { block = block $0 "\n" }
		!code && sub(/^#+ /, "") { here = $0 == heading }
		END { exit !found }' "/$1/docs/operations/$2" || fail "$2 has no such commands under '$3': ${4:-}"
}

version_of() { sed -n 's/.* image: tiercel://p' "/$1/bin/dist/compose.yaml"; }

# runs RELEASE COUNT prints a filter for 'tiercel workers': there are so many, all healthy and with that program.
runs() {
	printf '.workers | map(select(.state != "left"))
		| length == %d and all(.state == "healthy" and (.version | startswith("%s ")))' "$2" "$(version_of "$1")"
}

# shellcheck disable=SC2034 # for the drills
three_voters='[.workers[] | select(.role == "master" or .role == "voter")] | length == 3'

configure_podman() {
	cat >/etc/containers/storage.conf <<-EOF
		[storage]
		driver = "overlay"
		graphroot = "/state/podman"
		runroot = "/run/containers"
	EOF
	cat >/etc/containers/containers.conf <<-EOF
		[containers]
		default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
		log_driver = "k8s-file"
		[network]
		network_backend = "netavark"
		[engine]
		cgroup_manager = "cgroupfs"
		events_logger = "file"
		runtime = "runc"
	EOF
}

# add_files DIR writes new files: small ones, and one of several extents.
add_files() {
	local size
	mkdir -p "$1"
	for size in 0 1 70000 20000000; do head -c $size /dev/urandom >"$1/$size.bin"; done
}

# store_files NAME and check_files use a client, whose command is in the array 'client', and the directory ./files.
store_files() {
	add_files "files/$1"
	# shellcheck disable=SC2154 # set by the drills
	"${client[@]}" put -q "files/$1" /models/files/
}

check_files() {
	rm -rf fetched
	"${client[@]}" get -q /models/files fetched
	diff -r files fetched
}

# try_commands DIR TIERCEL... runs the usual commands with a program in a container, which has no shell and no other
# tool. DIR receives a backup there.
try_commands() {
	local command backups=$1
	shift
	head -c 40M /dev/urandom >sent # large enough for an upload in parts
	"$@" put - /models/inside/a <sent
	"$@" cp /models/inside/a /models/inside/b
	"$@" mv /models/inside/b /models/inside/c
	"$@" rm /models/inside/a
	prints /c "$@" ls /models/inside/
	rejected not_found "$@" get /models/inside/a -
	# kubectl exec can drop the end of a large output and still succeed (kubernetes/kubernetes#124571). So only there,
	# a correct beginning is tried again. Any wrong byte fails at once.
	for _ in $(seq "${TRUNCATED_OUTPUT_TRIES:-1}"); do
		"$@" get /models/inside/c - >received
		cmp -n "$(stat -c %s received)" received sent
		! cmp -s received sent || break
	done
	cmp received sent
	"$@" backup create --to "$backups"
	"$@" backup verify --from "$backups" --read-data 100%
	for command in version ready status whoami workers audit; do "$@" $command; done
}
