//go:build backup

package drill

import (
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7/pkg/signer"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// rawClient sends REST, hub or S3 requests. Unlike an SDK, it shows all of a response.
type rawClient struct {
	t            *testing.T
	base, tenant string
	who          api.Credential // the S3 key is used if there is no token
}

type rawResponse struct {
	status int
	header http.Header
	body   string
}

func (d *backupDrill) rest(tenant string) rawClient {
	return rawClient{d.t, d.c.Nodes[0].URL(), tenant, api.Credential{Token: d.admin}}
}

func (d *backupDrill) hub(tenant string) rawClient {
	return rawClient{d.t, d.c.Nodes[0].Server() + "/hub", "", d.owners[tenant]}
}

func (d *backupDrill) objects(tenant string) rawClient {
	who := d.owners[tenant]
	who.Token = ""
	return rawClient{d.t, d.s3, "", who}
}

func base64MD5(text string) string {
	sum := md5.Sum([]byte(text))
	return base64.StdEncoding.EncodeToString(sum[:])
}

// send retries while the server is unavailable. line is "METHOD PATH", and each header is "Name: value".
func (c rawClient) send(line, body string, headers ...string) (r rawResponse) {
	c.t.Helper()
	method, path, _ := strings.Cut(line, " ")
	available := procs.Until(procs.Timeout, func() bool {
		req, err := http.NewRequestWithContext(c.t.Context(), method, c.base+path, strings.NewReader(body))
		require.NoError(c.t, err)
		if strings.HasPrefix(body, "{") {
			req.Header.Set("Content-Type", "application/json")
		}
		for _, h := range headers {
			name, value, _ := strings.Cut(h, ": ")
			req.Header.Set(name, value)
		}
		resp, err := http.DefaultClient.Do(c.authorize(req, body))
		if err != nil {
			r.body = err.Error()
			return false
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		assert.NoError(c.t, err, line)
		r = rawResponse{resp.StatusCode, resp.Header, string(text)}
		return r.status != http.StatusServiceUnavailable
	})
	require.True(c.t, available, "%s: %s", line, r.body)
	return r
}

func (c rawClient) authorize(req *http.Request, body string) *http.Request {
	if c.tenant != "" {
		req.Header.Set("X-Tenant-ID", c.tenant)
	}
	if c.who.Token != "" {
		bear(req, c.who.Token)
		return req
	}
	if body != "" {
		req.Header.Set("Content-MD5", base64MD5(body))
	}
	req.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256([]byte(body))))
	return signer.SignV4(*req, c.who.AccessKey, c.who.SecretKey, "", "us-east-1")
}

// must is send for a request that has to succeed. The drill continues after a failure.
func (c rawClient) must(line, body string, headers ...string) rawResponse {
	c.t.Helper()
	r := c.send(line, body, headers...)
	assert.Equal(c.t, 2, r.status/100, "%s %.100q: %d %.500s", line, body, r.status, r.body)
	return r
}

// into decodes a body in XML or JSON.
func (r rawResponse) into(t *testing.T, value any) {
	t.Helper()
	decode := json.Unmarshal
	if strings.HasPrefix(r.body, "<") {
		decode = xml.Unmarshal
	}
	assert.NoError(t, decode([]byte(r.body), value), "%.500s", r.body)
}

const minioRoot = "drill-root" // the user and the password

// backupBucket is a MinIO bucket with object lock, behind a proxy.
type backupBucket struct {
	rawClient
	dir, proxy string
	before     atomic.Pointer[func(*http.Request)] // the proxy calls it for each request
}

func startMinIO(t *testing.T) *backupBucket {
	ports, err := procs.FreePorts(1)
	require.NoError(t, err)
	address, root := fmt.Sprint("127.0.0.1:", ports[0]), api.Credential{AccessKey: minioRoot, SecretKey: minioRoot}
	b := &backupBucket{rawClient: rawClient{t, "http://" + address, "", root}, dir: t.TempDir()}
	cmd := exec.Command(cmp.Or(os.Getenv("MINIO"), "minio"), "server", "--quiet", "--address", address, b.dir)
	cmd.Stderr, cmd.Env = os.Stderr, []string{
		"MINIO_ROOT_USER=" + minioRoot, "MINIO_ROOT_PASSWORD=" + minioRoot, "MINIO_BROWSER=off", "MINIO_UPDATE=off",
		"MINIO_CI_CD=1", "HOME=" + t.TempDir(),
	}
	p, err := procs.Launch(cmd)
	require.NoError(t, err, "'make drill-backup' installs MinIO")
	t.Cleanup(p.Kill)
	b.must("PUT /backups", "", "x-amz-bucket-object-lock-enabled: true")
	b.must("PUT /backups?object-lock", `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>
		<DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>`)

	proxy := httptest.NewServer(&httputil.ReverseProxy{
		ErrorLog: log.New(io.Discard, "", 0), // killed commands break their connections
		Rewrite: func(r *httputil.ProxyRequest) {
			if before := b.before.Load(); before != nil {
				(*before)(r.In)
			}
			r.Out.URL.Scheme, r.Out.URL.Host = "http", address // the signed Host header stays
		},
	})
	t.Cleanup(proxy.Close)
	b.proxy = proxy.URL
	return b
}

func (b *backupBucket) list() string { return b.must("GET /backups?versions", "").body }

// checkHides checks that each object was written once, and that no name or content has one of the secrets.
func (b *backupBucket) checkHides(secrets ...string) {
	listing := b.list()
	assert.NotContains(b.t, listing, "<IsLatest>false", "an object was replaced or deleted")
	for _, secret := range secrets {
		assert.NotContains(b.t, listing, secret)
		assert.Empty(b.t, filesWith(b.t, b.dir, secret), secret)
	}
	b.must("PUT /backups/control", secrets[0])
	assert.NotEmpty(b.t, filesWith(b.t, b.dir, secrets[0]), "the search finds an unencrypted object")
}

func requestsTo(method, dir string) func(*http.Request) bool {
	return func(r *http.Request) bool { return r.Method == method && strings.Contains(r.URL.Path, dir) }
}

func readsLargeRange(r *http.Request) bool {
	var first, last int
	_, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last)
	return err == nil && last-first > 2<<20
}
