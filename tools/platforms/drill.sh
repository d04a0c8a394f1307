#!/bin/bash
# drill.sh [DRILL...] installs what the drills need, builds the packages, and runs each drill in its own box.
# See README.md.
set -euo pipefail
cd "$(dirname "$0")/../.."
here=tools/platforms lab=$PWD/bin/platforms

missing() {
	.ci/missing "systemd, Compose and Kubernetes" "$1"
	exit
}

[ "$(uname -sm)" = 'Linux x86_64' ] || missing "Linux on amd64"
unshare --mount --net --pid --cgroup --fork true 2>/dev/null || missing "root and namespaces"
[ -w /sys/fs/cgroup/memory/cgroup.procs ] || missing "version 1 of control groups"
[ -w /dev/loop-control ] || missing "loop devices"
for tool in debootstrap ip micromamba mkfs.ext4; do
	command -v "$tool" >/dev/null || missing "$tool"
done

$here/prepare.sh tree "$lab/tree"
[ -n "${KUBERNETES_ENV:-}" ] || $here/prepare.sh kubernetes "$lab/kubernetes"
$here/prepare.sh previous "$lab/previous"
make -s packages ARCH=amd64 >/dev/null
# Debian's containerd is too old for image volumes, and no package has the conformance suite.
go -C .ci/oci build -o "$lab/oci/" tool
if [[ " ${*:-images} " == *" images "* ]]; then
	export ML_ENV=${ML_ENV:-$PWD/bin/ml}
	make -s ml-env ML_ENV="$ML_ENV"
fi

# run DRILL... runs drills in turn, also after a failure.
run() {
	local status=0 drill
	for drill; do
		$here/box.sh timeout 25m "/current/$here/$drill.sh" </dev/null >"$lab/$drill.log" 2>&1 || {
			status=1
			cat "$lab/$drill.log"
		}
		grep -a '^--- ' "$lab/$drill.log" | sed "s/^---/$drill:/"
	done
	return $status
}

if [ $# != 0 ]; then
	run "$@"
	exit
fi
# The drills mostly wait, and that of Kubernetes takes as long as the others together.
(
	trap - INT # background commands ignore Ctrl-C by default
	run kubernetes
) &
status=0
run compose installer systemd images || status=1
wait $! && exit $status
