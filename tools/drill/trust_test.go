package drill

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/trust/sealing"
	"tiercel/tools/procs"
)

func (f *fortress) textOf(path ...string) string {
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(f.t, err)
	return string(text)
}

func (f *fortress) await(what string, so func() bool) {
	f.t.Helper()
	require.True(f.t, procs.Until(procs.Timeout, so), "%s\n%s", what, f.Logs(15))
}

func TestTrust_AnAuthorityIsRotatedUnderLoadAndARemovedNodeIsCutOff(t *testing.T) {
	f, next := newFortress(t), t.TempDir()
	f.must("certs", "init-ca", "--dir", next)
	old, fresh := f.textOf(f.certs, "ca.crt"), f.textOf(next, "ca.crt")
	require.True(t, f.roots.AppendCertsFromPEM([]byte(fresh)))
	install := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(f.certs, name), []byte(text), 0o600))
	}
	logged := func(text string, times int) {
		f.await(text, func() bool { return strings.Count(f.Logs(10_000), text) >= times })
	}
	load := procs.StartLoad(f.Cluster, 1, 1)
	install("ca.crt", old+fresh)
	logged("a file was read again", 3)
	for _, n := range f.Nodes {
		f.must("certs", "node", n.String(), "--dir", next, "--names", "127.0.0.1")
		install(n.String()+".key", f.textOf(next, n.String()+".key"))
		install(n.String()+".crt", f.textOf(next, n.String()+".crt"))
	}
	logged("a file was read again", 6)
	install("ca.crt", fresh)
	logged("a file was read again", 9)
	logged("the peer is no longer trusted", 4)
	load.Mark()
	_, err := load.FirstAck(procs.Timeout)
	require.NoError(t, err)
	load.Stop()
	require.Empty(t, load.Failures())
	require.NoError(t, load.Verify())

	master, err := f.Master(t.Context())
	require.NoError(t, err)
	removed := f.Nodes[master.Number()%3]
	id := regexp.MustCompile(`node_id: (\S+)`).FindStringSubmatch(f.textOf(removed.Dir(), "node.yaml"))[1]
	require.NoError(t, f.Do(master, "DELETE", "/cluster/workers/"+id+"?force=true", nil, "", nil))
	f.await("its peers reject it", func() bool {
		_, err := removed.WaitEnd(procs.Timeout)
		require.NoError(t, err)
		if strings.Contains(f.Logs(10_000), "connect to a peer: the worker "+id+" was permanently removed") {
			return true
		}
		require.NoError(t, removed.Start())
		return false
	})
}

func TestTrust_AClientIsDisconnectedWhenItsAuthorityIsWithdrawn(t *testing.T) {
	f, clients := &fortress{t: t, certs: t.TempDir(), roots: x509.NewCertPool()}, t.TempDir()
	f.must("certs", "init-ca", "--dir", f.certs)
	f.must("certs", "node", "n", "--dir", f.certs)
	f.must("certs", "init-ca", "--dir", clients)
	f.must("certs", "client", "c", "--dir", clients)
	ca := filepath.Join(f.certs, "ca.crt")
	own := []byte(f.textOf(ca))
	require.True(t, f.roots.AppendCertsFromPEM(own))
	require.NoError(t, os.WriteFile(ca, []byte(string(own)+f.textOf(clients, "ca.crt")), 0o600))
	cert, err := tls.LoadX509KeyPair(filepath.Join(clients, "c.crt"), filepath.Join(clients, "c.key"))
	require.NoError(t, err)
	config := &tls.Config{RootCAs: f.roots, Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13}
	f.Cluster = startCluster(t, procs.Options{
		Nodes: 1, TLS: config,
		Args: append(f.argsOf("n")[:6], "--tls-client-auth", "require"),
	})
	conn, err := tls.Dial("tcp", f.Nodes[0].HTTP, config)
	require.NoError(t, err)
	defer conn.Close()
	ended := func() bool {
		_, _ = io.WriteString(conn, "HEAD /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n") // the read fails, too
		_, err := conn.Read(make([]byte, 4096))
		return err != nil
	}
	require.False(t, ended())
	require.False(t, ended())
	require.NoError(t, os.WriteFile(ca, own, 0o600))
	f.await("the connection ends", ended)
}

// filesWith returns the names of the files of all nodes that contain a text.
func (f *fortress) filesWith(text string) (names []string) {
	for _, n := range f.Nodes {
		require.NoError(f.t, filepath.WalkDir(n.Dir(), func(path string, d fs.DirEntry, _ error) error {
			if strings.Contains(path, "ballast") {
				return nil
			}
			if content, err := os.ReadFile(path); err == nil && bytes.Contains(content, []byte(text)) {
				names = append(names, d.Name())
			}
			return nil
		}))
	}
	return names
}

func TestTrust_TheSealingKeyMovesIntoAKeyringAndOutlivesItsVersions(t *testing.T) {
	f, ring := newFortress(t), filepath.Join(t.TempDir(), "keyring.yaml")
	run := func(node int, args ...string) string {
		out, errs, status := f.cli(f.as(f.admin, f.Nodes[node]), args...)
		require.Zero(t, status, "%v: %s%s", args, out, errs)
		return out
	}
	var created struct {
		Secret string `json:"secret_key"`
	}
	out := run(1, "access", "key", "create", "job", "--tenant", "acme", "--role", "read-only", "-o", "json")
	require.NoError(t, json.Unmarshal([]byte(out), &created))
	key := strings.Fields(f.textOf(f.Nodes[1].Dir(), sealing.FileName))[1]
	raw, err := hex.DecodeString(key)
	require.NoError(t, err)
	assert.Equal(t, slices.Repeat([]string{sealing.FileName}, 3), f.filesWith(key))

	f.must("keyring", "create", ring)
	require.NoError(t, f.Stop())
	t.Setenv("TIERCEL_KEYRING", ring)
	for _, n := range f.Nodes {
		require.NoError(t, n.Start())
	}
	require.NoError(t, f.WaitFormed(procs.Timeout))
	for _, n := range f.Nodes {
		f.await("the file is removed", func() bool {
			_, err := os.Stat(filepath.Join(n.Dir(), sealing.FileName))
			return err != nil
		})
	}
	f.must("keyring", "rotate", ring)
	f.await("version 2 is active", func() bool { return strings.Contains(run(0, "keyring", "ls"), "replaced") })
	assert.Regexp(t, `default +1 .*retired`, run(2, "keyring", "rewrite"))
	assert.Equal(t, "the sealing key key-2 encrypts 1 secret\n", run(2, "access", "rotate-sealing-key"))
	for _, secret := range []string{key, string(raw), created.Secret} {
		assert.Empty(t, f.filesWith(secret))
	}
}
