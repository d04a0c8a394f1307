#!/bin/bash
# The commands of compose.md and the release's compose.yaml, with the real Compose on the Docker API of podman.
# shellcheck source=lib.sh
. "${0%/*}/lib.sh"
mkdir /state/app
cd /state/app
client=(tiercel)

docker() { if [ "$1" = compose ]; then docker-compose "${@:2}"; else podman "$@"; fi; }

inside() { docker compose exec -T tiercel tiercel "$@"; }

show_logs() { docker compose logs --tail 30; }

# s3 SECRET PATH [OPTION...] prints the response and its status.
s3() {
	curl -sS -w '%{http_code}' --aws-sigv4 aws:amz:us-east-1:s3 -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
		--user "admin:$1" "${@:3}" "http://127.0.0.1:9000$2"
}

secret() { sed -n 's/^S3_SECRET_KEY=//p' .env | tail -n 1; }

start_podman() {
	configure_podman
	podman system service --time 0 unix:///run/docker.sock >/state/podman.log 2>&1 &
	await docker compose ls
	# podman leaves health checks to the timers of systemd, which the box lacks.
	while sleep 2; do podman healthcheck run app-tiercel-1 || true; done >/dev/null 2>&1 &
}

# deploy RELEASE follows the guide, which also sets a new root key.
deploy() {
	rm -f ./*.image.tar
	cp "/$1/bin/dist"/{compose.yaml,*.image.tar} .
	eval "$(guide "$1" compose.md 'One container with Compose' 'compose up')"
	await holds "$(runs "$1" 1)" inside workers -o json
}

create_token() {
	local command
	command=$(guide current compose.md 'One container with Compose' 'token create')
	TIERCEL_TOKEN=$(eval "$command")
	export TIERCEL_TOKEN
}

install_the_previous_release() {
	deploy previous
	create_token
	store_files installed
}

upgrade() {
	deploy current
	store_files upgraded
	check_files
}

roll_back() {
	deploy previous
	store_files rolled-back
	check_files
}

upgrade_and_finalize() {
	deploy current
	holds '.already == false' inside upgrade finalize -o json
	check_files
}

commands_in_the_container() { try_commands /tmp/backups inside; }

only_the_last_root_key_works() {
	local first
	first=$(sed -n '1s/^S3_SECRET_KEY=//p' .env)
	prints '<Name>datasets</Name>.*<Name>models</Name>' s3 "$(secret)" /
	prints '^200$' s3 "$(secret)" /models/a -X PUT -d weights
	prints '^weights200$' s3 "$(secret)" /models/a
	prints '403$' s3 "$first" /models/a
	prints '403$' s3 '' /models/a --user tiercel-dev:tiercel-dev
	rejected 403 curl -fsS http://127.0.0.1:9000/models/a
	rejected 401 curl -fsS http://127.0.0.1:8880/api/v1/storage/files/models/a
	inside server --check >settings
	if grep -rl -e "$first" -e "$(secret)" settings /state/podman/volumes; then fail "a root key was revealed"; fi
}

# The first key was last used by the previous release, which records nothing. So this step replaces the current one.
an_older_env_does_not_revive_a_root_key() {
	local leaked
	leaked=$(secret)
	cp .env older.env
	deploy current
	cp older.env .env
	docker compose up --wait
	prints '403$' s3 "$leaked" /models/a
	prints 'have returned, as after a rollback: root' docker compose logs
	inside security token-file reinstate root
	docker compose restart
	await prints '^weights200$' s3 "$leaked" /models/a
}

a_killed_node_returns() {
	kill -KILL "$(podman inspect --format '{{.State.Pid}}' app-tiercel-1)"
	await holds '.[0].RestartCount == 1' podman inspect app-tiercel-1
	await inside inspect ready
	check_files
}

back_up() {
	local command policy='{"Version": "2012-10-17", "Statement": [
		{"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::models/*"}]}'
	prints '^204$' s3 "$(secret)" '/models?policy=' -X PUT -d "$policy"
	command=$(guide current compose.md 'One container with Compose' 'backup create')
	eval "${command/=TOKEN/=$TIERCEL_TOKEN}"
}

# The buckets that a new volume gets must not keep a restore from bringing their policies back.
restore_into_a_new_volume() {
	local overwrite
	docker compose down --volumes
	deploy current
	create_token
	prints '404$' s3 "$(secret)" /models/a
	for overwrite in --overwrite=false --overwrite; do
		tiercel backup restore $overwrite --from /mnt/backups/tiercel
		prints s3:DeleteObject s3 "$(secret)" '/models?policy='
		check_files
	done
}

steps start_podman install_the_previous_release upgrade roll_back upgrade_and_finalize commands_in_the_container \
	only_the_last_root_key_works an_older_env_does_not_revive_a_root_key a_killed_node_returns back_up \
	restore_into_a_new_volume
