package procs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Node is one server, running or stopped.
type Node struct {
	cluster *Cluster
	number  int
	dir     string
	HTTP    string // host:port
	RPC     string
	S3      string
	Join    *Node  // target of --join; nil means the first node, and the node itself starts a restored cluster
	JoinAll bool   // --join names all other nodes
	Binary  string // program for the next start; empty: the cluster's

	process atomic.Pointer[Process] // of the newest start
}

// Number counts the nodes of its cluster from 1.
func (n *Node) Number() int { return n.number }

// String names the node.
func (n *Node) String() string { return fmt.Sprintf("node-%d", n.number) }

// URL is the base of the node's API.
func (n *Node) URL() string { return n.Server() + "/api/v1/storage" }

// Server returns the URL for --server.
func (n *Node) Server() string { return n.Access().URL(n.HTTP) }

// Access returns the admin's access to the node's cluster.
func (n *Node) Access() *Access { return n.cluster.Access() }

// Client returns an HTTP client that acts as the admin. It has no timeout.
func (n *Node) Client() *http.Client { return &http.Client{Transport: n.cluster.client.Transport} }

// Command prepares a command of the cluster's program that uses this node as the admin.
func (n *Node) Command(args ...string) *exec.Cmd {
	return n.Access().Command(n.cluster.opt.Binary, n.Server(), args...)
}

func (n *Node) program() string { return cmp.Or(n.Binary, n.cluster.opt.Binary) }

func (n *Node) logName() string { return filepath.Join(n.cluster.opt.Dir, n.String()+".log") }

// UID is the user that the process runs as, 0: the caller.
func (n *Node) UID() uint32 {
	if n.cluster.opt.FirstUID == 0 {
		return 0
	}
	return n.cluster.opt.FirstUID + uint32(n.number)
}

// Dir is its data directory.
func (n *Node) Dir() string { return n.dir }

// Start starts the process on its data directory and its ports.
func (n *Node) Start() error {
	if n.Running() {
		return fmt.Errorf("%s runs already", n)
	}
	flags := n.flags()
	disks := n.defaultDisks(flags)
	if err := n.createDirs(disks); err != nil {
		return err
	}
	log, err := os.OpenFile(n.logName(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the process has its own
	cmd := exec.Command(n.program(), slices.Concat(n.args(), n.diskArgs(disks), flags)...)
	cmd.Stderr = log
	if uid := n.UID(); uid != 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
	}
	return n.host().Do(func() error {
		p, err := Launch(cmd)
		n.process.Store(p)
		return err
	})
}

// host returns the node's host, or nil if the cluster has no Network.
func (n *Node) host() *Host {
	if network := n.cluster.opt.Network; network != nil {
		return network.Hosts[n.number-1]
	}
	return nil
}

func (n *Node) args() []string {
	args := []string{
		"server", "--data-dir", n.dir, "--http", n.HTTP, "--rpc", n.RPC, "--s3", n.S3,
		"--host", fmt.Sprintf("host-%d", n.number), "--rack", fmt.Sprintf("rack-%d", n.number%2),
		"--disk-type", diskTypes[n.number%len(diskTypes)],
	}
	// On a Network all nodes are alike. These flags override the ones above.
	if n.host() != nil {
		args = append(args, "--rack", "rack-1", "--disk-type", "ssd")
	}
	if n.cluster.opt.secure() {
		args = append(args, "--secure")
	} else if n.host() != nil {
		// A host's address is not loopback, where a node without TLS listens only with this flag.
		args = append(args, "--insecure")
	}
	if n.cluster.opt.hasLinkSecrets() {
		args = append(args, "--link-secrets", n.cluster.linkSecretsFile())
	}
	join := n.Join
	if join == nil && n.number > 1 && !n.cluster.opt.Unjoined {
		join = n.cluster.Nodes[0]
	}
	switch {
	case n.JoinAll:
		var others []string
		for _, other := range n.cluster.All() {
			if other != n {
				others = append(others, other.RPC)
			}
		}
		args = append(args, "--join", strings.Join(others, ","))
	case join != nil:
		args = append(args, "--join", join.RPC)
	}
	// A node that joins itself starts a restored cluster (see Join), and gets no token.
	if n.cluster.opt.secure() && join != nil && join != n {
		args = append(args, "--join-token", n.cluster.joinToken)
	}
	// The first node bootstraps the cluster, which gets its licence from it.
	if n.number == 1 {
		args = append(args, n.cluster.licenseArgs()...)
	}
	return args
}

// PID is the id of the process of the newest start; 0 before the first one.
func (n *Node) PID() int { return n.process.Load().PID() }

// Running reports whether the process is running.
func (n *Node) Running() bool { return n.process.Load().Running() }

// WaitReady waits for the ready line of the newest start.
func (n *Node) WaitReady(within time.Duration) error {
	if _, err := n.process.Load().WaitReady(within); err != nil {
		return fmt.Errorf("%s %w; logs:\n%s", n, err, n.cluster.Logs(20))
	}
	return nil
}

// Ready asks the node whether it can serve.
func (n *Node) Ready() bool {
	resp, err := n.cluster.quick.Get(n.Server() + "/readyz?writes=true")
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// WaitEnd waits for the process to exit and returns its exit status.
func (n *Node) WaitEnd(within time.Duration) (int, error) {
	p := n.process.Load()
	if !p.wait(within) {
		return 0, fmt.Errorf("%s still runs after %v", n, within)
	}
	return p.cmd.ProcessState.ExitCode(), nil
}

// Kill is kill -9; it returns when the process has ended.
func (n *Node) Kill() { n.process.Load().Kill() }

// Pause is SIGSTOP.
func (n *Node) Pause() { n.process.Load().signal(syscall.SIGSTOP) }

// Hangup is SIGHUP.
func (n *Node) Hangup() { n.process.Load().signal(syscall.SIGHUP) }

// Resume is SIGCONT.
func (n *Node) Resume() { n.process.Load().signal(syscall.SIGCONT) }

// Stop is SIGTERM; an error says that the node did not end cleanly in time.
func (n *Node) Stop(within time.Duration) error {
	if err := n.process.Load().Stop(within); err != nil {
		return fmt.Errorf("%s %w", n, err)
	}
	return nil
}

// maxResponseBytes limits what exchange reads.
const maxResponseBytes = 64 << 20

// exchange sends one request to a path of the API, and reads the response.
func (n *Node) exchange(client *http.Client, method, path string, h http.Header, body []byte) (int, []byte, error) {
	req, err := http.NewRequest(method, n.URL()+path, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	maps.Copy(req.Header, h)
	resp, err := client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	return resp.StatusCode, answer, err
}

// call is one attempt of Cluster.Do. It returns the status.
func (n *Node) call(client *http.Client, method, path string, header http.Header, body string, into any) (int, error) {
	status, answer, err := n.exchange(client, method, path, header, []byte(body))
	switch {
	case err != nil:
	case status/100 != 2:
		err = fmt.Errorf("%s %s of %s: %d %s %.500s", method, path, n, status, http.StatusText(status), answer)
	case into != nil:
		err = json.Unmarshal(answer, into)
	}
	return status, err
}
