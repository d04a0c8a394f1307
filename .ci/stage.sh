# shellcheck shell=bash
# Shared by the gate and the soak.

# A missing tool fails its check.
export CI=true

# Variables left over from debugging would narrow the checks.
unset "${!TIERCEL_@}" "${!DRILL_@}" COMMAND_LOGS

# Compiling is a large part of both. GOFLAGS cannot hold a path with spaces.
[[ $PWD == *" "* ]] || export GOFLAGS="${GOFLAGS:-$(go env GOFLAGS)} -toolexec=$PWD/.ci/toolexec"

# .ci/tools installs boto3 for Debian's Python, which pyenv or a virtual environment may hide.
if ! python3 -c 'import boto3' 2>/dev/null; then
	mkdir -p bin/debian
	ln -sf /usr/bin/python3 bin/debian/python3
	PATH=$PWD/bin/debian:$PATH
fi

# minutes SECONDS prints a duration.
minutes() { printf '%dm%02ds' $(($1 / 60)) $(($1 % 60)); }

# stage NAME COMMAND... runs the command and returns its status. The last line of the output has result and duration.
stage() {
	local start=$SECONDS status=0 result=passed
	echo "=== $1"
	"${@:2}" || status=$? result=FAILED
	printf '=== %-18s %s %7s\n' "$1" $result "$(minutes $((SECONDS - start)))"
	return $status
}
