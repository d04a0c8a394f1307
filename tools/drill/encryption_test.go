package drill

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	goclient "tiercel/clients/go"
	"tiercel/httpapi/api"
	"tiercel/internal/trust/keyring"
	"tiercel/tools/procs"
)

const secretMarker, plainMarker = "<confidential content>", "<ordinary content>"

// encrypted is a cluster with a keyring.
type encrypted struct {
	*uploader
	dir, ring string
	third     []string // the flags that give node 3 its keys
	s3        *s3.Client
	files     map[string]string // content by path and query
	secrets   []string          // what no disk may show
	pending   *goclient.Upload
}

func TestEncryption(t *testing.T) {
	d := startEncrypted(t, "")
	d.write()
	d.readAll()
	require.NotEmpty(t, d.search(plainMarker), "the search finds unencrypted content")
	require.Empty(t, d.search(d.secrets...))

	d.restartThird("--keyring-command", "cat "+d.ring)
	before := d.readAll()

	d.rotateAndRetire()
	assert.Equal(t, before, d.readAll(), "versions, ETags and times")
	_, err := d.pending.Complete(t.Context(), 1)
	require.NoError(t, err)
	assert.Equal(t, secretMarker, string(d.must("GET", "/files/vault/pending", "")))
	head, err := d.s3.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: new("vectors"), Key: new("plain")})
	require.NoError(t, err)
	assert.Equal(t, types.ServerSideEncryptionAes256, head.ServerSideEncryption)

	d.purge()
	d.readAll()
	assert.NotContains(t, string(d.must("GET", "/cluster/events?limit=1000", "")), "damage")
	require.NoError(t, d.c.Stop())
	assert.Empty(t, d.search(d.secrets...))
}

func TestEncryption_ANodeWithoutTheKeyServesOnlyOtherFiles(t *testing.T) {
	d := startEncrypted(t, "a secure node does not start without the default key, which encrypts its own")
	d.write()
	other := filepath.Join(t.TempDir(), "other")
	d.keyring("create", other)
	d.withoutKey("lacks key")
	d.withoutKey("a different secret for key default", "--keyring", other)
	d.restartThird("--keyring-command", "cat "+d.ring)
	d.waitWarning("key_missing", false)
	d.readAll()
	require.NoError(t, d.c.Stop())
	assert.Empty(t, d.search(d.secrets...))
}

// startEncrypted starts a cluster with a keyring. plain is procs.Options.Plain.
func startEncrypted(t *testing.T, plain string) *encrypted {
	d := &encrypted{
		uploader: &uploader{contract: &contract{t: t}}, dir: t.TempDir(), ring: filepath.Join(t.TempDir(), "keyring"),
		files: map[string]string{}, secrets: []string{secretMarker},
	}
	d.keyring("create", d.ring, "--name", "lab", "--tenants", "default")
	d.third = []string{"--keyring", d.ring}
	c := startCluster(t, procs.Options{
		Dir: d.dir, Nodes: 3, Plain: plain,
		Args: []string{"--heartbeat-interval", "2s", "--log-level", "debug", noReadCache},
		ArgsOf: func(n int) []string {
			return [][]string{{"--keyring", d.ring}, {"--keyring", d.ring}, d.third}[n-1]
		},
	})
	d.uploader, d.s3 = newUploader(t, c), s3Client(s3Of(c.Nodes[1]))
	return d
}

// keyring edits a keyring, and notes its secrets.
func (d *encrypted) keyring(action, file string, flags ...string) {
	out, err := exec.Command(build(d.t), append([]string{"keyring", action, file}, flags...)...).CombinedOutput()
	require.NoError(d.t, err, "%s", out)
	text, err := os.ReadFile(file)
	require.NoError(d.t, err)
	ring, err := keyring.Parse(text)
	require.NoError(d.t, err)
	for _, v := range ring {
		s := v.Secret[:]
		d.secrets = append(d.secrets, string(s), hex.EncodeToString(s), base64.StdEncoding.EncodeToString(s))
	}
}

// content returns the expected content of a new file.
func (d *encrypted) content(path, marker string, size int) string {
	d.files[path] = strings.Repeat(marker+path, 1+size/len(marker+path))
	return d.files[path]
}

