//go:build backup

package drill

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

const (
	eventsARN = "arn:minio:sqs::index:webhook"
	oddKey    = "a b+c%d/é ü&=?#~*.txt"
	lastKey   = "the-end"
)

// eventStore is MinIO or Tiercel, with a webhook and mc.
type eventStore struct {
	rawClient
	dir      string
	env      []string // of mc, whose alias is "store"
	versions []string // the ids of the versions of the key "v", and of its delete marker

	mu     sync.Mutex
	bodies []string // that the webhook has received
}

func TestFromMinIO_EventsAreThoseOfMinIOExceptAsDocumented(t *testing.T) {
	if !canRun(t, "mc") {
		return
	}
	old := &eventStore{dir: t.TempDir()}
	old.rawClient = launchMinIO(t, t.TempDir(), "MINIO_NOTIFY_WEBHOOK_ENABLE_index=on",
		"MINIO_NOTIFY_WEBHOOK_ENDPOINT_index="+old.receive(t), "MINIO_API_SYNC_EVENTS=on") // in order
	c := cluster(t, 1)
	a := c.Access()
	ours := &eventStore{dir: t.TempDir(), env: []string{"SSL_CERT_FILE=" + a.CAFile}, rawClient: rawClient{
		t: t, base: s3Of(c.Nodes[0]).url(), via: a.Anonymous(),
		who: api.Credential{AccessKey: a.AccessKey, SecretKey: a.SecretKey},
	}}
	tiercel(t, c.Nodes[0], "storage", "webhook", "set", "index", "--url", ours.receive(t))

	oldBodies, oldWatched := old.run()
	bodies, watched := ours.run()

	// These are the differences of docs/operations/s3-events.md.
	rename := strings.NewReplacer(
		"ObjectCreated:Post", "ObjectCreated:Put", "DeleteTagging", "PutTagging", "PutLegalHold", "PutRetention",
		`"sequencer":"","versionId":"null"`, `"sequencer":""`, `,"size":0`, "")
	for _, all := range [][]string{oldBodies, bodies, oldWatched, watched} {
		for i := range all {
			all[i] = rename.Replace(all[i])
		}
	}
	assert.Len(t, bodies, 19)
	assert.Equal(t, oldBodies, bodies)
	assert.Len(t, watched, 19)
	assert.Equal(t, oldWatched, watched)
	assert.Contains(t, strings.Join(watched, "\n"), "/pail/"+oddKey)
}

// receive starts the receiver of the webhook, and returns its URL.
func (s *eventStore) receive(t *testing.T) string {
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil && len(body) > 0 { // MinIO also probes it
			s.mu.Lock()
			defer s.mu.Unlock()
			s.bodies = append(s.bodies, string(body))
		}
	}))
	t.Cleanup(receiver.Close)
	return receiver.URL
}

func (s *eventStore) received() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.bodies)
}

func (s *eventStore) command(args ...string) *exec.Cmd {
	cmd := exec.Command("mc", append([]string{"--json", "--config-dir", s.dir + "/mc"}, args...)...)
	cmd.Env = append(os.Environ(), s.env...)
	return cmd
}

func (s *eventStore) mc(args ...string) string {
	s.t.Helper()
	out, err := s.command(args...).CombinedOutput()
	require.NoError(s.t, err, "mc %v: %s", args, out)
	return string(out)
}

// run makes the changes, and returns the bodies that the webhook has got and the lines of mc watch, in a form that does
// not depend on the server.
func (s *eventStore) run() (bodies, watched []string) {
	t := s.t
	s.must("PUT /pail", "")
	s.must("PUT /locked", "", "x-amz-bucket-object-lock-enabled: true")
	s.mc("alias", "set", "store", s.base, s.who.AccessKey, s.who.SecretKey, "--api", "S3v4")
	all := s.watch("store")
	filtered := s.watch("store/pail", "--prefix", "a b", "--suffix", ".txt", "--events", "put")

	out, err := s.command("event", "add", "store/pail", "arn:minio:sqs::unknown:webhook").CombinedOutput()
	assert.Error(t, err)
	assert.Contains(t, string(out), "destination ARN does not exist")
	s.mc("event", "add", "store/pail", eventsARN, "--prefix", "never/", "--suffix", ".jpg")
	assert.Contains(t, s.mc("event", "ls", "store/pail"), `"prefix":"never/","suffix":".jpg","arn":"`+eventsARN)
	s.mc("event", "rm", "store/pail", "--force")
	assert.NotContains(t, s.mc("event", "ls", "store/pail"), eventsARN)

	// Each bucket has its own order, so the second one begins when the first is complete.
	for i, change := range []func(){s.changeObjects, s.changeVersions} {
		bucket := []string{"pail", "locked"}[i]
		s.mc("event", "add", "store/"+bucket, eventsARN, "--event", "put,delete")
		change()
		s.must("PUT /"+bucket+"/"+lastKey, "x")
		require.True(t, procs.Until(procs.Timeout, func() bool {
			return strings.Contains(strings.Join(s.received(), ""), bucket+"/"+lastKey) &&
				strings.Contains(strings.Join(all(), ""), bucket+"/"+lastKey)
		}), "%s: %v %v", s.base, s.received(), all())
	}
	require.Len(t, filtered(), 1)
	assert.Contains(t, filtered()[0], oddKey)
	for _, body := range s.received() {
		bodies = append(bodies, s.normalized(body))
	}
	return bodies, all()
}

