#!/bin/bash
# cluster.sh packages|program|disks runs the commands of the guides as written. It runs in sandbox.sh. Machines 1 to 3
# are nodes and 4 is a client; each has its own address, /etc, /var/lib, /run, /srv and /home.
set -euo pipefail
[ "$0" = /run/tests/cluster.sh ]
trap '[ $? = 0 ] || tail -n 15 /tmp/?/run/journal' EXIT

fail() {
	echo "FAILED: $*" >&2
	exit 1
}

create_machines() {
	rm -rf /etc/tiercel /etc/dpkg/dpkg.cfg.d
	dpkg-deb --extract /run/packages/old/*_"$(dpkg --print-architecture)".deb /tmp/package
	install /run/tests/systemctl.sh /usr/bin/systemctl
	install <(printf '#!/bin/sh\ntail /run/journal\n') /usr/bin/journalctl
	ip link add switch up type bridge
	for m in 1 2 3 4; do
		ip netns add "m$m"
		ip link add "port$m" up master switch type veth peer eth0 netns "m$m"
		printf 'address add 10.0.0.%s/24 dev eth0\nlink set eth0 up\nlink set lo up\n' $m | ip -n "m$m" -batch -
		mkdir -p /tmp/$m/{var/lib/dpkg/{info,updates},run/systemd/system,srv,home}
		touch /tmp/$m/var/lib/dpkg/status
		cp -a /etc /tmp/$m/
		printf '%032d\n' $m >/tmp/$m/etc/machine-id
		cp /run/packages/old/{*.deb,SHA256SUMS,install.sh} /tmp/$m/home
		chown nobody /tmp/$m/home
	done
	echo weights >/tmp/4/home/model.bin
}

# on MACHINE LINE runs a line as root if it has sudo, and otherwise as an ordinary user.
on() {
	local user=nobody
	[[ $2 != *'sudo '* ]] || user=root
	# shellcheck disable=SC2016 # for the inner shell
	ip netns exec "m$1" sh -ec 'for d in etc var/lib run srv home; do mount --rbind /tmp/$0/$d /$d; done; exec "$@"' \
		"$1" env -C /home HOME=/home setpriv --reuid $user sh -ec "${2//sudo /}" </dev/null
}

# rejected MACHINE LINE TEXT requires that a line fails with a text.
rejected() {
	local out
	if out=$(on "$1" "$2" 2>&1) || [[ $out != *"$3"* ]]; then fail "$2 must fail with '$3': $out"; fi
}

await() {
	for _ in {1..180}; do
		if "$@"; then return; fi
		sleep 1
	done
	fail "waited for $*"
}

# printed PATTERN returns the last text of that form that the user has seen.
printed() { grep -hoE "$1" /tmp/screen* | tail -n 1; }

# commands GUIDE HEADING prints the shell blocks of a section.
commands() {
	awk -v want="## $2" '/^## / { here = $0 == want } /^```/ { code = /sh$/; next } here && code' \
		"/tmp/package/usr/share/doc/tiercel/operations/$1"
}

# follow runs lines on the machines that their comments name, and counts them. A pipe or a list counts as several.
follow() {
	local line machines m separators screen
	while read -r line; do
		case $line in
		'# on a client') machines=4 && continue ;;
		'# on '*) machines=$(grep -oP '10\.0\.0\.\K\d' <<<"$line") && continue ;;
		*JOIN_TOKEN*) await printed tiercel_join_ && line=${line/JOIN_TOKEN/$(printed 'tiercel_join_\S+')} ;;
		*USER_TOKEN*) token=$(printed '^tiercel_\S+$') && line=${line/USER_TOKEN/$token} ;;
		*PIN*) line=${line/PIN/$(printed '\b[0-9a-f]{64}\b')} ;;
		esac
		for m in $machines; do
			separators=${line%&} && separators=${separators//[^;|&(\`]/}
			count=$((count + 1 + ${#separators})) && screen=/tmp/screen$((100 + count))
			echo "$count. on $m: $line"
			on "$m" "$line" >$screen 2>&1 || fail "$(<$screen)"
			[[ $line != *'&' ]] || await grep -q '^ready ' $screen
			cat $screen
		done
	done
}

has_voters() { [ "$(on 2 "$1 workers -o json" | grep -oE '"role": ?"(master|voter)"' | wc -l)" = 3 ]; }

has_six_disks() { [ "$(on 3 'sudo tiercel disks' | grep -cE ':/srv/[ab] +healthy')" = 6 ]; }

# check_cluster COMMAND checks the user on each node. COMMAND is how an admin runs the program.
check_cluster() {
	[ "$count" = 8 ] || fail "the guide has $count commands, and promises eight"
	await has_voters "$1"
	on 3 "$1 put SHA256SUMS /models/other/secret"
	for m in 1 2 3; do
		anybody="TIERCEL_SERVER=https://10.0.0.$m:8880 TIERCEL_TLS_CA=ca.crt tiercel"
		trainer="TIERCEL_TOKEN=$token $anybody"
		[ "$(on 4 "$trainer get /models/llm/model.bin -")" = weights ] || fail "the user cannot read at node $m"
		for denied in 'get /models/other/secret -' 'put model.bin /models/llm2' 'rm /models/llm/model.bin' \
			'access token create more --role admin' 'access join-token create'; do
			rejected 4 "$trainer $denied" permission_denied
		done
		rejected 4 "$anybody ls /" unauthenticated
		rejected 4 "curl -fsS --cacert ca.crt https://10.0.0.$m:8890/models/llm/model.bin" 'error: 403'
	done
	rejected 4 "tiercel certs fetch https://10.0.0.1:8880 --pin $(printf '%064d' 1)" 'no CA with this pin'
}

check_local_token() {
	local secret data=/var/lib/tiercel
	secret=$(sed -n 's/^token: //p' /tmp/3$data/local.yaml)
	rejected 3 'tiercel status' 'with sudo'
	rejected 3 'sudo TIERCEL_TOKEN= tiercel status' unauthenticated
	rejected 3 "sudo tiercel status --server https://10.0.0.1:8880 --tls-ca $data/tls/ca.crt" 'a token is needed'
	rejected 4 "$anybody status --token $secret" "only on the node's machine"
	rejected 2 "sudo tiercel status --token $secret" 'not known'
	on 3 'umask 077; mkdir tiercel-data; echo "server: https://10.0.0.4:1" > tiercel-data/local.yaml'
	on 3 'sudo tiercel whoami' || fail "another user has redirected root's command"

	for m in 1 2 3; do on $m 'sudo systemctl stop tiercel'; done
	on 3 'sudo systemctl start tiercel'
	await on 3 'sudo tiercel whoami' # without a quorum
	for m in 1 2; do on $m 'sudo systemctl start tiercel'; done
	await on 4 "$trainer ls /models/llm/"
	rejected 3 "sudo tiercel status --token $secret" 'not known'
}

check_installer() {
	local before join
	join=$(printed 'sudo sh install.sh .*') before=$(cat /tmp/?/run/tiercel.pid /tmp/?/etc/tiercel/*)
	on 1 'sudo sh install.sh . --secure'
	on 2 "$join"
	rejected 2 "${join/10.0.0.1/10.0.0.9}" 'already in a cluster'
	[ "$before" = "$(cat /tmp/?/run/tiercel.pid /tmp/?/etc/tiercel/*)" ] || fail "repeating has changed a node"
	ls /tmp/{1,2,3}/run/tiercel.enabled
	if grep -r tiercel_join_ /tmp/[123]/{etc/tiercel,run}; then fail "the join token was kept or logged"; fi

	# A node loses its certificate.
	on 3 'sudo systemctl stop tiercel; rm -r /var/lib/tiercel/tls'
	rejected 3 "$join" --rejoin
	on 3 "sudo sh install.sh $(on 2 'sudo tiercel access join-token create --rejoin' | cut -d ' ' -f 3-)"

	# The first node loses its disk.
	on 1 'sudo systemctl stop tiercel; rm -r /var/lib/tiercel; systemctl start tiercel'
	await grep -q 'needs --join-token' /tmp/1/run/journal
	rejected 1 'sudo sh install.sh --secure' 'belongs to a cluster'
	on 2 'sudo tiercel access join-token revoke first'
	rejected 1 "${join/10.0.0.1/10.0.0.2}" revoked
	join=$(on 2 'sudo tiercel access join-token create')
	on 1 "sudo sh install.sh ${join#tiercel server}"
	[ "$(on 1 'sudo tiercel get /models/llm/model.bin -')" = weights ] || fail "the node is in another cluster"

	# A single node is secured later.
	follow < <(echo '# on 10.0.0.4' && commands install.md 'One node')
	on 4 'sudo sh install.sh .'
	await on 4 'tiercel put model.bin /kept'
	rejected 4 "sudo sh install.sh ${join#tiercel server}" 'another cluster'
	on 4 'sudo sh install.sh --secure --advertise 10.0.0.4:9000; tiercel get /kept - | cmp - model.bin'
}

create_machines
count=0
case $1 in
packages)
	follow < <(commands install.md 'A cluster')
	check_cluster 'sudo tiercel'
	check_local_token
	check_installer
	;;
program)
	cp /tmp/package/usr/bin/tiercel /usr/bin/
	follow < <(
		commands install.md 'A cluster without packages'
		echo 'tiercel access ca show'
		commands install.md 'A cluster' | sed -n '/on a client/,$p'
	)
	check_cluster tiercel
	;;
disks)
	for disk in /tmp/{1,2,3}/srv/{a,b} /tmp/4/srv/a; do mount -t tmpfs -o X-mount.mkdir,mode=755 none "$disk"; done
	/tmp/package/usr/bin/tiercel license issue --level enterprise >/tmp/1/home/license.txt
	follow < <(commands many-disks.md 'Set up')
	await has_voters 'sudo tiercel'
	on 1 'sudo systemctl stop tiercel; sh install.sh --disk /srv/a --disk /srv/b --secure'
	await has_six_disks
	on 3 'sudo systemctl stop tiercel; rm -r /var/lib/tiercel'
	on 3 "sudo sh install.sh $(on 2 'sudo tiercel access join-token create --rejoin' | cut -d ' ' -f 3-)"
	await has_six_disks
	[ "$(on 3 'sudo tiercel disks' | grep -c :/srv/)" = 6 ] || fail "the node did not get its disks back"
	rejected 1 'sudo sh install.sh --disk /srv/c --secure' 'tiercel disks add'
	rejected 4 'sudo sh install.sh . --disk /srv/b --secure' 'no disk is mounted'
	rejected 4 'sudo touch /srv/a/photo; sh install.sh --disk /srv/a --secure' 'use an empty file system'
	[ "$(stat -c %u /tmp/4/srv/a)" = 0 ] || fail "a rejected disk has changed its owner"
	;;
esac
