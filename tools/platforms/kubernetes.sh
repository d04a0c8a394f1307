#!/bin/bash
# The commands of kubernetes.md and the examples of deploy/kubernetes, on real Kubernetes.
# shellcheck source=kubelet.sh
. "${0%/*}/kubelet.sh"
client=(tiercel)

# The commands of the guide get these values, because there is only one machine, and it is small.
cat >/state/values.yaml <<-EOF
	topology: {onePodPerMachine: false}
	resources: {requests: {cpu: 100m, memory: 256Mi}}
EOF

helm() {
	case $1 in
	install | upgrade) command helm "$@" --values /state/values.yaml ${values:+--values "$values"} ;;
	*) command helm "$@" ;;
	esac
}

# work_in NAMESPACE selects the namespace of the following functions, and gives it a working directory.
work_in() {
	namespace=$1 url=https://tiercel.$1.svc:8880 values=
	mkdir -p "/state/$1"
	cd "/state/$1"
	ln -sfn /current/deploy deploy
}

k() { kubectl -n "$namespace" "$@"; }

inside() { k exec -i tiercel-0 -- tiercel "$@"; }

secret() { k get secret "$1" -o json | jq -er --arg key "$2" '.data[$key] | @base64d'; }

# follow HEADING TEXT runs the guide's block that contains a text.
follow() {
	local commands
	commands=$(guide current kubernetes.md "$@")
	eval "$commands"
}

await_pods() {
	k rollout status statefulset/tiercel --timeout 5m
	await holds "$(runs "$1" "$2")" inside workers -o json
	await holds "$three_voters" inside workers -o json
}

# connect lets the program of the box use the cluster through its service.
connect() {
	secret tiercel-tls ca.crt >ca.crt
	TIERCEL_TOKEN=$(inside access token create drill --cluster --role admin </dev/null)
	export TIERCEL_TOKEN TIERCEL_SERVER=$url TIERCEL_TLS_CA=$PWD/ca.crt TIERCEL_NO_SPREAD=true
	await tiercel status
}

# request TOKEN PATH [OPTION...] prints the response of the REST API and its status. It does not retry.
request() {
	curl -sS -m 60 -w '%{http_code}' --cacert ca.crt --oauth2-bearer "$1" "${@:3}" "$url/api/v1/storage$2"
}

