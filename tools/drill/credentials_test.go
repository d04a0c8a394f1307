package drill

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// frontDoor is a node as its clients and its operator reach it.
type frontDoor struct {
	t      *testing.T
	server string
	s3     s3Endpoint
}

func doorOf(t *testing.T, n *procs.Node) frontDoor { return frontDoor{t, n.Server(), s3Of(n)} }

// run runs a command as the admin, and returns its standard output.
func (d frontDoor) run(line string) string {
	d.t.Helper()
	cmd := d.s3.Command(build(d.t), d.server, strings.Fields(line)...)
	cmd.Stderr = &said{}
	out, err := cmd.Output()
	require.NoError(d.t, err, "%s: %s%s", line, out, cmd.Stderr)
	return strings.TrimSpace(string(out))
}

// tokenOf creates a token in a cluster. With an empty tenant it is bound to the cluster.
func tokenOf(t *testing.T, c *procs.Cluster, name, role, tenant string) string {
	var made api.Credential
	request := fmt.Sprintf(`{"name":%q,"role":%q,"tenant":%q,"cluster":%t}`, name, role, tenant, tenant == "")
	require.NoError(t, c.Do(c.Nodes[0], "POST", "/tokens", nil, request, &made))
	return made.Token
}

// create returns a token and a key of one principal, who may use /models/llm/.
func (d frontDoor) create(name string) (both api.Credential) {
	for _, kind := range []string{"token", "key"} {
		out := d.run("access " + kind + " create " + name + " --grant read,write:/models/llm/ --expires 30d -o json")
		require.NoError(d.t, json.Unmarshal([]byte(out), &both))
	}
	return both
}

func (d frontDoor) rest(token, method, path string) int {
	req, err := http.NewRequestWithContext(d.t.Context(), method, d.server+"/api/v1/storage"+path, nil)
	require.NoError(d.t, err)
	bear(req, token)
	resp, err := d.s3.Anonymous().Do(req)
	require.NoError(d.t, err)
	defer resp.Body.Close()
	return resp.StatusCode
}

// head returns the statuses of one attempt each over REST and S3, for a file below /models/.
func (d frontDoor) head(who api.Credential, key string) [2]int {
	statuses := [2]int{d.rest(who.Token, "HEAD", "/files/models/"+key), http.StatusOK}
	in := &s3.HeadObjectInput{Bucket: new("models"), Key: &key}
	_, err := s3Client(d.s3).HeadObject(d.t.Context(), in, func(o *s3.Options) {
		o.Credentials = credentials.NewStaticCredentialsProvider(who.AccessKey, who.SecretKey, "")
		o.Retryer = aws.NopRetryer{}
	})
	if err != nil {
		failed, answered := errors.AsType[*smithyhttp.ResponseError](err)
		require.True(d.t, answered, "%v", err)
		statuses[1] = failed.HTTPStatusCode()
	}
	return statuses
}

// answer is head, repeated while the node is unavailable.
func (d frontDoor) answer(who api.Credential, key string) (statuses [2]int) {
	procs.Until(procs.Timeout, func() bool {
		statuses = d.head(who, key)
		return max(statuses[0], statuses[1]) != http.StatusServiceUnavailable
	})
	return statuses
}

