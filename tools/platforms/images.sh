#!/bin/bash
# The commands of images.md, with real clients against three nodes with TLS and tokens.
# shellcheck source=lib.sh
. "${0%/*}/lib.sh"
mkdir /state/images
cd /state/images

HOST=storage.example:8880 repository=models/acme/bert pids=()
export TIERCEL_SERVER=https://$HOST TIERCEL_TLS_CA=$PWD/ca.crt SSL_CERT_FILE=$PWD/ca.crt
export HF_ENDPOINT=https://$HOST/hub HF_HUB_DISABLE_PROGRESS_BARS=1

show_logs() { tail -n 8 ./*.log; }

follow() {
	local commands
	commands=$(guide current images.md "$@")
	eval "${commands//sudo /}"
}

python() { HF_TOKEN=$TIERCEL_TOKEN /ml/bin/python "$@"; }

# start_node NUMBER FLAG... starts a node with two unequal disks, whose HTTP port is 8880 for the number 0.
start_node() {
	mkdir -p "cluster/$1"/{data,disk-a,disk-b}
	tiercel server --data-dir "cluster/$1/data" --host "node-$1" --tls-names storage.example \
		--disk "cluster/$1/disk-a,capacity=4GiB" --disk "cluster/$1/disk-b,capacity=2GiB" \
		--http "127.0.0.1:888$1" --rpc "127.0.0.1:899$1" --s3 off "${@:2}" >"node-$1.log" 2>&1 &
	pids[$1]=$!
}

as_operator() { env -u TIERCEL_SERVER -u TIERCEL_TLS_CA TIERCEL_DATA_DIR=cluster/0/data tiercel "$@"; }

start_cluster() {
	local join
	echo '127.0.0.1 storage.example' >>/etc/hosts # containerd uses no TLS for localhost
	tiercel license issue --level enterprise >license.txt
	start_node 0 --secure --license license.txt
	await as_operator status
	cp cluster/0/data/tls/ca.crt .
	join=$(as_operator access join-token create drill -o json | jq -er .token)
	TIERCEL_TOKEN=$(as_operator access token create drill --cluster --role admin)
	export TIERCEL_TOKEN
	start_node 1 --join 127.0.0.1:8990 --join-token "$join"
	start_node 2 --join 127.0.0.1:8990 --join-token "$join"
	await holds "$three_voters" tiercel workers -o json
	TOKEN=$(tiercel access token create puller --grant read:/models/Acme/)
	configure_podman
	containerd --root /state/containerd >containerd.log 2>&1 &
	follow 'Trust the CA' /etc/containers
	follow 'Trust the CA' containerd
}

# The name has a capital, and the weights are in several shards.
push_a_model() {
	python - <<-EOF
		from transformers import BertConfig, BertModel
		model = BertModel(BertConfig(hidden_size=192, intermediate_size=768, num_hidden_layers=4))
		model.push_to_hub("Acme/bert", max_shard_size="3MB")
		model.save_pretrained("original")
	EOF
	tiercel release tag /models/Acme/bert latest v1
	tiercel get -q /models/Acme/bert v1 --release v1
}

# This includes the Raft logs and the catalogs.
stored_bytes() { du -sb cluster | cut -f 1; }

skopeo_copies_it_without_a_second_copy_in_the_cluster() {
	local before size layer
	before=$(stored_bytes) size=$(du -sb v1 | cut -f 1)
	[ "$before" -gt $((3 * size)) ] || fail "the measurement misses the volumes"
	rejected unauthorized skopeo inspect --raw "docker://$HOST/$repository:v1"
	rejected 'invalid username/password' podman login "$HOST" --username anyone --password wrong
	follow 'Pull a release' 'podman login'
	skopeo copy -q --all --preserve-digests "docker://$HOST/$repository:v1" dir:copied
	reference=$(tiercel release show /models/Acme/bert v1 -o json | jq -er .image.reference)
	[ "$reference" = "$HOST/$repository@$(skopeo manifest-digest copied/manifest.json)" ] || fail "$reference"
	holds '.Tags | index("v1") and index("latest")' skopeo list-tags "docker://$HOST/$repository"
	mkdir unpacked
	for layer in $(layers_of v1); do tar -x -f "copied/${layer#*:}" -C unpacked; done
	diff -r v1 unpacked
	echo "the disks have grown by $(($(stored_bytes) - before)) bytes for a model of $size"
	[ $(($(stored_bytes) - before)) -lt $((3 * size / 100)) ] || fail "more than 1 % of three copies"
	rejected 'accepts no pushes' skopeo copy --all --dest-creds "anyone:$TIERCEL_TOKEN" dir:copied \
		"docker://$HOST/models/acme/pushed:v1"
}

manifest_of() {
	local digest
	digest=$(skopeo inspect --raw "docker://$HOST/$repository:$1" | jq -er '.manifests[0].digest')
	skopeo inspect --raw "docker://$HOST/$repository@$digest"
}

layers_of() { manifest_of "$1" | jq -er '.layers[].digest'; }

the_conformance_suite_passes() {
	local manifests blobs
	manifests="${reference#*@} $(jq -r '.manifests[].digest' copied/manifest.json | xargs)"
	blobs=$(manifest_of v1 | jq -r '.config.digest, .layers[].digest' | xargs)
	OCI_REGISTRY=$HOST OCI_REPO1=$repository OCI_USERNAME=anyone OCI_PASSWORD=$TOKEN \
		OCI_API_PUSH=false OCI_API_REFERRER=false \
		OCI_API_BLOBS_DELETE=false OCI_API_MANIFESTS_DELETE=false OCI_API_TAGS_DELETE=false \
		OCI_RO_DATA_TAGS='v1 latest' OCI_RO_DATA_MANIFESTS=$manifests OCI_RO_DATA_BLOBS=$blobs \
		/current/bin/platforms/oci/conformance >conformance.txt 2>/dev/null || true
	# Without pushes, the suite crashes while it writes its reports, after it has printed the results.
	sed -n '/^OCI Conformance Result/,$p' conformance.txt | grep -v 'Disabled$'
	grep -q '^OCI Conformance Result: Pass' conformance.txt || fail "$(<conformance.txt)"
	[ "$(grep -cE '^  (Tag listing|Blob (get|head)\.|Manifest (get|head)).*Pass$' conformance.txt)" = 7 ] ||
		fail "the suite has skipped a part of the pull"
}

transformers_loads_it_from_the_mounts_of_podman_and_containerd() {
	follow 'Pull a release' 'podman pull'
	ctr images pull --hosts-dir /etc/containerd/certs.d --user "anyone:$TOKEN" "$reference" >ctr.log
	mkdir mounted
	ctr images mount "$reference" mounted
	diff -r v1 mounted
	HF_HUB_OFFLINE=1 python - "$(podman image mount "$HOST/$repository:v1")" mounted <<-EOF
		import sys, torch
		from transformers import AutoModel
		run = lambda path: AutoModel.from_pretrained(path)(torch.tensor([[1, 2, 3]])).last_hidden_state
		assert all(torch.equal(run(path), run("original")) for path in sys.argv[1:])
	EOF
}

podman_builds_on_it() {
	mkdir context
	printf '%s\n' "FROM $HOST/$repository:v1" 'COPY Containerfile /a' 'COPY Containerfile /b' >context/Containerfile
	podman build -q --layers context
}

loopback_bytes() { awk '$1 == "lo:" { print $2 }' /proc/net/dev; }

a_new_configuration_transfers_no_weights() {
	local before
	cp -r v1 v2
	echo >>v2/config.json
	tiercel put -q v2 /models/Acme/bert --release v2
	# This counts all traffic of the box, including heartbeats and the digest job. The smallest shard has over 1 MB.
	before=$(loopback_bytes)
	podman pull -q "$HOST/$repository:v2"
	ctr images pull --hosts-dir /etc/containerd/certs.d --user "anyone:$TOKEN" "$HOST/$repository:v2" >ctr.log
	echo "both pulls caused $(($(loopback_bytes) - before)) bytes of traffic"
	[ $(($(loopback_bytes) - before)) -lt $(($(du -sb v2 | cut -f 1) / 10)) ] || fail "weights were transferred"
	diff -r v2 "$(podman image mount "$HOST/$repository:v2")"
}

a_pull_through_registry_serves_it() {
	cat >proxy.yaml <<-EOF
		version: 0.1
		storage: {filesystem: {rootdirectory: /state/proxy}}
		http: {addr: "127.0.0.1:5000"}
		proxy: {remoteurl: "https://$HOST", username: anyone, password: "$TOKEN"}
	EOF
	docker-registry serve proxy.yaml >proxy.log 2>&1 &
	await curl -fsS http://127.0.0.1:5000/v2/
	skopeo copy -q --all --preserve-digests --src-tls-verify=false "docker://127.0.0.1:5000/$repository:v1" dir:proxied
	diff -r copied proxied
}

hundreds_of_shards_are_mounted() {
	local i
	mkdir -p "many/$(printf 'ü%.0s' {1..100})"
	for i in {1..230}; do { echo "$i" && head -c 1M /dev/zero; } >"many/shard-$i"; done
	echo "a name that begins like bzip2" >many/BZh9
	echo long >"$(echo many/ü*)/name"
	tiercel put -q many /cache/many --release v1
	podman pull -q --creds "anyone:$TIERCEL_TOKEN" "$HOST/cache/many:v1"
	diff -r many "$(podman image mount "$HOST/cache/many:v1")"
	ctr images pull --hosts-dir /etc/containerd/certs.d --user "anyone:$TIERCEL_TOKEN" "$HOST/cache/many:v1" >ctr.log
	mkdir many-mounted
	ctr images mount "$HOST/cache/many:v1" "$PWD/many-mounted" # with many layers, it changes its directory
	diff -r many many-mounted
}

a_public_repository_needs_no_login() {
	podman logout "$HOST"
	rejected unauthorized podman pull "$HOST/$repository:v1"
	python -c "$(guide current public.md 'Make a repository public' update_repo_settings | sed 's|acme/llm|Acme/bert|')"
	await podman pull "$HOST/$repository:v1"
	ctr images pull --hosts-dir /etc/containerd/certs.d "$HOST/$repository:v1" >ctr.log
	HF_HOME=/state/visitor /ml/bin/python -c 'import huggingface_hub as h; h.snapshot_download("Acme/bert")'
}

# One client waits for the digests of a new release, and another is in the middle of a layer.
pulls_survive_the_loss_of_the_master() {
	local master entry layer pulling reading
	master=$(tiercel workers -o json | jq -er '.workers[] | select(.role == "master").name')
	master=${master#node-}
	entry=storage.example:888$(((master + 1) % 3))
	HOST=$entry follow 'Trust the CA' /etc/containers
	mkdir v3
	head -c 60M /dev/urandom >v3/weights
	tiercel put -q v3 /models/Acme/bert --release v3
	tiercel release show /models/Acme/bert v3 --build-image
	layer=$(layers_of v3)
	head -c 30M /dev/urandom >v3/more-weights
	tiercel put -q v3 /models/Acme/bert --release v4
	tiercel config set background_bytes_per_second=3MiB/s
	curl -fsS --cacert ca.crt --limit-rate 3M -o layer.tar "https://$entry/v2/$repository/blobs/$layer" &
	reading=$!
	podman pull -q "$entry/$repository:v4" &
	pulling=$!
	await holds 'any(.jobs[]; .kind == "image" and .state == "running" and .progress.done_bytes > 0)' \
		tiercel jobs -o json
	kill -0 $reading
	kill -0 $pulling
	kill -KILL "${pids[$master]}"
	wait $reading
	wait $pulling
	prints "^${layer#*:}" sha256sum layer.tar
	diff -r v3 "$(podman image mount "$entry/$repository:v4")"
}

steps start_cluster push_a_model skopeo_copies_it_without_a_second_copy_in_the_cluster the_conformance_suite_passes \
	transformers_loads_it_from_the_mounts_of_podman_and_containerd podman_builds_on_it \
	a_new_configuration_transfers_no_weights a_pull_through_registry_serves_it hundreds_of_shards_are_mounted \
	a_public_repository_needs_no_login pulls_survive_the_loss_of_the_master
