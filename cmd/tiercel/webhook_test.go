package main

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
)

// receiver verifies requests as the libraries of Standard Webhooks do.
type receiver struct {
	mu     sync.Mutex
	secret string
	seen   []string
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	body, _ := io.ReadAll(req.Body)
	key, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(r.secret, "whsec_"))
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%s.%s", req.Header.Get("webhook-id"), req.Header.Get("webhook-timestamp"), body)
	var event api.WebhookEvent
	if req.Header.Get("webhook-signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) ||
		req.URL.RawQuery != "token=private" || json.Unmarshal(body, &event) != nil {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	for _, c := range event.Data.Changes {
		r.seen = append(r.seen, c.Type+" "+c.Path)
	}
}

func (r *receiver) trust(output string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.secret = regexp.MustCompile(`whsec_\S+`).FindString(output)
}

func (r *receiver) changes() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.seen, ", ")
}

func TestWebhook_DeliversSignedChangesAcrossRotations(t *testing.T) {
	r := &receiver{}
	server := httptest.NewTLSServer(r)
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t,
		os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	node := "http://" + startNode(t, "--s3", "off")
	c := &shell{t: t, environ: []string{"TIERCEL_SERVER=" + node, "TIERCEL_TENANT=acme"}}
	webhook := func(args ...string) string { return c.must(append([]string{"storage", "webhook"}, args...)...) }
	await := func(read func() string, part string) {
		t.Helper()
		require.EventuallyWithT(t, func(t *assert.CollectT) { assert.Contains(t, read(), part) }, 2*time.Minute,
			50*time.Millisecond)
	}
	list := func() string { return webhook("ls") }
	metrics := func() string {
		response, err := http.Get(node + "/metrics")
		require.NoError(t, err)
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return string(text)
	}

	r.trust(webhook("set", "indexer", "--url", server.URL+"/in?token=private", "--prefix", "/docs", "--ca", ca))
	c.must("put", ca, "/other/a")
	c.must("put", ca, "/docs/a")
	await(r.changes, "put /docs/a")

	// The receiver has dropped the old secret, and lacks the new one, so the change waits.
	rotated := webhook("set", "indexer", "--rotate-secret")
	c.must("access", "rotate-sealing-key")
	r.trust("")
	c.must("rm", "/docs/a")
	await(list, "status 401")
	await(metrics, `tiercel_webhook_lag_changes{tenant="acme",webhook="indexer"} 1`)
	assert.NotRegexp(t, "whsec_|private", list()+webhook("ls", "-o", "json")+webhook("set", "indexer"))
	r.trust(rotated)
	await(list, "none  ok")
	assert.Equal(t, "put /docs/a, delete /docs/a", r.changes())

	for reason, args := range map[string][]string{
		"needs a URL": {"new"}, "https://": {"new", "--url", "ftp://host/"}, "letters": {"a:b", "--url", server.URL},
		"whsec_": {"indexer", "--secret-file", ca}, "must start with": {"indexer", "--prefix", "docs"},
	} {
		assert.Contains(t, c.run(append([]string{"storage", "webhook", "set"}, args...)...).stderr, reason)
	}
	audit := func() string { return c.must("security", "audit", "--limit", "0", "-o", "json") }
	await(audit, `"kind":"subscription"`)
	assert.Contains(t, audit(), "/webhooks")
	assert.NotRegexp(t, "whsec_|private", audit())
	assert.NotContains(t, webhook("ls", "--tenant", "other"), "indexer")
	webhook("rm", "indexer")
	assert.NotContains(t, list(), "indexer")
}
