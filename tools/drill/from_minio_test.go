//go:build backup

package drill

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// The keys that the guide adopts. The secrets have MinIO's least length, and characters that need quoting.
var (
	webKey    = api.Credential{AccessKey: "web@example.com", SecretKey: `p@ss"w$d`}
	backupKey = api.Credential{AccessKey: "BACKUPJOB", SecretKey: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"}
)

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// migration is an operator who follows docs/operations/from-minio.md.
type migration struct {
	t        *testing.T
	c        *procs.Cluster
	old, new rawClient
	guide    string
	dir      string
	drive    string // of MinIO
	env      []string
}

func TestFromMinIO_TheGuideMovesEverythingAndReadsOnlyChangesAtTheCutover(t *testing.T) {
	if !canRun(t, "boto3", "jq", "mc", "rclone", "unzip") {
		return
	}
	m := newMigration(t)
	m.fill()
	m.must(1, "")
	m.fillUsers()
	m.must(2, "")
	assert.Equal(t, 2, strings.Count(m.must(2, ""), "unchanged"), "a second adoption")

	m.checkRefusals()
	m.checkHidden()
	m.checkOwnMetadata()
	for _, bucket := range []string{"photos", "thumbnails", "docs", "audit"} {
		if strings.Contains(m.must(3, bucket), "rclone") {
			m.must(4, bucket)
		}
	}
	m.damageCopies()
	for _, bucket := range []string{"photos", "thumbnails", "docs", "audit"} {
		m.must(5, bucket)
		assert.Contains(t, m.must(5, bucket), " 0 verified, 0 copied, 0 deleted, 0 failed, 0 bytes compared", bucket)
	}

	m.changeMinIO()
	for _, bucket := range []string{"photos", "thumbnails", "docs", "audit"} {
		compared := regexp.MustCompile(`(\d+) bytes compared`).FindStringSubmatch(m.must(6, bucket))
		n, _ := strconv.Atoi(compared[1])
		assert.Less(t, n, 100, "the cutover of %s has read unchanged content", bucket)
		m.compare(bucket)
	}
	m.checkApplications()
	m.checkBrowsers()
	m.checkDifferences()
	m.checkLeftBehind()
	m.checkRestrictedOrigins()
	m.new.must("PUT /photos/after-cutover", "new")
	m.fails(5, "photos", "was cut over")
	m.must(7, "")
	assert.Equal(t, "new", m.new.must("GET /photos/after-cutover", "").body)
}

func newMigration(t *testing.T) *migration {
	m := &migration{t: t, dir: t.TempDir(), drive: t.TempDir()}
	(&fortress{t: t}).must("keyring", "create", m.dir+"/keyring")
	m.c = cluster(t, 3, "--keyring", m.dir+"/keyring")
	m.old = launchMinIO(t, m.drive, "MINIO_KMS_SECRET_KEY=drill:"+strings.Repeat("A", 43)+"=")
	a := m.c.Access()
	m.new = rawClient{
		t: t, base: s3Of(m.c.Nodes[0]).url(), via: a.Anonymous(),
		who: api.Credential{AccessKey: a.AccessKey, SecretKey: a.SecretKey},
	}
	guide, err := os.ReadFile(repositoryRoot + "/docs/operations/from-minio.md")
	require.NoError(t, err)
	m.guide = strings.NewReplacer("https://tiercel:8890", m.new.base, "http://minio:9000", m.old.base,
		"MINIO_ROOT_USER", minioRoot, "MINIO_ROOT_PASSWORD", minioRoot).Replace(string(guide))
	script, err := filepath.Abs(repositoryRoot + "/deploy/minio/carry.py")
	require.NoError(t, err)
	require.NoError(t, os.Symlink(script, m.dir+"/carry.py"))
	require.NoError(t, os.Symlink(build(t), m.dir+"/tiercel"))
	inherited := slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "AWS_") })
	m.env = slices.Concat(inherited, a.Env(m.c.Nodes[0].Server()), []string{
		"PATH=" + m.dir + ":" + os.Getenv("PATH"), "SSL_CERT_FILE=" + a.CAFile, "MC_CONFIG_DIR=" + m.dir + "/mc-config",
		"RCLONE_CONFIG=" + m.dir + "/rclone.conf", "AWS_CONFIG_FILE=" + m.dir + "/none",
	})
	return m
}

