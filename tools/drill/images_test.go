package drill

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

func TestImages_AnUnreadableReleaseSaysSoAndBlocksNoOther(t *testing.T) {
	const dir = "/cache/llm" // of tier 3
	c := cluster(t, 3)
	n := c.Nodes[0]
	rest := rawClient{t: t, base: n.URL(), via: n.Client()}
	rest.who.Token = n.Access().Token
	publish := func(name string) { rest.must("POST /releases", `{"directory":"`+dir+`","name":"`+name+`"}`) }
	weights := strings.Repeat("weights ", 200_000)

	// In the last layer, the file that is lost follows one that is not.
	rest.must("PUT /files"+dir+"/a", weights[:300_001], "X-Storage-Tier: 1")
	rest.must("PUT /files"+dir+"/b", weights[:300_002], "X-Storage-Tier: 1")
	rest.must("PUT /files"+dir+"/shared", weights, "X-Storage-Tier: 1")
	publish("safe")
	var small, receipt api.Receipt
	require.True(t, procs.Until(procs.Timeout, func() bool {
		rest.must("PUT /files"+dir+"/b", weights[:300_002]).into(t, &small)
		rest.must("PUT /files"+dir+"/shared", weights).into(t, &receipt)
		return small.Replicas[0].WorkerID == receipt.Replicas[0].WorkerID
	}), "both files must be on one node")
	rest.must("POST /copy", `{"from":"`+dir+`/shared","to":"`+dir+`/unique"}`)
	publish("lost")
	rest.must("POST /move", `{"from":"`+dir+`/unique","to":"`+dir+`/unhashed"}`)
	publish("new")
	tiercel(t, n, "release", "show", dir, "safe", "--build-image")
	tiercel(t, n, "release", "show", dir, "lost", "--build-image")

	registry := rest
	registry.base = n.Server() + "/v2" + dir
	var index oci.Index
	registry.must("GET /manifests/lost", "").into(t, &index)
	var manifest oci.Manifest
	registry.must("GET /manifests/"+index.Manifests[0].Digest.String(), "").into(t, &manifest)

	var list api.WorkerList
	rest.must("GET /cluster/workers", "").into(t, &list)
	require.Len(t, receipt.Replicas, 1)
	holder := list.Workers[slices.IndexFunc(list.Workers, func(w api.Worker) bool {
		return w.WorkerID == receipt.Replicas[0].WorkerID
	})]
	lost := slices.IndexFunc(c.Nodes, func(n *procs.Node) bool { return n.RPC == holder.Address })
	c.Nodes[lost].Kill()
	n = c.Nodes[(lost+1)%3]
	masterOf(t, c)
	get := func(path string) (status int, body string) {
		response, err := n.Access().Client().Get(n.Server() + "/v2" + dir + path)
		require.NoError(t, err, "a layer must fail before its response begins")
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		return response.StatusCode, string(text)
	}

	for _, shared := range []oci.Descriptor{manifest.Layers[0], manifest.Layers[2]} {
		_, body := get("/blobs/" + shared.Digest.String())
		assert.EqualValues(t, shared.Digest, fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(body))), "%.300s", body)
	}
	status, body := get("/blobs/" + manifest.Layers[1].Digest.String())
	assert.Equal(t, 503, status, body)
	out, err := runOn(n, "release", "show", dir, "new", "--build-image")
	assert.Error(t, err)
	assert.Contains(t, out, "release new: unhashed: ")

	require.NoError(t, c.Nodes[lost].Start())
	require.True(t, procs.Until(procs.Timeout, func() bool {
		status, body = get("/manifests/new")
		return status == 200
	}), body)
}

// Links and backups do not carry digests, so the other clusters must compute the pinned one from their own copies. The
// fixtures check that it survives an upgrade.
func TestImages_ADigestSurvivesARewriteALinkAndARestore(t *testing.T) {
	const dir = "/models/acme/llm"
	ring := filepath.Join(t.TempDir(), "keyring")
	out, err := exec.Command(build(t), "keyring", "create", ring).CombinedOutput()
	require.NoError(t, err, "%s", out)
	source := cluster(t, 1, "--keyring", ring)
	n := source.Nodes[0]
	rest := rawClient{t: t, base: n.URL(), who: api.Credential{Token: n.Access().Token}, via: n.Client()}
	putFile(t, n, dir+"/config.json", "{}")
	putFile(t, n, dir+"/weights", strings.Repeat("weights ", 200_000))
	rest.must("POST /releases", `{"directory":"`+dir+`","name":"v1"}`)
	pinned := pullImage(t, n, dir, "v1")
	// The pinned release is no longer the current one.
	putFile(t, n, dir+"/config.json", `{"layers":2}`)
	rest.must("POST /releases", `{"directory":"`+dir+`","name":"v2"}`)
	require.NotEqual(t, pinned, pullImage(t, n, dir, "v2"))

	rest.must("PUT /encoding", `{"prefix":"/models/","encrypt":true,"compress":true}`)
	require.NotContains(t, tiercel(t, n, "keyring", "rewrite"), "rewrote no record")
	assert.Equal(t, pinned, pullImage(t, n, dir, pinned), "after a rewrite")

	peer := cluster(t, 1, "--keyring", ring)
	addLink(t, source, peer, "default", peer.Servers(), "--prefix=/models/")
	assert.Equal(t, pinned, pullImage(t, peer.Nodes[0], dir, pinned), "over a link")

	target := t.TempDir()
	tiercel(t, n, "backup", "create", "--to", target)
	restored := cluster(t, 1, "--keyring", ring).Nodes[0]
	tiercel(t, restored, "backup", "restore", "--from", target, "--prefix", "/models/")
	assert.Equal(t, pinned, pullImage(t, restored, dir, pinned), "after a restore")
}

// pullImage waits until a node has an image, verifies all of its content, and returns the digest of its index.
func pullImage(t *testing.T, n *procs.Node, dir, reference string) string {
	t.Helper()
	registry := rawClient{t: t, base: n.Server() + "/v2" + dir, via: n.Client()}
	registry.who.Token = n.Access().Token
	digestOf := func(body string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(body))) }
	require.True(t, procs.Until(procs.Timeout, func() bool {
		response, err := n.Access().Client().Head(registry.base + "/manifests/" + reference)
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	}), "%s has no image %s", n, reference)

	var index oci.Index
	root := registry.must("GET /manifests/"+reference, "")
	root.into(t, &index)
	require.NotEmpty(t, index.Manifests)
	for _, platform := range index.Manifests {
		var manifest oci.Manifest
		answer := registry.must("GET /manifests/"+platform.Digest.String(), "")
		require.EqualValues(t, platform.Digest, digestOf(answer.body))
		answer.into(t, &manifest)
		for _, blob := range append(manifest.Layers, manifest.Config) {
			require.EqualValues(t, blob.Digest, digestOf(registry.must("GET /blobs/"+blob.Digest.String(), "").body))
		}
	}
	return digestOf(root.body)
}
