package drill

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"hash"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	goclient "tiercel/clients/go"
	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// site is one end of the link "dr".
type site struct {
	*procs.Cluster
	t    *testing.T
	conn *goclient.Client // of an admin, for the tenant acme
}

func newSite(t *testing.T, nodes int) *site {
	c := startCluster(t, procs.Options{
		Nodes: nodes, Args: []string{"--heartbeat-interval", "500ms", "--master-heartbeat-interval", "400ms"},
	})
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.Logs(15))
		}
	})
	return &site{c, t, connect(t, c.Access(), "acme", c.Servers()...)}
}

// try runs a subcommand of 'tiercel link' on the link.
func (s *site) try(command string, args ...string) (output string, status int) {
	cmd := s.Nodes[0].Command(append([]string{"link", command, "dr", "-q"}, args...)...)
	out, _ := cmd.CombinedOutput() // the status tells the error
	return string(out), cmd.ProcessState.ExitCode()
}

// link retries a subcommand until it succeeds: on a slow machine a link may briefly appear disconnected.
func (s *site) link(command string, args ...string) (output string) {
	s.t.Helper()
	ok := procs.Until(procs.Timeout, func() bool {
		var status int
		output, status = s.try(command, args...)
		return status == 0
	})
	require.True(s.t, ok, "link %s: %s", command, output)
	return output
}

// await waits until the link has a role and a state. It gives up when a whole wait has brought no progress.
func (s *site) await(role, state string) (l api.Link) {
	s.t.Helper()
	reached := func() bool {
		l, _ = s.conn.Link(s.t.Context(), "dr")
		return l.Role == role && l.State == state
	}
	for before := (api.LinkAmount{}); !procs.Until(procs.Timeout, reached); before = l.Backlog {
		shown, _ := json.Marshal(l)
		require.NotEqual(s.t, before, l.Backlog, "it does not become %s and %s: %s", role, state, shown)
	}
	return l
}

// crash kills a node with SIGKILL and starts it again.
func (s *site) crash(n *procs.Node) {
	n.Kill()
	require.NoError(s.t, n.Start())
}

func (s *site) formed() { require.NoError(s.t, s.WaitFormed(procs.Timeout)) }

// seeded is content that is made from a seed whenever it is needed.
type seeded struct {
	seed string
	size int64
}

func (c seeded) open() (io.ReadCloser, error) {
	return io.NopCloser(io.LimitReader(rand.NewChaCha8(sha256.Sum256([]byte(c.seed))), c.size)), nil
}

func (s *site) put(path string, c seeded) error {
	_, err := s.conn.Put(s.t.Context(), path, goclient.Source{Size: c.size, Open: c.open}, goclient.PutOptions{})
	return err
}

type summing struct{ hash.Hash32 }

func (summing) Restart() error { return errors.New("the file has changed") }

// holdsExactly reads all files below a prefix, and compares them with what clients have stored.
func holdsExactly(t *testing.T, conn *goclient.Client, prefix string, want map[string]seeded) {
	t.Helper()
	found := 0
	for entry, err := range conn.List(t.Context(), prefix, "") {
		require.NoError(t, err)
		path := entry.File.Path
		c, known := want[path]
		require.True(t, known, "%s should not exist", path)
		content, _ := c.open()
		stored, read := crc32.NewIEEE(), crc32.NewIEEE()
		io.Copy(stored, content)
		_, err = conn.Get(t.Context(), path, summing{read}, goclient.Resume{}, nil)
		require.NoError(t, err)
		require.Equal(t, stored.Sum32(), read.Sum32(), "the content of %s", path)
		found++
	}
	require.Equal(t, len(want), found, "files below %s", prefix)
}