// shell runs a script in a new shell of the operator.
func (m *migration) shell(script string) (string, error) {
	ctx, cancel := context.WithTimeout(m.t.Context(), 3*procs.Timeout)
	defer cancel()
	const prelude = "if [ -e move.env ]; then set -a; . ./move.env; set +a; fi\n"
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", prelude+script)
	cmd.Dir, cmd.Env, cmd.WaitDelay = m.dir, m.env, procs.Timeout
	out, err := cmd.CombinedOutput()
	m.t.Logf("$ %s\n%.3000s", strings.TrimSpace(script), out)
	return string(out), err
}

// step runs the commands of a numbered section of the guide, for a bucket unless that is "".
func (m *migration) step(number int, bucket string) (string, error) {
	_, section, _ := strings.Cut(m.guide, fmt.Sprintf("\n## %d. ", number))
	section, _, _ = strings.Cut(section, "\n## ")
	var script string
	for _, block := range shellBlock.FindAllStringSubmatch(section, -1) {
		script += block[1]
	}
	require.NotEmpty(m.t, script, "step %d", number)
	if bucket != "" {
		script = strings.ReplaceAll(script, "photos", bucket)
	}
	return m.shell(script)
}

func (m *migration) must(number int, bucket string) string {
	m.t.Helper()
	out, err := m.step(number, bucket)
	require.NoError(m.t, err, "step %d for %q", number, bucket)
	return out
}

func (m *migration) fails(number int, bucket, why string) {
	m.t.Helper()
	out, err := m.step(number, bucket)
	assert.Error(m.t, err, "step %d for %q", number, bucket)
	assert.Contains(m.t, out, why)
}

// setRebuildable gives tier 3 to the bucket thumbnails, or to none. It waits until the node applies the new rule, which
// arrives with the master's next announcement.
func (m *migration) setRebuildable(prefix string) {
	tiercel(m.t, m.c.Nodes[0], "storage", "tier", "set", "3", "--prefix", prefix)
	require.True(m.t, procs.Until(procs.Timeout, func() bool {
		m.new.send("PUT /thumbnails", "")
		m.new.must("PUT /thumbnails/probe", "x")
		class := m.new.must("HEAD /thumbnails/probe", "").header.Get("x-amz-storage-class")
		m.new.must("DELETE /thumbnails/probe", "")
		return (class == "REDUCED_REDUNDANCY") == (prefix != "")
	}))
}

// checkHidden stores objects that MinIO does not list, and finds them as the guide says.
func (m *migration) checkHidden() {
	m.old.must("PUT /nested", "")
	for _, key := range []string{"a", "a b", "a/b", "a/c/d", "ab/c", "d/", "d/e"} {
		m.old.must("PUT /nested/"+strings.ReplaceAll(key, " ", "%20"), "")
	}
	assert.NotContains(m.t, m.old.must("GET /nested?list-type=2", "").body, "a/b")
	_, section, _ := strings.Cut(m.guide, "## Objects that MinIO does not list")
	blocks := shellBlock.FindAllStringSubmatch(section, 2)
	require.Len(m.t, blocks, 2)
	run := func(block int, bucket string) string {
		out, err := m.shell(strings.NewReplacer("/mnt/drive1", m.drive, "photos", bucket).Replace(blocks[block][1]))
		require.NoError(m.t, err)
		return out
	}
	assert.Empty(m.t, run(0, "photos"))
	assert.Equal(m.t, "a/b\na/c/d\n", run(0, "nested"))
	run(1, "nested")
	assert.Empty(m.t, run(0, "nested"))
	m.must(3, "nested")
	m.must(6, "nested")
	m.new.must("HEAD /nested/a/c/d", "")
	m.new.must("HEAD /nested/a.renamed", "")
}