func (d *encrypted) put(path, marker string, size int) (receipt api.Receipt) {
	require.NoError(d.t, json.Unmarshal(d.must("PUT", "/files"+path, d.content(path, marker, size)), &receipt))
	return receipt
}

func (d *encrypted) write() {
	t, ctx := d.t, d.t.Context()
	d.must("PUT", "/encoding", `{"prefix":"/vault/","encrypt":true}`)
	d.put("/vault/large", secretMarker, 41<<20) // more than one step of a rewrite
	d.put("/vectors/plain", plainMarker, 100_000)
	d.put("/cache/plain", plainMarker, 100_000)

	d.run("lock", "enable", "/vault/locked", "--mode", "compliance", "--for", "1d")
	old := d.put("/vault/locked/a", secretMarker, 100)
	d.files[fmt.Sprint("/vault/locked/a?version=", old.Version)] = d.files["/vault/locked/a"]
	d.put("/vault/locked/a", secretMarker, 200)

	d.put("/vault/model/a", secretMarker, 100)
	d.must("POST", "/releases", `{"directory":"/vault/model/","name":"v1"}`)
	d.files["/vault/model/a?release=v1"] = d.files["/vault/model/a"]
	d.put("/vault/model/a", secretMarker, 200)

	var batch string
	for i, size := range []int{1, 5000, 600_000} {
		path := fmt.Sprint("/vault/batch/", i)
		batch += fmt.Sprintf("{\"path\":%q,\"data_base64\":%q}\n", path,
			base64.StdEncoding.EncodeToString([]byte(d.content(path, secretMarker, size))))
	}
	require.NoError(t, d.c.Do(d.c.Nodes[2], "POST", "/batch", http.Header{"Content-Type": {"application/x-ndjson"}},
		batch, new(api.BatchAnswer)))
	for i := range 300 { // more references than one command moves
		d.must("POST", "/copy", fmt.Sprintf(`{"from":"/vault/batch/0","to":"/vault/copies/%d"}`, i))
	}

	_, err := d.begin("/vault/parts", d.content("/vault/parts", secretMarker, 1<<20)).Complete(ctx, 1)
	require.NoError(t, err)
	d.pending = d.begin("/vault/pending", secretMarker)

	for key, in := range map[string]*s3.PutObjectInput{
		"rule": {Bucket: new("vault")},
		"sse":  {Bucket: new("vectors"), ServerSideEncryption: types.ServerSideEncryptionAes256},
		"kms":  {Bucket: new("vectors"), ServerSideEncryption: "aws:kms", SSEKMSKeyId: new("lab")},
	} {
		in.Key, in.Body = &key, strings.NewReader(d.content("/"+*in.Bucket+"/"+key, secretMarker, 70_000))
		_, err := d.s3.PutObject(ctx, in)
		require.NoError(t, err, key)
	}
}

func (d *encrypted) begin(path, part string) *goclient.Upload {
	u, err := d.client.BeginUpload(d.t.Context(), path, "", goclient.PutOptions{})
	require.NoError(d.t, err)
	require.NoError(d.t, u.PutPart(d.t.Context(), 1, textSource(part)))
	return u
}

// askThird sends one request to node 3.
func (d *encrypted) askThird(method, path, body string) (*http.Response, string) {
	req, err := http.NewRequest(method, d.c.Nodes[2].URL()+"/files"+path, strings.NewReader(body))
	require.NoError(d.t, err)
	resp, err := d.c.Nodes[2].Client().Do(req)
	require.NoError(d.t, err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	require.NoError(d.t, err)
	return resp, string(answer)
}

// readAll checks all files through node 3, and returns their ETags and times, and the listing of all versions.
func (d *encrypted) readAll() map[string]string {
	seen := map[string]string{"": string(d.must("GET", "/versions?prefix=/vault/&limit=1000", ""))}
	for path, want := range d.files {
		resp, got := d.askThird("GET", path, "")
		require.True(d.t, got == want, "%s: %s %.300s", path, resp.Status, got)
		seen[path] = resp.Header.Get("ETag") + resp.Header.Get("Last-Modified")
	}
	return seen
}

// search returns the files of all data directories and logs that contain a marker.
func (d *encrypted) search(markers ...string) []string { return filesWith(d.t, d.dir, markers...) }

// filesWith returns the files below dir that contain a marker.
func filesWith(t *testing.T, dir string, markers ...string) (found []string) {
	require.NoError(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		var text []byte
		if err == nil && e.Type().IsRegular() {
			text, err = os.ReadFile(path)
		}
		if slices.ContainsFunc(markers, func(m string) bool { return bytes.Contains(text, []byte(m)) }) {
			found = append(found, path)
		}
		if os.IsNotExist(err) { // a running node has removed it
			return nil
		}
		return err
	}))
	return found
}

