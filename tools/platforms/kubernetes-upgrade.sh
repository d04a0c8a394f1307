# shellcheck shell=bash disable=SC2154
# The part of kubernetes.sh that begins with the chart and the image of the previous release.

install_the_previous_release() {
	kubectl create namespace "$namespace"
	tiercel license issue --level enterprise >license.txt
	k create secret generic tiercel-license --from-file=license.txt
	helm install tiercel /previous/deploy/helm/tiercel -n "$namespace" --wait \
		--set image.name=registry.example/tiercel:v0
	await_pods previous 3
	connect
	store_files installed
}

# write_until_stopped NAME writes to tiers 1 and 2 through the service, and fails with the first write that fails.
write_until_stopped() {
	local n=0 dir
	mkdir -p written/{models,vectors}
	until [ -e stop ]; do
		n=$((n + 1))
		for dir in models vectors; do
			echo "$1 $n" >"written/$dir/$1-$n"
			prints '201$' request "$TIERCEL_TOKEN" "/files/$dir/written/$1-$n" -T "written/$dir/$1-$n"
		done
		sleep 0.3
	done
}

# roll RELEASE COMMAND... runs a command that replaces all pods, during which no write may fail.
roll() {
	local writer dir pod
	rm -rf stop read
	for pod in 0 1 2; do k logs --follow "tiercel-$pod" >>replaced.log & done
	write_until_stopped "$SECONDS" &
	writer=$!
	"${@:2}"
	await_pods "$1" 3
	touch stop
	wait $writer
	for dir in models vectors; do tiercel get -q /$dir/written read/$dir; done
	diff -r written read
	check_files
}

upgrade() {
	roll current helm upgrade tiercel deploy/helm/tiercel -n "$namespace" --set image.name=registry.example/tiercel:v1
}

roll_back() { roll previous helm rollback tiercel 1 -n "$namespace"; }

upgrade_and_finalize() {
	upgrade
	# A transfer has a time limit, so a busy machine may miss one, but not those of three rolling updates.
	grep -q 'leadership transferred' replaced.log || fail "no master has transferred leadership before it stopped"
	holds '.already == false' tiercel upgrade finalize -o json
	store_files finalized
	check_files
}
