//go:build endurance

package drill

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	goclient "tiercel/clients/go"
	"tiercel/tools/procs"
)

// secureNode is a host with three disks.
type secureNode struct {
	*managedNode
	s3, pprof, logFile string
	disks              []string
}

// secureCluster has a managed CA and a keyring.
type secureCluster struct {
	t     *testing.T
	nodes []*secureNode
	token string           // of an admin of the cluster
	admin *goclient.Client // in the default tenant
	web   *http.Client
}

func (d *endurance) startCluster(name string, hosts int, flags ...string) *secureCluster {
	t, s := d.t, &secureCluster{t: d.t}
	entry := []string{"--secure", "--license", enterprise(t)}
	for i := range hosts {
		ports, err := procs.FreePorts(2)
		require.NoError(t, err)
		disks, host := t.TempDir(), fmt.Sprint(name, "-", i+1)
		n := &secureNode{
			managedNode: newManagedNode(t), logFile: filepath.Join(d.evidence, host+".log"),
			s3: fmt.Sprint("127.0.0.1:", ports[0]), pprof: fmt.Sprint("127.0.0.1:", ports[1]),
		}
		n.host, n.program = host, d.program
		// The caches are small so that they fill during the warm-up.
		args := slices.Concat(entry, flags, []string{
			"--keyring", d.ring, "--s3", n.s3, "--pprof", n.pprof, "--heartbeat-interval=2s", "--tls-lifetime=30m",
			"--read-cache=4MiB", "--index-cache=8MiB",
		})
		for j, kind := range []string{"nvme", "ssd", "hdd"} {
			n.disks = append(n.disks, filepath.Join(disks, kind))
			require.NoError(t, os.Mkdir(n.disks[j], 0o750))
			// Even the smallest disk of a single host has room for a copy of the resting files.
			capacity := (768*(1+j) + 256*i) * (1 + 2*d.resting.gibibytes)
			args = append(args, "--disk", fmt.Sprintf("%s,type=%s,capacity=%dMiB", n.disks[j], kind, capacity))
		}
		n.start(args...).ready()
		t.Cleanup(n.saveLog)
		if s.nodes = append(s.nodes, n); i == 0 {
			entry = n.invite()
		}
	}
	first := s.nodes[0]
	s.token = strings.TrimSpace(first.soon("access", "token", "create", "-q", "--cluster", name, "--role=admin"))
	s.web = &http.Client{
		Timeout:   procs.Timeout,
		Transport: &http.Transport{TLSClientConfig: first.trusting(first.file(managedCA)), DisableKeepAlives: true},
	}
	s.admin = s.connect(s.token, "", 0, nil)
	t.Cleanup(s.admin.Close)
	return s
}

// servers lists all nodes, beginning with the one at an index.
func (s *secureCluster) servers(first int) string {
	var urls []string
	for _, n := range slices.Concat(s.nodes[first:], s.nodes[:first]) {
		urls = append(urls, n.url())
	}
	return strings.Join(urls, ",")
}

func (s *secureCluster) connect(token, tenant string, first int, onRetry func(error, time.Duration)) *goclient.Client {
	conn, err := goclient.New(goclient.Options{
		Server: s.servers(first), Token: token, Tenant: tenant, Timeout: procs.Timeout, OnRetry: onRetry,
		Authorities: s.web.Transport.(*http.Transport).TLSClientConfig.RootCAs,
	})
	assert.NoError(s.t, err)
	return conn
}

func (n *secureNode) url() string { return "https://" + n.http }

func (n *secureNode) running() bool {
	select {
	case <-n.exited:
		return false
	default:
		return true
	}
}

// stop requires a clean exit after SIGTERM.
func (n *secureNode) stop() {
	require.NoError(n.t, n.cmd.Process.Signal(syscall.SIGTERM))
	n.await("the exit of "+n.host, func() bool { return !n.running() })
	require.True(n.t, n.cmd.ProcessState.Success(), "%s: %v", n.host, n.cmd.ProcessState)
}

func (n *secureNode) restart() {
	n.saveLog()
	n.managedNode.restart().ready()
}

// saveLog appends the log of the last start to a file, and checks that it has no panic.
func (n *secureNode) saveLog() {
	text := n.log.String()
	assert.False(n.t, strings.Contains(text, "panic"), "%s has a panic", n.logFile)
	old, _ := os.ReadFile(n.logFile) // absent after the first start
	assert.NoError(n.t, os.WriteFile(n.logFile, append(old, text...), 0o600))
}