func (d *encrypted) restartThird(flags ...string) {
	d.third = flags
	require.NoError(d.t, d.c.Nodes[2].Stop(procs.Timeout))
	require.NoError(d.t, d.c.Nodes[2].Start())
	require.NoError(d.t, d.c.WaitFormed(procs.Timeout), "%s", d.c.Logs(10))
}

func (d *encrypted) status() (s api.ClusterStatus) {
	require.NoError(d.t, d.c.Soon(d.c.Nodes[0], "/cluster/status", &s))
	return s
}

func (d *encrypted) waitWarning(code string, present bool) {
	require.True(d.t, procs.Until(procs.Timeout, func() bool {
		return present == slices.ContainsFunc(d.status().Warnings, func(w api.Warning) bool { return w.Code == code })
	}), "%s: %v", code, d.status().Warnings)
}

func (d *encrypted) withoutKey(want string, flags ...string) {
	d.restartThird(flags...)
	for _, r := range [][3]string{
		{"PUT", "/vault/new", secretMarker}, {"GET", "/vault/large"}, {"GET", "/vault/batch/0"},
	} {
		resp, answer := d.askThird(r[0], r[1], r[2])
		assert.Equal(d.t, http.StatusServiceUnavailable, resp.StatusCode, r)
		assert.Contains(d.t, answer, want, r)
	}
	_, answer := d.askThird("GET", "/vectors/plain", "")
	assert.Len(d.t, answer, len(d.files["/vectors/plain"]))
	d.waitWarning("key_missing", true)
}

func (d *encrypted) rotateAndRetire() {
	t := d.t
	backup := d.backup()[1]
	d.keyring("rotate", d.ring)
	d.c.Nodes[2].Hangup()
	d.must("PUT", "/encoding", `{"prefix":"/","encrypt":true,"compress":true}`)
	d.must("POST", "/quotas", `{"tenant":"default","limit_bytes":1}`)
	assert.Positive(t, d.status().Encryption.UnencryptedBytes)
	assert.Regexp(t, `default +1 +\w+ +0 B +in_backups`, d.run("keyring", "rewrite"))
	assert.Zero(t, d.status().Encryption.UnencryptedBytes)
	assert.Contains(t, d.run("keyring", "rewrite"), "rewrote no record")
	d.must("POST", "/quotas", `{"tenant":"default","limit_bytes":null}`)
	d.must("DELETE", "/cluster/backups/"+backup, "")
	listed := d.run("keyring", "ls")
	t.Log("\n", listed, d.run("status"))
	require.Regexp(t, `default +1 .* safe to remove`, listed)

	text, err := os.ReadFile(d.ring)
	require.NoError(t, err)
	rest := regexp.MustCompile(`.*"default", version: 1,.*\n`).ReplaceAll(text, nil)
	require.Less(t, len(rest), len(text))
	require.NoError(t, os.WriteFile(d.ring, rest, 0o600))
	d.restartThird("--keyring", d.ring)
	d.base = d.c.Nodes[2].Server()
}

// purge removes the plaintext that rewrites leave, as docs/operations/secure.md describes.
func (d *encrypted) purge() {
	d.must("PUT", "/encoding", `{"prefix":"/sessions/"}`)
	d.put("/sessions/late", plainMarker, 100) // too little for ordinary compaction
	require.NotEmpty(d.t, d.search(plainMarker))
	d.must("DELETE", "/encoding?prefix=/sessions/", "")
	d.run("keyring", "rewrite")
	d.run("config", "set", "compaction.purge=true")
	done := regexp.MustCompile(`purge +no volume left`) // a new master lacks this line until its first report
	require.True(d.t, procs.Until(procs.Timeout, func() bool { return done.MatchString(d.run("status")) }),
		d.run("status"))
	d.run("config", "set", "compaction.purge=false")
	require.True(d.t, procs.Until(procs.Timeout, func() bool { return len(d.search(plainMarker)) == 0 }))
}
