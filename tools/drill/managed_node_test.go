package drill

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// managedNode is a process whose flags a drill chooses for each start. Commands use its local token. Its data
// directory is its only disk, because these drills copy and exchange whole nodes.
type managedNode struct {
	t              *testing.T
	dir, http, rpc string
	host           string
	program        string   // for the next start and for commands
	flags          []string // of the last start
	out, log       *said
	cmd            *exec.Cmd
	exited         chan struct{}
}

func newManagedNode(t *testing.T) *managedNode {
	ports, err := procs.FreePorts(2)
	require.NoError(t, err)
	n := &managedNode{
		t: t, program: build(t), dir: t.TempDir(), host: fmt.Sprint("host-", ports[0]),
		http: fmt.Sprint("127.0.0.1:", ports[0]), rpc: fmt.Sprint("127.0.0.1:", ports[1]),
	}
	t.Cleanup(func() {
		n.kill()
		if t.Failed() && n.log != nil {
			text := n.log.String()
			t.Logf("%s: %s", n.rpc, text[max(0, len(text)-2000):])
		}
	})
	return n
}

// managedCluster starts a cluster with the command that its first node prints, and writes the file /models/kept.
func managedCluster(t *testing.T, size int, flags ...string) []*managedNode {
	first := newManagedNode(t).start(append(flags, "--secure", "--license", enterprise(t))...).ready()
	first.await("the join command", func() bool { return strings.Contains(first.out.String(), "--join-token") })
	nodes := []*managedNode{first}
	for len(nodes) < size {
		nodes = append(nodes, newManagedNode(t).start(append(joinFlags(first.out.String()), flags...)...).ready())
	}
	first.await("the other nodes have the log", func() bool {
		out, _ := first.try("workers")
		return size == 1 || (size == 2 && strings.Contains(out, "learner")) || strings.Count(out, " voter") == 2
	})
	first.put("/models/kept")
	return nodes
}

func joinFlags(output string) []string {
	_, flags, _ := strings.Cut(output, "tiercel server ")
	return strings.Fields(flags)[:4:4]
}

// invite creates a join token, and returns the flags that use it.
func (n *managedNode) invite(args ...string) []string {
	return joinFlags(n.must(append([]string{"access", "join-token", "create"}, args...)...))
}

func (n *managedNode) start(flags ...string) *managedNode {
	n.kill()
	n.flags, n.out, n.log, n.exited = flags, &said{}, &said{}, make(chan struct{})
	n.cmd = exec.Command(n.program, slices.Concat([]string{
		"server", "--data-dir", n.dir, "--http", n.http, "--rpc", n.rpc, "--s3", "off", "--host", n.host,
	}, flags)...)
	n.cmd.Stdout, n.cmd.Stderr, n.cmd.Env = n.out, n.log, []string{}
	require.NoError(n.t, n.cmd.Start())
	go func() {
		defer close(n.exited)
		_ = n.cmd.Wait() // the log says why
	}()
	return n
}

func (n *managedNode) restart() *managedNode { return n.start(n.flags...) }

func (n *managedNode) kill() {
	if n.cmd != nil {
		_ = n.cmd.Process.Kill() // it may have exited
		<-n.exited
	}
}

func (n *managedNode) await(what string, so func() bool) {
	n.t.Helper()
	require.True(n.t, procs.Until(procs.Timeout, so), what)
}

// comesUp waits for the ready line or the exit, and reports which it was.
func (n *managedNode) comesUp() (ready bool) {
	n.t.Helper()
	n.await("the node is ready or exits", func() bool {
		select {
		case <-n.exited:
			return true
		default:
			ready = strings.HasPrefix(n.out.String(), "ready ")
			return ready
		}
	})
	return ready
}

func (n *managedNode) ready() *managedNode {
	n.t.Helper()
	require.True(n.t, n.comesUp(), n.rpc)
	return n
}

func (n *managedNode) exits(reason string) {
	n.t.Helper()
	require.False(n.t, n.comesUp(), reason)
	require.Contains(n.t, n.log.String(), reason)
}

func (n *managedNode) try(args ...string) (string, error) {
	cmd := exec.Command(n.program, args...)
	cmd.Env = []string{"TIERCEL_DATA_DIR=" + n.dir}
	if _, err := os.Stat(n.path("SECURE")); err != nil {
		cmd.Env = []string{"TIERCEL_SERVER=http://" + n.http}
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (n *managedNode) must(args ...string) string {
	n.t.Helper()
	out, err := n.try(args...)
	require.NoError(n.t, err, "%v: %s", args, out)
	return out
}

// soon repeats a command until it succeeds, for example across an election.
func (n *managedNode) soon(args ...string) (out string) {
	n.t.Helper()
	var err error
	procs.Until(procs.Timeout, func() bool { out, err = n.try(args...); return err == nil })
	require.NoError(n.t, err, "%v: %s", args, out)
	return out
}

// offline kills the node, and runs a command on its directory.
func (n *managedNode) offline(args ...string) {
	n.t.Helper()
	n.kill()
	n.must(append(args, "--data-dir", n.dir)...)
}

// awaitJournal waits until a recovery would keep all earlier changes.
func (n *managedNode) awaitJournal() {
	n.t.Helper()
	began := time.Now()
	n.await("the journal", func() bool {
		var status struct{ Archive api.StatusArchive }
		passed := time.Since(began).Seconds()
		out, _ := n.try("status", "-o", "json") // it also fails for a degraded cluster
		return json.NewDecoder(strings.NewReader(out)).Decode(&status) == nil && status.Archive.CheckpointIndex > 0 &&
			passed > status.Archive.LagSeconds+0.2
	})
}

func (n *managedNode) put(path string) {
	n.t.Helper()
	local := filepath.Join(n.t.TempDir(), "file")
	require.NoError(n.t, os.WriteFile(local, []byte("the content"), 0o600))
	n.soon("put", local, path)
}

func (n *managedNode) hasFile() {
	n.t.Helper()
	require.Contains(n.t, n.soon("get", "/models/kept", "-"), "the content")
}

func (n *managedNode) path(name string) string { return filepath.Join(n.dir, name) }

func (n *managedNode) file(name string) []byte {
	text, err := os.ReadFile(n.path(name))
	require.NoError(n.t, err)
	return text
}

func (n *managedNode) trusting(ca []byte) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	require.True(n.t, config.RootCAs.AppendCertsFromPEM(ca))
	return config
}

// certificate returns the certificate that a client with ca accepts from the node.
func (n *managedNode) certificate(ca []byte) *x509.Certificate {
	n.t.Helper()
	conn, err := tls.Dial("tcp", n.http, n.trusting(ca))
	require.NoError(n.t, err)
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0]
}