// watch starts mc watch, and waits until it gets events. The result returns the later events that it has printed.
func (s *eventStore) watch(args ...string) func() []string {
	const probe = "a b-probe.txt"
	file, err := os.CreateTemp(s.dir, "watch")
	require.NoError(s.t, err)
	require.NoError(s.t, file.Close())
	mc := s.command(append([]string{"watch"}, args...)...)
	cmd := exec.Command("sh", append([]string{"-c", `exec "$@" >"$0"`, file.Name()}, mc.Args...)...)
	cmd.Env = mc.Env
	p, err := procs.Launch(cmd)
	require.NoError(s.t, err)
	s.t.Cleanup(p.Kill)
	printed := func() string {
		text, _ := os.ReadFile(file.Name())
		return string(text[:bytes.LastIndexByte(text, '\n')+1])
	}
	require.True(s.t, procs.Until(procs.Timeout, func() bool {
		s.must("PUT /pail/"+url.PathEscape(probe), "")
		return strings.Contains(printed(), probe)
	}), "%s: mc watch %v", s.base, args)
	return func() (events []string) {
		for line := range strings.Lines(printed()) {
			var e struct {
				Status string
				Events struct {
					Type, Path string
					Size       int
				}
			}
			require.NoError(s.t, json.Unmarshal([]byte(line), &e))
			require.Equal(s.t, "success", e.Status, line)
			if !strings.Contains(line, probe) {
				path := strings.TrimPrefix(e.Events.Path, s.base)
				events = append(events, fmt.Sprintf("%s %s %d", e.Events.Type, path, e.Events.Size))
			}
		}
		return events
	}
}

func (s *eventStore) changeObjects() {
	odd := "/pail/" + strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(oddKey))
	s.must("PUT /pail/plain", "hello")
	s.must("PUT "+odd, "hello")
	s.must("PUT /pail/dir/", "")
	s.postForm()
	s.must("PUT /pail/copy", "", "x-amz-copy-source: /pail/plain")

	var upload struct{ UploadId string }
	s.must("POST /pail/multi?uploads", "").into(s.t, &upload)
	parts := ""
	for i, content := range []string{strings.Repeat("x", 5<<20), "y"} {
		put := s.must(fmt.Sprintf("PUT /pail/multi?partNumber=%d&uploadId=%s", i+1, upload.UploadId), content)
		parts += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, put.header.Get("ETag"))
	}
	s.must("POST /pail/multi?uploadId="+upload.UploadId, "<CompleteMultipartUpload>"+parts+"</CompleteMultipartUpload>")

	s.must("PUT /pail/plain?tagging", "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>")
	s.must("DELETE /pail/plain?tagging", "")
	s.must("PUT /pail/plain", "", "x-amz-copy-source: /pail/plain", "x-amz-metadata-directive: REPLACE",
		"x-amz-meta-a: b")
	s.must("DELETE "+odd, "")
	s.must("DELETE /pail/dir/", "")
	s.must("POST /pail?delete", "<Delete><Object><Key>copy</Key></Object></Delete>")
}

func (s *eventStore) changeVersions() {
	for _, content := range []string{"first", "second"} {
		s.versions = append(s.versions, s.must("PUT /locked/v", content).header.Get("x-amz-version-id"))
	}
	s.must("PUT /locked/v?retention",
		"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2099-01-01T00:00:00Z</RetainUntilDate></Retention>")
	s.must("PUT /locked/v?legal-hold", "<LegalHold><Status>ON</Status></LegalHold>")
	s.versions = append(s.versions, s.must("DELETE /locked/v", "").header.Get("x-amz-version-id"))
}

func (s *eventStore) postForm() {
	t := s.t
	endpoint, err := url.Parse(s.base)
	require.NoError(t, err)
	client, err := minio.New(endpoint.Host, &minio.Options{
		Creds: credentials.NewStaticV4(s.who.AccessKey, s.who.SecretKey, ""), Region: "us-east-1",
	})
	require.NoError(t, err)
	policy := minio.NewPostPolicy()
	require.NoError(t, errors.Join(
		policy.SetBucket("pail"), policy.SetKey("form"), policy.SetExpires(time.Now().UTC().Add(time.Hour))))
	_, fields, err := client.PresignedPostPolicy(t.Context(), policy)
	require.NoError(t, err)
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for name, value := range fields {
		require.NoError(t, form.WriteField(name, value))
	}
	file, err := form.CreateFormFile("file", "a")
	require.NoError(t, err)
	_, _ = io.WriteString(file, "hello") // a buffer takes every write
	require.NoError(t, form.Close())
	resp, err := cmp.Or(s.via, http.DefaultClient).Post(s.base+"/pail", form.FormDataContentType(), &body)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusNoContent, resp.StatusCode)
}

// normalized returns a body without the fields that Tiercel omits, and without the values that each server chooses.
func (s *eventStore) normalized(body string) string {
	for i, id := range s.versions {
		body = strings.ReplaceAll(body, `"versionId":"`+id+`"`, fmt.Sprintf(`"versionId":"version %d"`, i))
	}
	var sent map[string]any
	require.NoError(s.t, json.Unmarshal([]byte(body), &sent))
	record := sent["Records"].([]any)[0].(map[string]any)
	entity := record["s3"].(map[string]any)
	object := entity["object"].(map[string]any)
	_, err := time.Parse("2006-01-02T15:04:05.000Z", record["eventTime"].(string))
	assert.NoError(s.t, err)
	assert.Regexp(s.t, "^[0-9A-F]+$", object["sequencer"])
	for _, name := range []string{"eventTime", "userIdentity", "requestParameters", "responseElements", "source"} {
		delete(record, name)
	}
	delete(entity["bucket"].(map[string]any), "ownerIdentity")
	delete(object, "contentType")
	delete(object, "userMetadata")
	object["sequencer"] = ""
	if object["key"] == lastKey {
		delete(object, "versionId")
	}
	text, err := json.Marshal(sent)
	require.NoError(s.t, err)
	return string(text)
}