// checkRefusals tries what would lose redundancy, a lock, a rule or an object.
func (m *migration) checkRefusals() {
	m.setRebuildable("/thumbnails/")
	m.fails(3, "thumbnails", "would get tier 3")
	m.fails(6, "thumbnails", "prepare")
	m.setRebuildable("")
	m.fails(3, "audit --current-only", "needs all its versions")

	m.old.must("PUT /odd", "")
	m.old.must("PUT /odd?lifecycle", lifecycleOf("<Filter><Tag><Key>a</Key><Value>b</Value></Tag></Filter>"+
		"<Expiration><Days>1</Days></Expiration>"))
	m.fails(3, "odd", "Tag in Filter")
	m.must(3, "odd --skip lifecycle")
	m.old.must("PUT /odd/a/.s3-directory", "Tiercel rejects this key")
	m.fails(6, "odd --skip lifecycle", "FAILED 'a/.s3-directory'")
	m.must(6, "odd --skip lifecycle --force")

	m.old.must("PUT /taken", "")
	m.new.must("PUT /taken", "")
	m.new.must("PUT /taken/in-use", "")
	m.fails(3, "taken", "has objects in Tiercel")
}

// damageCopies changes copies of rclone in ways that their size and time do not show.
func (m *migration) damageCopies() {
	head := m.new.must("HEAD /photos/damaged", "").header
	m.new.must("PUT /photos/damaged", "wrong", "Content-Type: "+head.Get("Content-Type"),
		"x-amz-meta-mtime: "+head.Get("x-amz-meta-mtime"))
	m.new.must("PUT /thumbnails/plain", "", "x-amz-copy-source: /thumbnails/plain",
		"x-amz-storage-class: REDUCED_REDUNDANCY")
}

// checkApplications uses Tiercel as the applications have used MinIO.
func (m *migration) checkApplications() {
	t, web, backup := m.t, m.new, m.new
	web.who, backup.who = webKey, backupKey
	web.must("PUT /photos/upload", "from the application")
	assert.Equal(t, "from the application", backup.must("GET /photos/upload", "").body)
	assert.Equal(t, http.StatusForbidden, web.send("GET /audit/held", "").status)
	assert.Equal(t, http.StatusForbidden, backup.send("PUT /photos/upload", "x").status)
	assert.NotContains(t, tiercel(t, m.c.Nodes[0], "audit", "-o", "json"), "EXAMPLEKEY")

	m.new.must("PUT /thumbnails/later", "x")
	assert.NotContains(t, m.new.must("GET /thumbnails?list-type=2", "").body, "REDUCED_REDUNDANCY")
	assert.Contains(t, m.new.must("GET /photos?tagging", "").body, "<Key>team</Key>")
	assert.Contains(t, m.new.must("GET /docs?versioning", "").body, "Suspended")

	until := m.new.must("HEAD /audit/compliance", "").header.Get("x-amz-object-lock-retain-until-date")
	assert.NotEmpty(t, until)
	id := m.new.must("PUT /audit/later", "x").header.Get("x-amz-version-id")
	assert.Equal(t, http.StatusForbidden, m.new.send("DELETE /audit/later?versionId="+id, "").status,
		"the default retention")

	m.new.must("PUT /docs?versioning", versioningOf("Enabled"))
	for i := range 7 {
		m.new.must("PUT /docs/trimmed/a", fmt.Sprint(i))
	}
	assert.True(t, procs.Until(procs.Timeout, func() bool {
		return strings.Count(m.new.must("GET /docs?versions&prefix=trimmed/", "").body, "<Version>") == 3
	}), "NewerNoncurrentVersions keeps two old versions")
}
