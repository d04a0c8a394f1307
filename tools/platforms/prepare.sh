#!/bin/bash
# prepare.sh tree|kubernetes|previous DIR installs one thing that the drills need, unless DIR has it already.
set -euo pipefail
root=$(realpath "$(dirname "$0")/../..")
dir=$2

debian=(systemd systemd-sysv systemd-container dbus sudo iproute2 iptables conntrack procps curl jq openssl e2fsprogs
	busybox-static podman runc netavark aardvark-dns containerd containernetworking-plugins dnsmasq-base skopeo
	docker-registry)
conda=(kubernetes-{server,node,client}'=1.34' kubernetes-helm etcd docker-compose)
previous=$(sed -n 's/^\tRelease *= "\(.*\)"/\1/p' "$root/tools/reference/release.go")
commit=$(sed -n 's/^\tCommit *= "\(.*\)"/\1/p' "$root/tools/reference/release.go")

# The root file system of the box and of its machines. debootstrap's mounts stay in their own namespace.
install_tree() {
	unshare --mount debootstrap --variant=minbase bookworm "$dir" >/dev/null
	cd "$dir"
	cp /etc/resolv.conf /etc/hosts etc/
	install <(printf '#!/bin/sh\nexit 101\n') usr/sbin/policy-rc.d # start no service
	DEBIAN_FRONTEND=noninteractive chroot . apt-get install -qq -y --no-install-recommends \
		-o Dpkg::Options::=--force-unsafe-io "${debian[@]}" >/dev/null
	chroot . apt-get clean
	rm -f etc/systemd/system/*.wants/{containerd,podman,cni,netavark,docker,apt,e2scrub,fstrim}* \
		var/lib/dbus/machine-id usr/sbin/policy-rc.d etc/cni/net.d/*
	truncate -s 0 etc/machine-id etc/resolv.conf
	echo '127.0.0.1 localhost box' >etc/hosts
}

install_kubernetes() {
	micromamba create -q -y -p "$dir" --override-channels -c conda-forge "${conda[@]}"
}

# The packages, the chart and the guides of the previous release, built by its own Makefile.
install_previous() {
	source=$(mktemp -d)
	trap 'rm -rf "$source"' EXIT
	git -C "$root" archive "$commit" | tar -x -C "$source"
	env -u MAKEFLAGS make -s -C "$source" packages VERSION="$previous" MAINTAINER='Drill <drill@example.com>' >/dev/null
	mkdir -p "$dir"/{bin,deploy/helm}
	cp -r "$source/bin/dist" "$dir/bin"
	cp -r "$source/deploy/helm/tiercel" "$dir/deploy/helm"
	cp -r "$source/docs" "$dir"
}

case $1 in
tree) wanted=${debian[*]} ;;
kubernetes) wanted=${conda[*]} ;;
previous) wanted=$commit ;;
esac
# The record is written last, so an interrupted installation is repeated.
[ "$(cat "$dir/.installed" 2>/dev/null)" != "$wanted" ] || exit 0
echo "installing $dir"
rm -rf --one-file-system "$dir"
mkdir -p "$(dirname "$dir")"
"install_$1"
echo "$wanted" >"$dir/.installed"