func TestCredentials_WorkAndEndOnAllNodesAndARestoreRevivesNone(t *testing.T) {
	works, forbidden, unknown := [2]int{200, 200}, [2]int{403, 403}, [2]int{401, 403}
	dir, local := t.TempDir(), &fortress{t: t}
	file, backup := filepath.Join(dir, "tokens.yaml"), filepath.Join(dir, "catalog.backup")
	admin := local.must("token", "create", "--file", file, "--name", "ops", "--role", "admin", "--cluster")
	keyring := filepath.Join(t.TempDir(), "keyring.yaml")
	local.must("keyring", "create", keyring)
	args := []string{"--heartbeat-interval=500ms", "--auth-tokens", file, "--keyring", keyring}
	c := startCluster(t, procs.Options{Nodes: 3, Args: args})
	var doors []frontDoor
	for _, n := range c.Nodes {
		doors = append(doors, doorOf(t, n))
	}
	doors[0].run("put " + file + " /models/llm/a")
	doors[0].run("put " + file + " /models/llm2/a")

	kept, leaked := doors[0].create("kept"), doors[1].create("leaked")
	for _, d := range doors {
		assert.Equal(t, works, d.answer(leaked, "llm/a"), "a new credential is never unknown")
		assert.Equal(t, forbidden, d.answer(leaked, "llm2/a"))
		assert.Equal(t, 403, d.rest(leaked.Token, "DELETE", "/files/models/llm/a"))
	}

	doors[0].run("backup " + backup)
	doors[2].run("access token revoke leaked")
	doors[2].run("access key revoke leaked")
	for _, d := range doors {
		require.True(t, procs.Until(procs.Timeout, func() bool { return d.head(leaked, "llm/a") == unknown }))
	}
	assert.NotContains(t, doors[0].run("access principal ls"), "leaked")

	doors[0].run("config set access.lease_seconds=5")
	assert.Contains(t, doors[0].run("access key ls"), kept.AccessKey) // the node has read the new lease with it
	c.Nodes[1].Pause()
	c.Nodes[2].Pause()
	require.True(t,
		procs.Until(procs.Timeout, func() bool { return doors[0].rest(kept.Token, "GET", "/whoami") == 503 }))
	assert.Equal(t, [2]int{503, 503}, doors[0].head(kept, "llm/a"))
	assert.Equal(t, 200, doors[0].rest(admin, "GET", "/whoami"), "the token file needs no lease")
	c.Nodes[1].Resume()
	c.Nodes[2].Resume()
	assert.Equal(t, works, doors[0].answer(kept, "llm/a"))
	c.Kill()

	restored := filepath.Join(t.TempDir(), "restored")
	local.must("restore", backup, "--data-dir", restored)
	s := start(t, restored, args...)
	d := frontDoor{t, s.url, s.endpoint()}
	assert.Equal(t, unknown, d.answer(leaked, "llm/a"))
	assert.Equal(t, unknown, d.answer(kept, "llm/a"))
	assert.Regexp(t, `leaked .* suspended`, d.run("access token ls"))
	assert.Equal(t, "resumed 1 token", d.run("access resume token kept"))
	d.run("access principal rm leaked")
	assert.Equal(t, "resumed 5 credentials", d.run("access resume --all"),
		"the key of kept, the token and the key of the first admin, and two join tokens")
	d.run("tier set 1 --min-copies 1") // the old workers stay members, and never return
	d.run("put " + file + " /models/llm/b")
	assert.Equal(t, works, d.answer(kept, "llm/b"))
	assert.Equal(t, unknown, d.answer(leaked, "llm/b"))
	s.kill()

	for _, dir := range []string{filepath.Dir(c.Nodes[0].Dir()), restored, dir} { // the last has the backup
		assert.NotEmpty(t, filesWith(t, dir, kept.AccessKey), "the search sees the rows")
		assert.Empty(t, filesWith(t, dir, admin, kept.Token, kept.SecretKey, leaked.Token, leaked.SecretKey))
	}
}

// loader returns the preparation of an example about the principal "loader". It has a credential under path, unless
// path is empty.
func loader(path string) func(*contract) []string {
	return func(w *contract) []string {
		w.do("DELETE", "/principals/loader", "")
		if path != "" {
			w.do("POST", path, `{"name":"loader","role":"read-only"}`)
		}
		return nil
	}
}

// issuer prepares the examples about issuers.
func (w *contract) issuer() []string {
	w.do("PUT", "/principals/jobs", `{"tenant":"acme","role":"read-only"}`)
	w.do("PUT", "/issuers/loader", `{"url":"https://127.0.0.1:1","audiences":["a"],"client_id":"a",
		"mappings":[{"claims":{"sub":"a"},"tenant":"acme","principal":"jobs"}]}`)
	return nil
}
