#!/bin/bash
# box.sh COMMAND... runs a command in a throwaway machine: an overlay of bin/platforms/tree with its own mounts,
# network, processes and control groups. It has no route out, and cannot change the kernel's global settings.
# Its processes, mounts and loop devices end with its namespaces, even if this script is killed.
#
# /current is the repository, and /previous the previous release. /state is an empty file system, so that the nodes
# there do not depend on how full this machine's disk is.
set -euo pipefail
self=$(realpath "$0")
repository=${self%/tools/*}
lab=$repository/bin/platforms

# The groups are children of the caller's, so the caller's limits hold.
create_groups() {
	local controller path group setting
	while IFS=: read -r _ controller path; do
		controller=${controller#name=}
		group=/sys/fs/cgroup/${controller:-unified}${path%/}/tiercel-box-$$
		mkdir "$group"
		groups+=("$group")
		if [ "$controller" = cpuset ]; then
			for setting in cpus mems; do cat "$group/../cpuset.$setting" >"$group/cpuset.$setting"; done
		fi
	done </proc/self/cgroup
}

clean_up() {
	local group
	trap '' HUP INT TERM
	[ -z "$init" ] || kill -KILL "$init" 2>/dev/null || true
	for group in "${groups[@]}"; do
		for _ in {1..120}; do # a group is busy until its processes have exited
			if find "$group" -depth -type d -delete 2>/dev/null; then break; fi
			sleep 0.5
		done
	done
	rm -rf --one-file-system "$BOX"
}

mount_kernel() {
	local controller dir i
	mount -t proc proc proc
	mount --bind proc/sys proc/sys
	mount --bind proc/sys/net proc/sys/net
	mount -o remount,bind,ro proc/sys
	mount -t sysfs -o ro sysfs sys
	for dir in run dev sys/fs/cgroup; do mount -t tmpfs -o mode=755 tmpfs $dir; done
	cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr,loop-control} dev/
	for i in {0..63}; do mknod "dev/loop$i" b 7 "$i"; done
	mkdir dev/{pts,shm}
	mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
	ln -s pts/ptmx dev/ptmx
	while IFS=: read -r _ controller _; do
		if [ -z "$controller" ]; then
			mount --mkdir -t cgroup2 cgroup2 sys/fs/cgroup/unified
		else
			mount --mkdir -t cgroup -o "${controller/name=/none,name=}" cgroup "sys/fs/cgroup/${controller#name=}"
		fi
	done <proc/self/cgroup
}

enter() {
	mkdir "$BOX"/{upper,work,root}
	mount -t overlay -o "lowerdir=$lab/tree,upperdir=$BOX/upper,workdir=$BOX/work" overlay "$BOX/root"
	cd "$BOX/root"
	mount --mkdir --bind -r "$repository" current
	mount --mkdir --bind -r "$lab/previous" previous
	mount --mkdir --bind -r "${KUBERNETES_ENV:-$lab/kubernetes}" kubernetes
	[ ! -d "${ML_ENV:-}" ] || mount --mkdir --bind -r "$ML_ENV" ml
	mkfs.ext4 -q -O ^has_journal "$BOX/state.img" 20G >/dev/null
	mount --mkdir -o loop,noinit_itable "$BOX/state.img" state
	mount_kernel
	ip link set lo up
	hostname box
	tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
	mkdir host
	pivot_root . host
	cd /state
	export PATH=/usr/sbin:/usr/bin:/kubernetes/bin:/current/bin
	umount --lazy /host
	mount --make-rshared /
	env -i HOME=/root PATH=$PATH LC_ALL=C.UTF-8 "$@" # not exec: this shell reaps the orphans
}

if [ $$ = 1 ]; then
	enter "$@"
	exit
fi

groups=() init=
BOX=$(mktemp -d -t tiercel-box-XXXXXX)
export BOX
trap clean_up EXIT
trap 'exit 1' HUP INT TERM
create_groups
(
	for group in "${groups[@]}"; do echo $BASHPID >"$group/cgroup.procs"; done
	exec setpriv --pdeathsig KILL unshare --mount --net --pid --uts --ipc --cgroup --kill-child "$self" "$@"
) <&0 &
init=$! status=0
wait $init || status=$?
init=
exit $status
