#!/bin/bash
# The commands of install.md and many-disks.md as written, and the mistakes that install.sh must handle.
# shellcheck source=machines.sh
. "${0%/*}/machines.sh"

# check_cluster COMMAND checks the guide's user on each node. COMMAND is how an admin runs the program.
check_cluster() {
	local m denied token
	[ "$count" = 8 ] || fail "the guide has $count commands, and promises eight"
	token=$(printed '^tiercel_\S+$')
	await holds "$three_voters" on 2 "$1 workers -o json"
	on 3 "$1 put SHA256SUMS /models/other/secret"
	for m in 1 2 3; do
		anybody="TIERCEL_SERVER=https://10.0.0.$m:8880 TIERCEL_TLS_CA=ca.crt tiercel"
		trainer="TIERCEL_TOKEN=$token $anybody"
		on 4 "$trainer get /models/llm/model.bin - | cmp - model.bin"
		for denied in 'get /models/other/secret -' 'put model.bin /models/llm2' 'rm /models/llm/model.bin' \
			'access token create more --role admin' 'access join-token create'; do
			rejected permission_denied on 4 "$trainer $denied"
		done
		rejected unauthenticated on 4 "$anybody ls /"
		rejected 'error: 403' on 4 "curl -fsS --cacert ca.crt https://10.0.0.$m:8890/models/llm/model.bin"
	done
	rejected 'no CA with this pin' on 4 "tiercel security certs fetch https://10.0.0.1:8880 --pin $(printf '%064d' 1)"
}

# copy_program MACHINE installs the program without its package.
copy_program() { root "$1" 'sh install.sh --prefix /usr /releases/current'; }

a_cluster_without_packages() {
	local m
	create_machines current
	for m in 1 2 3 4; do copy_program $m; done
	on 4 'echo weights >model.bin'
	follow "$(
		guide current install.md 'A cluster without packages'
		echo 'tiercel access ca show'
		guide current install.md 'A cluster' 'on a client'
	)"
	check_cluster tiercel
}

a_cluster() {
	create_machines current
	copy_program 4
	on 4 'echo weights >model.bin'
	follow "$(guide current install.md 'A cluster')"
	check_cluster 'sudo tiercel'
}

the_local_token() {
	local secret m data=/var/lib/tiercel
	secret=$(root 3 "sed -n 's/^token: //p' $data/local.yaml")
	rejected 'with sudo' on 3 'tiercel status'
	rejected unauthenticated on 3 'sudo TIERCEL_TOKEN= tiercel status'
	rejected 'a token is needed' admin 3 status --server https://10.0.0.1:8880 --tls-ca $data/tls/ca.crt
	rejected "only on the node's machine" on 4 "$anybody status --token $secret"
	rejected 'not known' admin 2 status --token "$secret"
	on 3 'umask 077; mkdir tiercel-data; echo "server: https://10.0.0.4:1" > tiercel-data/local.yaml'
	root 3 'tiercel whoami' || fail "another user has redirected root's command"
	on 3 'rm -r tiercel-data'

	for m in 1 2 3; do root $m 'systemctl stop tiercel'; done
	root 3 'systemctl start --no-block tiercel'
	await admin 3 whoami # without a quorum
	for m in 1 2; do root $m 'systemctl start --no-block tiercel'; done
	await on 4 "$trainer ls /models/llm/"
	rejected 'not known' admin 3 status --token "$secret"
}

describe_nodes() {
	local m
	for m in 1 2 3; do root $m 'systemctl show --property MainPID tiercel; cat /etc/tiercel/*'; done
}

repeating_changes_nothing() {
	local before m
	join=$(printed 'sudo sh install.sh .*') before=$(describe_nodes)
	on 1 'sudo sh install.sh . --secure'
	on 2 "$join"
	rejected 'already in a cluster' on 2 "${join/10.0.0.1/10.0.0.9}"
	[ "$before" = "$(describe_nodes)" ] || fail "repeating has changed a node"
	for m in 1 2 3; do
		root $m 'systemctl is-enabled tiercel; test ! -e /run/tiercel.env'
		root $m 'cat /etc/tiercel/*; journalctl --unit tiercel' >kept
		if grep tiercel_join_ kept; then fail "the join token was kept or logged"; fi
	done
}

rejoin() { on "$1" "sudo sh install.sh $(admin 2 access join-token create --rejoin | cut -d ' ' -f 3-)"; }

a_lost_certificate() {
	root 3 'systemctl stop tiercel; rm -r /var/lib/tiercel/tls'
	rejected --rejoin on 3 "$join"
	rejoin 3
}

the_first_node_loses_its_data() {
	root 1 'systemctl stop tiercel; rm -r /var/lib/tiercel; systemctl start --no-block tiercel'
	await prints 'needs --join-token' root 1 'journalctl --unit tiercel'
	rejected 'belongs to a cluster' on 1 'sudo sh install.sh --secure'
	admin 2 access join-token rm first
	rejected revoked on 1 "${join/10.0.0.1/10.0.0.2}"
	join=$(admin 2 access join-token create)
	on 1 "sudo sh install.sh ${join#tiercel server}"
	prints '^weights$' admin 1 get /models/llm/model.bin -
}

a_single_node_is_secured_later() {
	follow "$(echo '# on 10.0.0.4' && guide current install.md 'One node')"
	on 4 'sudo sh install.sh .; tiercel put model.bin /kept'
	rejected 'another cluster' on 4 "sudo sh install.sh ${join#tiercel server}"
	root 4 'sh install.sh --secure --advertise 10.0.0.4:9000; tiercel get /kept - | cmp - model.bin'
}

removal_stops_the_node() {
	root 4 'dpkg --purge tiercel; test -s /var/lib/tiercel/node.yaml'
	rejected inactive root 4 'systemctl is-active tiercel'
}

many_disks() {
	create_machines current
	install_with_disks current
	root 1 'systemctl stop tiercel; sh install.sh --disk /srv/a --disk /srv/b --secure'
	await has_disks healthy
	root 3 'systemctl stop tiercel; rm -r /var/lib/tiercel'
	rejoin 3
	await has_disks healthy
	rejected 'tiercel disks add' root 1 'sh install.sh --disk /srv/c --secure'
	rejected 'no disk is mounted' root 4 'sh install.sh . --disk /srv/b --secure'
	mount_disks 4
	rejected 'use an empty file system' root 4 'touch /srv/a/photo; sh install.sh --disk /srv/a --secure'
	prints '^root$' root 4 'stat -c %U /srv/a'
}

steps a_cluster the_local_token repeating_changes_nothing a_lost_certificate the_first_node_loses_its_data \
	a_single_node_is_secured_later removal_stops_the_node many_disks a_cluster_without_packages
