package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cmd/tiercel/internal/cli"
)

func TestUsage_WrongCallsEndWithStatus2AndAHint(t *testing.T) {
	cases := []struct {
		line string
		want string
	}{
		{"", "a subcommand is missing"},
		{"frobnicate", `unknown command "frobnicate"; choose from access, backup, `},
		{"upload a.bin /models/", "did you mean put?\nTry 'tiercel put a.bin /models/', and see 'tiercel put --help'."},
		{"cat /models/a", "did you mean get?\nTry 'tiercel get /models/a -', and see"},
		{"delete /a /b", "did you mean rm?\nTry 'tiercel rm /a /b', and see"},
		{"nodes", "did you mean workers?\nTry 'tiercel workers', and see"},
		{"upload a.bin /models/ --tier 1", "unknown command"},
		{"mkdir /a", "'tiercel put' creates it"},
		{"status --timeout 5", `--timeout "5" is not a duration; write for example 5s or 5m`},
		{"status --timeout soon", `--timeout "soon" is not a duration; write for example 30s, 5m or 2h`},
		{"status --server", "--server needs a value: --server URL"},
		{"put a /b --follow=perhaps", `--follow "perhaps" is neither true nor false`},
		{"pit", "put"},
		{"drian n-1", `unknown command "drian"; did you mean cluster drain?`},
		{"why /a", "did you mean inspect explain?\nTry 'tiercel inspect explain /a', and see"},
		{"cluster", "a subcommand is missing"},
		{"backup", "a subcommand is missing"},
		{"backup save-catalog", "missing argument FILE; usage: tiercel backup save-catalog FILE"},
		{"backup save-catalgo f", "did you mean save-catalog?"},
		{"backup save-catalgo", "did you mean 'tiercel backup save-catalog'?"},
		{"put", "missing argument SRC; usage: tiercel "},
		{"put a", "missing argument DST; usage: tiercel "},
		{"put a dst", `must start with "/"`},
		{"put --teir 1 a /b", "unknown flag: --teir; did you mean --tier?"},
		{"put --tier 9 a /b", `--tier "9" is not 1 (critical), 2 (important) or 3 (rebuildable)`},
		{"put --meta novalue a /b", "is not NAME=VALUE"},
		{"put --meta bad:name=x a /b", "is not NAME=VALUE"},
		{"put --meta a=1 --meta A=2 a /b", "--meta a is given twice"},
		{"put --jobs 0 a /b", "--jobs 0 is not between 1 and 1024"},
		{"put --timeout 0s a /b", "--timeout 0s must be greater than zero"},
		{"put --timeout soon a /b", "soon"},
		{"put a b /c", "need a DST that ends in /"},
		{"get /a", "missing argument DST; usage: tiercel "},
		{"get /a b c", `unexpected argument "c"; usage: tiercel get SRC DST`},
		{"get /a - -o json", "cannot take both"},
		{"ls relative", `"relative" is not a path`},
		{"ls --limit -1", "must not be negative"},
		{"ls a b", `unexpected argument "b"`},
		{"rm", "missing argument PATH; usage: tiercel "},
		{"rm /a/", "add -r"},
		{"rm -r /", "add --all"},
		{"mv /a", "missing argument TO; usage: tiercel "},
		{"mv -r /a /a/b", "one is inside the other"},
		{"status now", `unexpected argument "now"`},
		{"quota forecast", `unknown command "forecast" for "tiercel storage quota"; choose from ls, rm, set, verify`},
		{"status --output xml", `--output "xml" is neither table nor json`},
		{"status --server ftp://x", "must begin with http:// or https://"},
		{"ls --tenant Bad", "the tenant must be"},
		{"status --tenant acme", "'tiercel status' does not work on the files of one tenant; omit --tenant"},
		{"config set a=1 --tenant acme", "'tiercel config set' does not work on"},
		{"quota --tenant acme", "see 'tiercel storage quota ls TENANT'"},
		{"quota list --tenant acme", "omit --tenant, and give TENANT as an argument"},
		{"quota set acme -1", "-1: a limit cannot be negative; 'tiercel storage quota rm TENANT' removes a limit"},
		{"ls -1", "-1 is not a flag, and arguments cannot be negative numbers"},
		{"version --output xml", "neither table nor json"},
		{"fsck --jobs 0", "--jobs 0"},
		{"rebalance now", `unexpected argument "now"`},
		{"rebalance --limit 50Q", `--limit: "50Q" is not a size`},
		{"rebalance --limit 0", "--limit must be greater than zero"},
		{"rebalance --dry-run --watch", "--dry-run and --watch cannot be used together"},
		{"rebalance --watch --every 1ms", "--every 1ms is too short"},
		{"rebalance --output xml", "neither table nor json"},
		{"jobs --kind foo", "--kind \"foo\" is not one of repair"},
		{"jobs --state finished", "running, paused, done, cancelled"},
		{"jobs abc", "'tiercel jobs' lists them"},
		{"jobs pause 0", "is not the number of a job"},
		{"dev --nodes abc", "--nodes \"abc\" is not a number"},
		{"quota set A_ 10", "TENANT \"A_\": the tenant must"},
		{"scrub --limt 5", "unknown flag: --limt; did you mean --limit?"},
		{"drain", "missing argument DISK|WORKER|HOST; usage: tiercel "},
		{"drain n-1 --dry-run --cancel", "only one of --dry-run, --cancel and --watch"},
		{"drain n-1 --cancel --watch", "only one of --dry-run, --cancel and --watch"},
		{"jobs 1 2", `unexpected argument "2"`},
		{"jobs 1 --kind repair", "--kind and --state filter the list"},
		{"jobs pause", "missing argument ID; usage: tiercel "},
		{"tier show 4", `TIER "4" is not 1 (critical)`},
		{"tier set 1", "nothing to change: give --copies"},
		{"tier set 1 --copies many", `--copies "many" is neither a number nor the word default`},
		{"tier set x --copies 1", `TIER "x" is not 1`},
		{"tier set critical --copies 1", "repeat with --yes"},
		{"backup lst", "did you mean 'tiercel backup ls'?"},
		{"backup create", "--to TARGET is missing"},
		{"backup create --to ftp://x", "neither a directory nor s3://"},
		{"backup restore --from x --into /a", "--into needs --prefix"},
		{"backup verify --from x --read-data 200%", "from 0% to 100%"},
		{"backup prune --from x", "say what to keep"},
		{"backup extract --from x", "missing argument DIR"},
		{"explain", "missing argument PATH; usage: tiercel "},
		{"explain a", `must start with "/"`},
		{"explain /a --size big", `--size: "big" is not a size`},
		{"explain /a --tier 9", `--tier "9" is not 1 (critical)`},
		{"config set", "missing argument KEY=VALUE; usage: tiercel "},
		{"config set automatic", `"automatic" is not KEY=VALUE`},
		{"config set a=1 a=2", "a is given twice"},
		{"config set a.b=1 a=2", "a and a key below it cannot both be set"},
		{"config set a=1 a.b=2", "a.b and a key above it cannot both be set"},
		{"config set scrub_bytes_per_second=fast", `"fast" is not a size`},
		{"bench pit", `unknown workload "pit"; did you mean put?`},
		{"bench everything", `unknown workload "everything"; choose from put, get, mixed, delete`},
		{"bench --size big", `--size: "big" is not a size`},
		{"bench --size 6TiB", "--size 6TiB is more than a file may have"},
		{"bench --tier 9", `--tier "9" is not 1 (critical)`},
		{"bench --connections 0", "--connections 0 is not between 1 and 1024"},
		{"bench --connections 2000", "--connections 2000 is not between 1 and 1024"},
		{"bench --duration 0s", "--duration 0s must be greater than zero"},
		{"bench --duration 1s --requests 5", "only one of --duration and --requests"},
		{"bench --requests 0", "--requests 0 must be at least 1"},
		{"bench --files -1", "--files -1 must be at least 1"},
		{"bench --prefix tmp", `--prefix "tmp" is not a directory: the path must start with "/"`},
		{"bench --prefix /a/../b", `--prefix "/a/../b" is not a directory`},
		{"bench --tenant Bad", "the tenant must be"},
		{"bench --output xml", "neither table nor json"},
		{"bench --tls-cert nowhere", "--tls-cert and --tls-key: give both or none"},
		{"server extra", `unexpected argument "extra"`},
		{"server --joined a:1", "unknown flag: --joined"},
		{"server --join a", "is not host:port"},
		{"sim --nodes 99", "it must be 1 to 50"},
		{"sim --faults earthquake", "there are: kill"},
		{"server --tls-cert f", "tls-cert and tls-key: give both or none"},
		{"server --tls-ca f", "give --tls-cert and --tls-key"},
		{"server --http 0.0.0.0:80", "without authentication (--auth-tokens FILE"},
		{"server --http 0.0.0.0:80 --auth-tokens f", "without TLS (--tls-cert and --tls-key FILE"},
		{"server --http 0.0.0.0:80 --tls-cert f --tls-key f", "without authentication (--auth-tokens FILE"},
		{"server --rpc 0.0.0.0:80 --tls-cert f --tls-key f",
			"without mutual TLS (--tls-cert, --tls-key and --tls-ca FILE"},
		{"token", "a subcommand is missing"},
		{"token create --name a --role root --cluster", `"root" is not one of read-only`},
		{"token create --name a --role admin", "give either --tenant TENANT"},
		{"token create --name a --role admin --cluster --tenant b", "or --cluster"},
		{"token create --name a --role admin --cluster --expires yesterday", "nor a duration from now"},
		{"token create --name a --role admin --cluster --expires 2001-01-01", "is in the past"},
		{"token revoke", "missing argument NAME; usage: tiercel "},
		{"certs", "a subcommand is missing"},
		{"certs node", "missing argument NAME; usage: tiercel "},
		{"certs node a/b", `the name "a/b" must be`},
		{"certs node a --days 9999", "1 to 825 are allowed"},
		{"certs node a --names https://x", "is neither an address nor a host name"},
		{"certs node a --names ,", "0 host names and addresses are given"},
		{"status --tls-ca nowhere", "--tls-ca: "},
		{"status --tls-cert nowhere", "--tls-cert and --tls-key: give both or none"},
		{"status --tls-cert nowhere --tls-key nowhere", "nowhere and nowhere cannot be used"},
		{"server --tls-client-auth require", "require needs --tls-ca"},
		{"certs client", "missing argument NAME; usage: tiercel "},
		{"server --datadir x", "unknown flag: --datadir; did you mean --data-dir?"},
		{"server --http nowhere --disk-type tape", "2 problems in the configuration"},
		{"server --http 0.0.0.0:80", "add --insecure"},
		{"server --pprof 0.0.0.0:80", "profiles are served on 127.0.0.1"},
	}
	for _, c := range cases {
		t.Run(c.line, func(t *testing.T) {
			sh := newShell(t)
			o := sh.run(strings.Fields(c.line)...)
			assert.Equal(t, cli.ExitUsage, o.status)
			assert.Contains(t, o.stderr, c.want)
			assert.Contains(t, o.stderr, "--help", "a hint")
			begins := "tiercel: "
			if strings.HasSuffix(c.line, " json") {
				begins = `{"error":{"code":"invalid_argument",`
			}
			assert.True(t, strings.HasPrefix(o.stderr, begins), o.stderr)
			assert.NotContains(t, o.stderr, "wrong usage")
			assert.Empty(t, o.stdout)
			assert.Empty(t, sh.server.Requests)
		})
	}
}

func TestHelp_EveryCommandShowsAnExample(t *testing.T) {
	c := newShell(t)
	commands := []string{"server", "put", "get", "ls", "rm", "mv", "cp", "status", "version", "jobs", "config",
		"storage", "inspect", "cluster", "security", "backup", "tools"}
	overview := c.must("--help")
	for _, subcommand := range commands {
		assert.Contains(t, overview, "\n  "+subcommand+" ")
		help := c.must(subcommand, "--help")
		assert.Contains(t, help, "Examples:\n  ", subcommand)
		assert.Contains(t, help, "tiercel "+subcommand, subcommand)
	}
	assert.Contains(t, c.must("completion", "bash"), "tiercel")
}
