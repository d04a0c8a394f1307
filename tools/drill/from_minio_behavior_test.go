//go:build backup

package drill

import (
	"io"
	"net/http"
	"os/exec"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

// unsigned sends a request as a browser does, and returns the response without its body.
func (m *migration) unsigned(line string, headers ...string) rawResponse {
	method, path, _ := strings.Cut(line, " ")
	req, err := http.NewRequestWithContext(m.t.Context(), method, path, nil)
	require.NoError(m.t, err)
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	resp, err := m.new.via.Do(req)
	require.NoError(m.t, err)
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return rawResponse{status: resp.StatusCode, header: resp.Header}
}

// allowsUploadFrom reports whether a store accepts the preflight of an upload from a page.
func (m *migration) allowsUploadFrom(store rawClient, bucket, origin string) bool {
	r := m.unsigned("OPTIONS "+store.base+"/"+bucket+"/upload", "Origin: "+origin,
		"Access-Control-Request-Method: PUT", "Access-Control-Request-Headers: content-type,x-amz-acl")
	return r.header.Get("Access-Control-Allow-Origin") != ""
}

// checkBrowsers expects the same responses to unsigned requests from both stores.
func (m *migration) checkBrowsers() {
	const origin = "https://app.example"
	web := m.new
	web.who = webKey
	for _, store := range []rawClient{m.old, web} {
		store.must("PUT /photos/with-acl", "private", "x-amz-acl: public-read")
		assert.Equal(m.t, http.StatusForbidden, m.unsigned("GET "+store.base+"/photos/with-acl").status, "an ACL")

		r := m.unsigned("GET "+store.base+"/photos/public/logo", "Origin: "+origin)
		assert.Equal(m.t, http.StatusOK, r.status, "the policy")
		assert.Equal(m.t, origin, r.header.Get("Access-Control-Allow-Origin"))
		assert.Equal(m.t, "true", r.header.Get("Access-Control-Allow-Credentials"))
		assert.Contains(m.t, r.header.Get("Access-Control-Expose-Headers"), "Content-Range")
		assert.True(m.t, m.allowsUploadFrom(store, "photos", origin))
		assert.Equal(m.t, http.StatusForbidden, m.unsigned("GET "+store.base+"/photos/plain").status)
	}
}

// checkDifferences sends the requests that the guide lists as different, and finds them with its trace.
func (m *migration) checkDifferences() {
	const download = "/photos/public/logo?response-content-disposition=attachment"
	assert.Equal(m.t, http.StatusNotFound, m.new.send("GET /photos//plain", "").status)
	assert.Equal(m.t, http.StatusBadRequest, m.unsigned("GET "+m.new.base+download).status)
	assert.Equal(m.t, http.StatusBadRequest, m.new.send("PUT /photos/acl", "", "x-amz-acl: public-read-write").status)
	m.new.must("GET "+download, "")

	_, section, _ := strings.Cut(m.guide, "## Requests that behave differently")
	command, filter, _ := strings.Cut(shellBlock.FindStringSubmatch(section)[1], " | ")
	cmd := exec.Command("bash", "-c", "exec "+command+" >trace.json")
	cmd.Dir, cmd.Env = m.dir, m.env
	trace, err := procs.Launch(cmd)
	require.NoError(m.t, err)
	defer trace.Kill()
	awaitTrace := func(mark string) {
		require.True(m.t, procs.Until(procs.Timeout, func() bool {
			m.old.send("HEAD /photos/"+mark, "")
			_, err := m.shell("grep -qs /photos/" + mark + " trace.json")
			return err == nil
		}))
	}
	awaitTrace("trace-begins")
	m.old.must("GET /photos//plain", "")
	assert.Equal(m.t, http.StatusOK, m.unsigned("GET "+m.old.base+download).status)
	m.old.must("GET /photos/plain?response-content-disposition=attachment", "")
	m.old.must("PUT /photos/acl", "", "x-amz-acl: public-read-write")
	m.old.must("PUT /photos/private", "", "x-amz-acl: private")
	m.old.must("PUT /created", "")
	awaitTrace("trace-ends")
	var found []string
	for line := range strings.Lines(m.run("sed '/trace-ends/,$d' trace.json | " + filter)) {
		found = append(found, strings.Join(strings.Fields(line)[:2], " "))
	}
	assert.ElementsMatch(m.t, []string{
		"slash /photos//plain", "response /photos/public/logo", "acl /photos/acl", "bucket /created",
	}, found)
}

// checkRestrictedOrigins restricts MinIO's origins during a move, and leaves them so.
func (m *migration) checkRestrictedOrigins() {
	m.old.must("PUT /site", "")
	m.old.must("PUT /no-cors", "")
	m.must(3, "site")
	m.run("mc admin config set old api 'cors_allow_origin=https://a.example,https://*.b.example'")
	m.must(6, "site")
	m.must(3, "no-cors --skip cors")
	assert.Equal(m.t, http.StatusNotFound, m.new.send("GET /no-cors?cors", "").status)
	for origin, allowed := range map[string]bool{
		"https://a.example": true, "https://x.b.example": true, "http://a.example": false, "https://c.example": false,
	} {
		assert.Equal(m.t, allowed, m.allowsUploadFrom(m.old, "site", origin), origin)
		assert.True(m.t, procs.Until(procs.Timeout, func() bool {
			return m.allowsUploadFrom(m.new, "site", origin) == allowed
		}), origin)
	}
}

// checkOwnMetadata moves metadata with the names that rclone uses. The content must not be copied a second time.
func (m *migration) checkOwnMetadata() {
	m.old.must("PUT /stamped", "")
	m.old.must("PUT /stamped/plain", "text")
	m.old.must("PUT /stamped/milliseconds", "text", "x-amz-meta-mtime: 1700000000123")
	m.old.must("PUT /stamped/words", "text", "x-amz-meta-mtime: 2020-01-02T03:04:05Z", "x-amz-meta-btime: yesterday",
		"x-amz-meta-md5chksum: mine", "x-amz-meta-camera: a", "Cache-Control: max-age=60", "x-amz-tagging: team=a")
	m.must(3, "stamped")
	m.must(4, "stamped")
	assert.Contains(m.t, m.must(5, "stamped"), "3 verified, 0 copied")
	assert.Contains(m.t, m.must(6, "stamped"), "3 unchanged, 0 verified, 0 copied, 0 deleted, 0 failed, 0 bytes")
	m.compare("stamped")
	assert.Equal(m.t, "1700000000123", m.new.must("HEAD /stamped/milliseconds", "").header.Get("x-amz-meta-mtime"))
	words := m.new.must("HEAD /stamped/words", "").header
	for name, value := range map[string]string{
		"mtime": "2020-01-02T03:04:05Z", "btime": "yesterday", "md5chksum": "mine",
	} {
		assert.Equal(m.t, value, words.Get("x-amz-meta-"+name))
	}
}

// checkLeftBehind expects a warning or a refusal for a quota, and for versions that the move would not carry.
func (m *migration) checkLeftBehind() {
	m.old.must("PUT /late", "")
	m.old.must("PUT /late/a", "first")
	assert.NotContains(m.t, m.must(3, "late"), "WARNING")
	m.run("mc quota set old/late --size 1GiB")
	assert.Contains(m.t, m.must(3, "late"), "quota of 1073741824 bytes")
	m.must(5, "late")
	m.old.must("PUT /late?versioning", versioningOf("Enabled"))
	m.old.must("PUT /late/a", "second")
	m.fails(5, "late", "now has versioning")

	m.run("mv late.carry saved.carry")
	m.fails(3, "late --reuse", "must be empty")
	m.run("mv saved.carry late.carry")
	m.must(3, "late --current-only")
	m.must(6, "late")
	m.fails(3, "late/", "not the name of a bucket")
}

func (m *migration) run(script string) string {
	m.t.Helper()
	out, err := m.shell(script)
	require.NoError(m.t, err)
	return out
}
