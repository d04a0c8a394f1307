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
	"net/http"
	"strings"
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
	via          *http.Client   // nil: the default
}

type rawResponse struct {
	status int
	header http.Header
	body   string
}

// customerKeyFor returns the SSE-C headers of a path, or nil if it needs none.
func customerKeyFor(path string) []string {
	const header, key = "x-amz-server-side-encryption-customer-", "0123456789abcdef0123456789abcdef"
	if !strings.HasSuffix(path, "sse-c") {
		return nil
	}
	return []string{
		header + "algorithm: AES256", header + "key: " + base64.StdEncoding.EncodeToString([]byte(key)),
		header + "key-MD5: " + base64MD5(key),
	}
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
		resp, err := cmp.Or(c.via, http.DefaultClient).Do(c.authorize(req, body))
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
