package drill

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/internal/trust/tokens"
	"tiercel/store/datadir"
)

// The flags of the Compose file, with and without its root key.
var (
	composeFlags = []string{"--insecure", "--s3", "127.0.0.1:0"}
	rootKeyFlags = slices.Concat(composeFlags,
		[]string{"--root-access-key", "admin", "--root-secret-key", "a-secret-of-16-characters"})
)

// anonymousStatuses returns the statuses of requests without credentials to REST, the hub, the metrics and S3.
func (n *managedNode) anonymousStatuses() (statuses []int) {
	n.t.Helper()
	s3 := regexp.MustCompile(` s3=(\S+)`).FindStringSubmatch(n.out.String())[1]
	for _, url := range []string{
		n.http + "/api/v1/storage/files", n.http + "/api/v1/storage/cluster/workers", n.http + "/hub/api/models",
		n.http + "/metrics", s3 + "/",
	} {
		resp, err := http.Get("http://" + url)
		require.NoError(n.t, err)
		require.NoError(n.t, resp.Body.Close())
		statuses = append(statuses, resp.StatusCode)
	}
	return statuses
}

func (n *managedNode) isClosed(why string) {
	n.t.Helper()
	assert.Equal(n.t, []int{401, 401, 401, 401, 403}, n.ready().anonymousStatuses(), why)
}

// createsToken shows that the operator is not locked out.
func (n *managedNode) createsToken(name string) {
	n.t.Helper()
	cmd := exec.Command(n.program, "access", "token", "create", name, "--cluster", "--role", "admin")
	cmd.Env = []string{"TIERCEL_DATA_DIR=" + n.dir}
	out, err := cmd.CombinedOutput()
	require.NoError(n.t, err, "%s", out)
}

// stopAndRemove stops the node cleanly, and removes files of its directory.
func (n *managedNode) stopAndRemove(names ...string) {
	require.NoError(n.t, n.cmd.Process.Signal(syscall.SIGTERM))
	<-n.exited
	for _, name := range names {
		require.NoError(n.t, os.RemoveAll(n.path(name)))
	}
}

func TestStart_AuthenticationStaysOnWithoutTheRootKey(t *testing.T) {
	n := newManagedNode(t).start(rootKeyFlags...).ready()
	n.stopAndRemove("audit")
	assert.Contains(t, n.must("server", "--check", "--data-dir", n.dir), "start the node with --no-auth")
	n.start(composeFlags...).isClosed("the directory is marked")
	n.start(append(composeFlags, "--no-auth")...).ready()
	assert.Equal(t, []int{200, 200, 200, 200}, n.anonymousStatuses()[:4])
	n.stopAndRemove("audit")
	n.start(composeFlags...).isClosed("--no-auth is gone")

	// Release 0.1.0 leaves no mark.
	n.stopAndRemove(datadir.AuthRequiredFile)
	n.start(composeFlags...).isClosed("the audit log has refusals")
	n.createsToken("first")
	n.stopAndRemove(datadir.AuthRequiredFile, "audit")
	n.start(composeFlags...).isClosed("the cluster has a token")
	n.createsToken("second")
}

func TestStart_ANodeThatJoinsAClosedClusterServesNobodyWithoutCredentials(t *testing.T) {
	first := newManagedNode(t).start(append(rootKeyFlags, "--license", enterprise(t))...).ready()
	n := newManagedNode(t).start(append(composeFlags, "--join", first.rpc)...)
	n.await("the node rejects a client", func() bool {
		resp, err := http.Get("http://" + n.http + "/api/v1/storage/files")
		if err != nil {
			return false
		}
		require.NoError(t, resp.Body.Close())
		require.NotEqual(t, http.StatusOK, resp.StatusCode)
		return resp.StatusCode == http.StatusUnauthorized
	})
	n.isClosed("the other node has a root key")
	assert.Equal(t, 1, strings.Count(n.out.String(), "ready "))
	n.createsToken("first")
}

// rootKeyStatus starts the node, and returns the status of a request with the key of rootKeyFlags.
func (n *managedNode) rootKeyStatus(flags []string) int {
	s3 := regexp.MustCompile(` s3=(\S+)`).FindStringSubmatch(n.start(flags...).ready().out.String())[1]
	root := api.Credential{AccessKey: "admin", SecretKey: "a-secret-of-16-characters"}
	return rawClient{t: n.t, base: "http://" + s3, via: http.DefaultClient, who: root}.send("GET /", "").status
}

func TestStart_ATokenFileRetiresTheRootKeyThatItReplaces(t *testing.T) {
	n := newManagedNode(t)
	require.Equal(t, http.StatusOK, n.rootKeyStatus(rootKeyFlags))
	n.stopAndRemove()
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	n.must("security", "token-file", "create", "--file", file, "--name", "ops", "--role", "admin", "--cluster")
	require.Equal(t, http.StatusForbidden, n.rootKeyStatus(append([]string{"--auth-tokens", file}, composeFlags...)))
	n.await("the node retires the key", n.hasRevoked)
	n.stopAndRemove()
	assert.Equal(t, http.StatusForbidden, n.rootKeyStatus(rootKeyFlags))
}

func (n *managedNode) hasRevoked() bool {
	text, _ := os.ReadFile(n.path(tokens.HistoryFile))
	return strings.Contains(string(text), `"revoked"`)
}

func TestStart_ARootKeyThatWasRetiredStaysRevoked(t *testing.T) {
	n := newManagedNode(t)
	status := n.rootKeyStatus
	require.Equal(t, http.StatusOK, status(rootKeyFlags))
	n.stopAndRemove()
	require.Equal(t, http.StatusForbidden, status(composeFlags))
	n.stopAndRemove()
	require.Equal(t, http.StatusOK, status(rootKeyFlags), "nothing had taken its place, so it was only forgotten")

	n.stopAndRemove()
	require.Equal(t, http.StatusForbidden, status(composeFlags))
	n.createsToken("successor")
	n.await("the node retires the key", n.hasRevoked)
	n.stopAndRemove()
	assert.Equal(t, http.StatusForbidden, status(rootKeyFlags))
	n.stopAndRemove()
	n.must("security", "token-file", "reinstate", "root", "--data-dir", n.dir)
	assert.Equal(t, http.StatusOK, status(rootKeyFlags))

	n.stopAndRemove()
	require.NoError(t, os.WriteFile(n.path(tokens.HistoryFile), nil, 0o600))
	out, err := n.try("server", "--data-dir", n.dir, "--http", n.http, "--rpc", n.rpc, "--s3", "off")
	assert.Error(t, err)
	assert.Contains(t, out, tokens.HistoryFile+" cannot be read")
}
