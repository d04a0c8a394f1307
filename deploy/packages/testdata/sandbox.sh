#!/bin/sh
# sandbox.sh DIR COMMAND... runs a command in a throwaway overlay of this machine's root, without its network or
# processes. DIR appears as /run/packages, and this directory as /run/tests.
set -eu
[ $$ = 1 ] || exec unshare --mount --net --pid --kill-child "$0" "$@"

mkdir -p "$1/sandbox"
mount -t tmpfs tmpfs "$1/sandbox"
root=$1/sandbox/root
mkdir "$root" "$root.upper" "$root.work"
mount -t overlay -o "lowerdir=/,upperdir=$root.upper,workdir=$root.work" overlay "$root"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/run"
mount -t tmpfs tmpfs "$root/tmp"
mount --rbind /dev "$root/dev"
mount -o bind,ro,X-mount.mkdir "$1" "$root/run/packages"
mount -o bind,ro,X-mount.mkdir "$(dirname "$0")" "$root/run/tests"
ip link set lo up
shift
exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/tmp LC_ALL=C.UTF-8 chroot "$root" "$@"
