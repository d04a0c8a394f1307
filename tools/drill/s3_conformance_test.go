//go:build conformance

package drill

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// verdicts say of each test of a suite why it failed; empty: it passed.
type verdicts map[string]string

const suiteSecret = "a-secret-for-the-conformance-suite"

// suiteKeys writes a token file. The suite of versitygw expects the owner of a bucket, which is its tenant, to be named
// like the access key, and a key that is stored in the cluster has a random name.
func suiteKeys(t *testing.T) string {
	keys := t.TempDir() + "/keys.yaml"
	text := "tokens: []\nkeys: [{name: suite, role: admin, tenant: default, access_key: default, secret_key: " +
		suiteSecret + "}]"
	require.NoError(t, os.WriteFile(keys, []byte(text), 0o600))
	return keys
}

func TestConformance_Versitygw(t *testing.T) {
	out := runSuite(t, s3Node(t, "--auth-tokens", suiteKeys(t)),
		`SSL_CERT_FILE=$CA AWS_ACCESS_KEY_ID=default AWS_SECRET_ACCESS_KEY=`+suiteSecret+
			` $CLIENTS/../../bin/s3-versity`)
	got, running := verdicts{}, ""
	for _, line := range regexp.MustCompile(`(RUN |PASS|FAIL) \x1b\[0m(.*)`).FindAllStringSubmatch(out, -1) {
		switch line[1] {
		case "RUN ":
			running = line[2]
			got[running] += "no verdict"
		case "PASS":
			got[running] = strings.TrimSuffix(got[running], "no verdict")
		case "FAIL":
			got[running] = strings.TrimPrefix(line[2], running+": ")
		}
	}
	got.judge(t, "versitygw")
}

// Without SERVER_ENDPOINT these tests would use a public server.
func TestConformance_MinioGo(t *testing.T) {
	ring := t.TempDir() + "/keyring"
	out, err := runVerb(t, "keyring", "create", ring)
	require.NoError(t, err, out)
	out = runSuite(t, s3Node(t, "--keyring", ring),
		`SERVER_ENDPOINT=$HOST ENABLE_HTTPS=1 SSL_CERT_FILE=$CA TMPDIR=$PWD \
ACCESS_KEY=$AWS_ACCESS_KEY_ID SECRET_KEY=$AWS_SECRET_ACCESS_KEY \
		MINT_MODE=full RUN_ON_FAIL=1 $CLIENTS/../../bin/s3-minio-functional`)
	got := verdicts{}
	for line := range strings.Lines(out) {
		var result struct{ Name, Status string }
		if json.Unmarshal([]byte(line), &result) != nil || result.Status == "" {
			continue
		}
		if result.Status == "PASS" { // "not implemented" counts as a failure
			line = ""
		}
		got[strings.ReplaceAll(strings.TrimPrefix(result.Name, "minio-go: "), " ", "_")] += strings.TrimSpace(line)
	}
	got.judge(t, "minio-go")
}

func runSuite(t *testing.T, e s3Endpoint, script string) string {
	out, err := e.shell(t, 30*time.Minute, script).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// judge compares verdicts with the expected failures of a suite. In that file a line with "#" gives the reason for the
// names below it. A listed test that passes is an error, too.
func (got verdicts) judge(t *testing.T, suite string) {
	list, err := os.ReadFile(repositoryRoot + "/.ci/s3/expected-" + suite + ".txt")
	require.NoError(t, err)
	total, passed := len(got), 0
	for _, group := range strings.Split("\n"+string(list), "\n# ")[1:] {
		reason, names, _ := strings.Cut(group, "\n")
		for name := range strings.FieldsSeq(names) {
			if got[name] == "" {
				t.Errorf("%s is listed as a failure, but it passed or did not run", name)
				continue
			}
			delete(got, name)
		}
		t.Logf("%4d fail: %s", len(strings.Fields(names)), reason)
	}
	var unexpected []string
	for name, why := range got {
		if why == "" {
			passed++
		} else {
			unexpected = append(unexpected, name+": "+why)
		}
	}
	slices.Sort(unexpected)
	if len(unexpected) > 0 {
		t.Errorf("unexpected failures:\n%s", strings.Join(unexpected, "\n"))
	}
	t.Logf("%s: %d of %d pass", suite, passed, total)
}
