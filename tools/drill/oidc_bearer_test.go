//go:build oidc

package drill

import (
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

// bearerCluster has three nodes, and the principal acme/trainer.
type bearerCluster struct {
	frontDoor
	nodes *procs.Cluster
	dir   string
}

func startBearerCluster(t *testing.T) bearerCluster {
	dir := t.TempDir()
	nodes := startCluster(t, procs.Options{Dir: dir, Nodes: 3})
	c := bearerCluster{doorOf(t, nodes.Nodes[0]), nodes, dir}
	c.run("access principal set trainer --tenant acme --grant read,write:/models/")
	return c
}

// expect requires a status from all nodes. Before it they may respond with 503, or still accept the token.
func (c bearerCluster) expect(want int, token string) {
	c.t.Helper()
	for _, n := range c.nodes.Nodes {
		var got int
		procs.Until(procs.Timeout, func() bool {
			got = doorOf(c.t, n).rest(token, "GET", "/files?prefix=/models/")
			return got == want || (got != 503 && got != 200)
		})
		require.Equal(c.t, want, got)
	}
}

func TestOIDC_AServiceAccountWorksOnAllNodesUntilItsTrustIsWithdrawn(t *testing.T) {
	c, p := startBearerCluster(t), startTLSProvider(t)
	var groups []string
	for i := range 350 {
		groups = append(groups, fmt.Sprintf("%036d", i))
	}
	const subject = "system:serviceaccount:training:trainer"
	claims := map[string]any{"sub": subject, "kubernetes.io": map[string]any{"namespace": "training"}, "groups": groups}
	token := p.mint("tiercel", claims, time.Hour)
	set := "access issuer set k8s --audience tiercel --url " + p.url +
		" --map acme/trainer:kubernetes.io/namespace=training,groups=*349"
	c.expect(401, token)
	assert.Contains(t, c.run(set), "unreachable", "its CA is not trusted")
	c.expect(503, token)
	c.run(set + " --ca " + p.ca)
	c.expect(200, token)
	c.expect(401, p.mint("vault", claims, time.Hour))
	c.expect(401, p.token("stranger", time.Hour))
	assert.Equal(t, 403, c.rest(token, "GET", "/files/other"))
	assert.Equal(t, 403, c.rest(token, "DELETE", "/issuers/"+token[:200]+"."+token[len(token)-100:]))
	assert.Contains(t, c.run("audit --principal trainer -o json"), `"identity":"`+subject)

	c.run("access principal rm trainer")
	c.run("access token create trainer --tenant acme --role read-write")
	c.expect(401, token)
	assert.Contains(t, c.run("access issuer ls"), "principal deleted")

	resp, err := p.client.Get(p.url + "/jwks")
	require.NoError(t, err)
	defer resp.Body.Close()
	keys, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	file := filepath.Join(c.dir, "jwks.json")
	require.NoError(t, os.WriteFile(file, keys, 0o600))
	p.stop()
	c.run(set + " --jwks " + file)
	c.run("access token revoke trainer") // the principal is no longer implicit
	c.expect(200, token)

	upload, err := tls.Dial("tcp", c.nodes.Nodes[2].HTTP, c.nodes.Access().TLS)
	require.NoError(t, err)
	defer upload.Close()
	require.NoError(t, upload.SetDeadline(time.Now().Add(procs.Timeout)))
	// The body exceeds the socket buffers, so the write returns only after the request was admitted.
	_, err = fmt.Fprintf(upload, "PUT /api/v1/storage/files/models/a HTTP/1.1\r\nHost: h\r\n"+
		"Authorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s", token, 32<<20, make([]byte, 16<<20))
	require.NoError(t, err)
	c.run("access issuer rm k8s")
	response, _ := io.ReadAll(upload)
	assert.Contains(t, string(response), "while it was in flight")
	c.expect(401, token)

	c.nodes.Kill()
	assert.NotEmpty(t, filesWith(t, c.dir, subject), "the search sees the audit log")
	assert.Empty(t, filesWith(t, c.dir, token[len(token)-100:], token[100:200]))
}

func TestOIDC_KeysOutlastAnOutageAndFollowARotation(t *testing.T) {
	c, p := startBearerCluster(t), startProvider(t)
	c.run("access issuer set corp --client-id tiercel --map acme/trainer:sub=* --url " + p.url)
	seen, unseen := p.token("ann", time.Hour), p.token("bob", time.Hour)
	c.expect(200, seen)
	p.stop()
	c.expect(200, unseen)
	warns := func() bool {
		resp, err := c.nodes.Nodes[0].Client().Get(c.server + "/api/v1/storage/cluster/status")
		require.NoError(t, err)
		defer resp.Body.Close()
		status, _ := io.ReadAll(resp.Body)
		return strings.Contains(string(status), "issuer_unreachable")
	}
	require.True(t, procs.Until(procs.Timeout+time.Minute, warns))
	c.expect(200, seen)

	p = startProvider(t, "--port", p.url[strings.LastIndex(p.url, ":")+1:]) // with a new key
	c.expect(200, p.token("ann", time.Hour))
	c.expect(401, seen)
	require.True(t, procs.Until(procs.Timeout, func() bool { return !warns() }))
}