show_logs() {
	local pod
	k get pods,pvc,jobs -o wide || tail -n 10 $plane/*.log
	k get events --field-selector type=Warning | tail -n 15
	for pod in $(k get pods -o name); do k logs --prefix --all-containers --tail 15 "$pod" || true; done
}

# shellcheck source=kubernetes-upgrade.sh
. "${0%/*}/kubernetes-upgrade.sh"

install_as_the_guide_says() {
	local commands
	commands=$(guide current kubernetes.md Install 'helm install' && guide current kubernetes.md Install 'token create')
	[ "$(wc -l <<<"$commands")" = 5 ] || fail "the guide promises five commands"
	# Certificates are renewed every 20 seconds, so also during the other steps.
	values=$PWD/values.yaml
	printf '%s\n' 's3: {enabled: true}' 'tlsNames: [storage.example]' 'extraArgs: [--tls-lifetime=1m]' >"$values"
	follow Install 'helm install'
	await_pods current 3
	connect
	store_files installed
}

commands_in_a_pod() { TRUNCATED_OUTPUT_TRIES=5 try_commands /var/lib/tiercel/backups inside; }

# confined TOKEN NAME checks that a token can only write to /models/llm.
confined() {
	prints '201$' request "$1" "/files/models/llm/$2" -X PUT -d a
	prints '403$' request "$1" "/files/models/other/$2" -X PUT -d a
	prints '403$' request "$1" "/files/models/llm/$2" -X DELETE
}

a_user() { confined "$(follow Install 'token create')" user; }

a_pod_loads_a_model_with_its_service_account() {
	local id
	kubectl create namespace training
	kubectl -n training create serviceaccount trainer
	kubectl -n training create serviceaccount other
	add_files llm
	tiercel rm /models/llm/user
	tiercel put -q llm /models/llm --release v1
	id=$(tiercel release ls /models/llm -o json | jq -er 'first(.. | .id? // empty)')
	add_files newer
	tiercel put -q newer /models/llm --release v2
	follow 'Service accounts' 'issuer set'
	sed "s/RELEASE_ID]/\"$id\"]/" deploy/kubernetes/load-model.yaml | kubectl apply -f -
	kubectl -n training wait --for condition=Ready pod/llm --timeout 3m
	mkdir loaded
	kubectl -n training exec llm -c serve -- /bin/busybox tar -c -C /models/llm . | tar -x -C loaded
	diff -r llm loaded
	confined "$(kubectl -n training create token trainer --audience tiercel)" job
	prints '401$' request "$(kubectl -n training create token other --audience tiercel)" /files/models/llm/job
}

# The runtime of the machine, and not a pod, connects to the registry.
a_pod_mounts_a_model_as_an_image() {
	local HOST=tiercel.tiercel.svc.cluster.local:8880 TOKEN commands reference
	# shellcheck disable=SC2034 # the commands of the guide use it
	TOKEN=$(tiercel access token create puller --grant read:/models/llm/)
	commands=$(guide current images.md 'Trust the CA' containerd && guide current images.md Kubernetes 'create secret')
	eval "${commands//sudo /}"
	reference=$(tiercel release show /models/llm v1 --build-image -o json | jq -er .image.digest)
	sed "s|REFERENCE$|$HOST/models/llm@$reference|" deploy/kubernetes/mount-model.yaml >mount.yaml
	kubectl apply -f mount.yaml
	kubectl -n training wait --for condition=Ready pod/llm-image --timeout 3m
	mkdir mounted
	kubectl -n training exec llm-image -- /bin/busybox tar -c -C /models/llm . | tar -x -C mounted
	diff -r llm mounted

	# The image is on the machine now, but a pod without the secret does not get it.
	sed '/imagePullSecrets/d; s/llm-image/no-secret/' mount.yaml | kubectl apply -f -
	await prints 'insufficient_scope' kubectl -n training get events --field-selector involvedObject.name=no-secret
	kubectl -n training delete pod no-secret --wait=false
}

host_of() { echo "tiercel-$1.tiercel-nodes.tiercel.svc.cluster.local"; }

# certificate POD NAME prints the certificate of a pod, which the clients' CA must verify for a name.
certificate() {
	openssl s_client -connect "$(host_of "$1"):8880" -CAfile ca.crt -verify_return_error -verify_hostname "$2" \
		</dev/null | openssl x509
}

key_of() { certificate "$1" tiercel 2>/dev/null | openssl x509 -noout -pubkey | sha256sum; }

has_another_key() { local key && key=$(key_of "$1") && [ "$key" != "$2" ]; }

id_of() { inside workers -o json </dev/null | jq -er ".workers[] | select(.host == \"tiercel-$1\").worker_id"; }

each_pod_has_its_own_identity() {
	local pod name keys=()
	for pod in 0 1 2; do
		certificate $pod "$(host_of $pod)" >pod.crt 2>/dev/null
		prints "URI:tiercel://node/$(id_of $pod)" openssl x509 -in pod.crt -noout -ext subjectAltName
		for name in storage.example tiercel{,-s3}{,.tiercel,.tiercel.svc,.tiercel.svc.cluster.local}; do
			prints 'does match' openssl x509 -in pod.crt -noout -checkhost "$name"
		done
		rejected 'hostname mismatch' certificate $pod "$(host_of $(((pod + 1) % 3)))"
		keys+=("$(key_of $pod)")
	done
	[ "$(printf '%s\n' "${keys[@]}" | sort -u | wc -l)" = 3 ] || fail "pods share a key"
	for pod in 0 1 2; do await has_another_key $pod "${keys[pod]}"; done
}

scrape() {
	rejected 401 curl -fsS --cacert ca.crt $url/metrics
	prints '# TYPE tiercel_' curl -fsS --cacert ca.crt --oauth2-bearer "$(secret tiercel-metrics token)" $url/metrics
}

a_volume_grows() {
	mount -o remount,size=4G "/state/$(k get pvc data-tiercel-1 -o jsonpath='{.spec.volumeName}')"
	await holds '[.workers[].total_bytes] | max == 4 * 1024 * 1024 * 1024' tiercel workers -o json
}

no_rollback_revives_a_token() {
	local leaked
	leaked=$(secret tiercel-admin token)
	prints '200$' request "$leaked" /whoami
	k delete secret tiercel-admin
	helm upgrade tiercel deploy/helm/tiercel -n tiercel --reuse-values --wait
	await only_the_new_token_works "$leaked"
	helm rollback tiercel 1 -n tiercel --wait
	[ "$(secret tiercel-admin token)" != "$leaked" ] || fail "the rollback has restored the secret"
	sleep 12 # two periods in which the kubelet could give the pods an old token file
	only_the_new_token_works "$leaked"
}

only_the_new_token_works() {
	local pod url
	for pod in 0 1 2; do
		url=https://$(host_of $pod):8880
		prints '401$' request "$1" /whoami && prints '200$' request "$(secret tiercel-admin token)" /whoami || return
	done
}

all_pods_crash_and_return_before_their_names() {
	local container nodes=(pods -l app.kubernetes.io/component=node -o json)
	echo .tiercel-nodes.tiercel. >$plane/hidden
	await rejected '' getent hosts "$(host_of 0)"
	for container in $(k get "${nodes[@]}" | jq -r '.items[].status.containerStatuses[0].containerID'); do
		ctr -n k8s.io tasks kill --signal KILL "${container#containerd://}"
	done
	await holds 'all(.items[].status.containerStatuses[0]; .restartCount > 0 and .state.running)' k get "${nodes[@]}"
	: >$plane/hidden
	await_pods current 3
	check_files
	store_files restarted
}

a_pod_loses_its_volume() {
	local old
	old=$(id_of 0)
	k delete pvc/data-tiercel-0 pod/tiercel-0
	await prints "tiercel workers rm $old" curl -sS -m 10 --cacert ca.crt "https://$(host_of 0):8880/startedz"
	await tiercel workers rm "$old"
	await_pods current 3
	check_files
}

a_new_pod_needs_a_token_after_the_ca_was_withdrawn() {
	cp ca.crt first-ca.crt
	follow Secrets 'ca rotate'
	if cmp -s ca.crt first-ca.crt; then fail "the CA has not changed"; fi
	tiercel status --tls-ca first-ca.crt
	helm upgrade tiercel deploy/helm/tiercel -n tiercel --reuse-values --set replicas=4
	await prints 'join-token create --rejoin' k logs tiercel-3
	holds "$(runs current 3)" tiercel workers -o json
	follow Secrets 'join-token create'
	k delete pod tiercel-3
	await_pods current 4
	k delete secret tiercel-join
	scrape
}

# run_job NAME FILTER runs the job of backup.yaml, which a filter of jq changes.
run_job() {
	k create job "$1" --from cronjob/tiercel-backup --dry-run=client -o json | jq "$2" | k create -f -
	await holds '.status | .succeeded or .failed' k get job "$1" -o json
	k logs "job/$1"
	holds '.status | .succeeded and (.failed | not)' k get job "$1" -o json
}

a_second_installation_stores_a_backup() {
	k create secret generic tiercel-backup --from-env-file /dev/stdin <<-EOF
		AWS_ACCESS_KEY_ID=backup
		AWS_SECRET_ACCESS_KEY=$(openssl rand -hex 16)
		AWS_REGION=us-east-1
		AWS_ENDPOINT_URL=https://second-tiercel-s3.tiercel.svc.cluster.local:8890
	EOF
	# Kubernetes sets the label of the zone itself only from version 1.35 on.
	helm install second deploy/helm/tiercel -n tiercel --set image.name=registry.example/tiercel:v1 --wait \
		--set 'replicas=1,secrets.license=,topology.onePodPerMachine=true' \
		--set 's3.rootKeySecret=tiercel-backup,buckets={backups}' \
		--set-json 'podLabels={"topology.kubernetes.io/zone": "zone-a"}'
	await k exec second-tiercel-0 -- tiercel inspect ready
	holds '[.workers[] | .host, .rack] == ["box", "zone-a"]' k exec second-tiercel-0 -- tiercel workers -o json
	prints '401$' request "$(secret second-tiercel-admin token)" /whoami
	k create configmap tiercel-backup-ca --from-literal "ca.crt=$(secret second-tiercel-tls ca.crt)"
	kubectl apply -f deploy/kubernetes/backup.yaml
	run_job backup .
}

restore_into_a_new_cluster() {
	helm uninstall tiercel -n tiercel --wait
	k delete pvc data-tiercel-{0..3}
	k delete secret tiercel-{ca-key,tls,tokens,admin,metrics}
	# A node refuses secret keys that others can read, so these test the modes that the kubelet gives them.
	tiercel security keyring create keyring.yaml
	k create secret generic tiercel-keyring --from-file keyring.yaml
	k create secret generic tiercel-links --from-literal 'link-secrets.yaml=secrets: []'
	helm install tiercel deploy/helm/tiercel -n tiercel --set image.name=registry.example/tiercel:v1 --wait \
		--set secrets.keyring=tiercel-keyring,secrets.links=tiercel-links
	await_pods current 3
	connect
	prints '404$' request "$TIERCEL_TOKEN" /files/models/llm/1.bin
	run_job restore '.spec.template.spec.containers[0].args[] |= (sub("^create$"; "restore") | sub("^--to"; "--from"))'
	check_files
}

main() {
	local upgrading installing status=0
	work_in default
	steps start_kubernetes
	(
		work_in upgrade
		steps install_the_previous_release upgrade roll_back upgrade_and_finalize
	) >/state/upgrade.log 2>&1 &
	upgrading=$!
	(
		work_in tiercel
		steps install_as_the_guide_says commands_in_a_pod a_user a_pod_loads_a_model_with_its_service_account \
			a_pod_mounts_a_model_as_an_image each_pod_has_its_own_identity scrape a_volume_grows \
			no_rollback_revives_a_token \
			all_pods_crash_and_return_before_their_names a_pod_loses_its_volume \
			a_new_pod_needs_a_token_after_the_ca_was_withdrawn a_second_installation_stores_a_backup \
			restore_into_a_new_cluster
	) &
	installing=$!
	wait $installing || status=1
	wait $upgrading || status=1
	cat /state/upgrade.log
	exit $status
}

main
