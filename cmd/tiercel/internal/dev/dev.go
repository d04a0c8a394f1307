package dev

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"tiercel/cluster/model"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

// MaxNodes is the most nodes that a local cluster can have.
const MaxNodes = 16

// Options describes a local cluster.
type Options struct {
	Binary         string        // the path of the program that runs the nodes
	Dir            string        // holds the data directory node-N and the log node-N.log of each node
	Nodes          int           // how many nodes to start
	Disks          int           // how many disks each node has at least; 0: it uses its data directory
	Heartbeat      time.Duration // the nodes' --heartbeat-interval
	MasterInterval time.Duration // their --master-heartbeat-interval
	Keyring        string        // the path of a keyring for all nodes; empty: none
	License        string        // the text of the licence that the cluster runs under
	TLS            bool          // use TLS and authentication, with certificates and an admin token in Dir
	Out            io.Writer     // gets the progress and the instructions
}

const (
	starting    = "start local cluster" // the name of the operation, in errors
	readyWithin = 60 * time.Second      // how long Run waits for each node to become ready
	stopWithin  = 20 * time.Second      // how long a node may take to exit before it is killed
)

// diskTypes are assigned to the nodes in turn, so that a small cluster has all types.
var diskTypes = [...]string{"nvme", "ssd", "hdd"}

// cluster is a running local cluster.
type cluster struct {
	opt     Options
	ports   []ports  // by the index of the node
	secured *secured // the certificates and tokens; nil without Options.TLS

	// nodes has the latest process of each node, by its index. It needs no lock, because one goroutine at a time owns
	// it: that of Run, except between serve and stop, when it belongs to the one that answers control requests.
	nodes []*node

	// Through the control socket, 'tiercel dev stop', 'kill' and 'start' act on single nodes.
	control     net.Listener   // nil if it could not be opened; the cluster then runs without it
	controlLoop sync.WaitGroup // the goroutine that answers its requests

	outMu    *sync.Mutex // held while a message is written to opt.Out; two linked clusters share it
	stopping atomic.Bool // stop has been called, so nodes are expected to exit
}

// node is one process of a node. A restart creates a new value.
type node struct {
	name  string
	cmd   *exec.Cmd
	ready chan struct{} // closed when it has printed its ready line, and so serves requests
	done  chan struct{} // closed when it has exited
}

// running reports whether the process has not exited yet.
func (n *node) running() bool {
	select {
	case <-n.done:
		return false
	default:
		return true
	}
}

// Run starts the cluster, prints how to use it, and stops it when ctx ends. If a node exits in between, Run reports
// that and the others continue. No node outlives Run, even after a start that has failed.
func Run(ctx context.Context, opt Options) error {
	if err := checkFormat(opt.Dir); err != nil {
		return err
	}
	c := &cluster{opt: opt, outMu: new(sync.Mutex)}
	defer c.stop()
	if err := c.up(ctx); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return nil // Ctrl-C during the start is no failure
	}
	c.explain()
	c.serve(ctx)
	<-ctx.Done()
	return nil
}

// checkFormat returns an error if dir is, or contains, the data directory of a node whose storage format this program
// does not support. It ignores all other problems. It runs before anything is written to dir, and gives the user the
// reason directly, which a node that exits would write only to its log.
func checkFormat(dir string) error {
	// Each pattern matches an entry in a data directory: of a single server in dir itself, of a node of Run, or of a
	// node of RunSites. For dir itself, a VERSION file is no sign of a node, because many projects have one.
	var entries []string
	for _, pattern := range []string{"volumes", "node-*/VERSION", "site-*/node-*/VERSION"} {
		matches, _ := fs.Glob(os.DirFS(dir), pattern) // it fails only for an invalid pattern
		entries = append(entries, matches...)
	}
	for _, entry := range entries {
		dataDir, err := vfs.NewDirFS(filepath.Join(dir, filepath.Dir(entry)))
		if err == nil {
			_, err = datadir.IsNew(dataDir) // called for its check of the format, which changes nothing
		}
		if model.ReasonOf(err) == model.ReasonFormat {
			return err
		}
	}
	return nil
}

// up starts the nodes, and waits until they are ready. It also returns nil if ctx ends first.
func (c *cluster) up(ctx context.Context) error {
	if err := c.prepare(); err != nil {
		return err
	}
	_, err := os.Stat(filepath.Join(c.opt.Dir, "node-1"))
	isRestart := err == nil

	for i := range c.opt.Nodes {
		n, err := c.start(i)
		if err != nil {
			return err
		}
		c.nodes = append(c.nodes, n)
		// The first node creates a new cluster, and must be ready before the others join it. After a restart, no node
		// becomes ready until a majority of the voters runs, so waiting here would block the start of that majority.
		if i == 0 && !isRestart {
			if err := c.waitReady(ctx, n, readyWithin); err != nil {
				return err
			}
		}
	}
	return c.waitForAll(ctx, isRestart)
}

// prepare creates the directory, the control socket, and the files that the nodes need.
func (c *cluster) prepare() (err error) {
	dir := c.opt.Dir
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	// This comes first, because it fails if another cluster runs in the directory, whose files must stay as they are.
	if err := c.listen(); err != nil {
		return err
	}
	// The first node gets the default ports if they are free, so that client commands need no --server.
	if c.ports, err = choosePorts(dir, c.opt.Nodes, standard); err != nil {
		return err
	}
	if err := os.WriteFile(licenseFile(dir), []byte(c.opt.License), 0o644); err != nil {
		return err
	}
	// Two linked clusters come with secured set, because they share their certificates and tokens.
	if c.opt.TLS && c.secured == nil {
		c.secured, err = secure(dir, c.opt.Nodes)
	}
	return err
}

// waitForAll waits until each node is ready or ctx ends.
func (c *cluster) waitForAll(ctx context.Context, isRestart bool) error {
	for _, n := range c.nodes {
		err := c.waitReady(ctx, n, readyWithin)
		// A node that the user has removed from the cluster in an earlier run exits at each start. That must not keep
		// the rest of the cluster down. The cause of an exit is not known here, so a restart tolerates any, unless all
		// nodes exit. In a new cluster, an exit is always a failure.
		hasExited := model.CodeOf(err) == model.CodeUnavailable
		if hasExited && isRestart {
			c.printf("continuing without %s. If it was removed from the cluster, delete its directories, "+
				"and 'tiercel dev start %[1]s' creates a new node", n.name)
			continue
		}
		if err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(c.nodes, (*node).running) && ctx.Err() == nil {
		return model.Errorf(model.CodeUnavailable, starting,
			"every node exited before it was ready; see their logs in %s", c.opt.Dir)
	}
	return nil
}

// waitReady returns nil when a node is ready, and also when ctx ends. It returns unavailable if the node exits first,
// and deadline_exceeded after limit.
func (c *cluster) waitReady(ctx context.Context, n *node, limit time.Duration) error {
	select {
	case <-n.ready:
		return nil
	case <-ctx.Done():
		return nil
	case <-n.done:
		return model.Errorf(model.CodeUnavailable, "start "+n.name,
			"it exited before it was ready; see %s", c.logOf(n.name))
	case <-time.After(limit):
		return model.Errorf(model.CodeDeadlineExceeded, "start "+n.name,
			"it was not ready within %v; see %s", limit, c.logOf(n.name))
	}
}

// start starts a process for the node with the index i, and does not wait for it.
func (c *cluster) start(i int) (*node, error) {
	name := nodeName(i)
	log, err := os.OpenFile(c.logOf(name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, model.Errorf(model.CodeUnavailable, "start "+name, "its log cannot be opened: %w", err)
	}
	defer func() { _ = log.Close() }() // the process gets its own descriptor
	diskFlags, err := diskArgs(c.opt.Dir, name, c.opt.Disks)
	if err != nil {
		return nil, model.Errorf(model.CodeUnavailable, "start "+name, "its disks cannot be created: %w", err)
	}

	cmd := exec.Command(c.opt.Binary, c.serverArgs(i, diskFlags)...)
	cmd.Stderr = log
	// A shell may have TIERCEL_TLS_CA and the like for the client commands. A server would take them for its settings.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "TIERCEL_TLS_") })
	// Use a separate process group, so that Ctrl-C reaches only this process, which then stops the nodes.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, model.Errorf(model.CodeUnavailable, "start "+name, "the process cannot be started: %w", err)
	}

	n := &node{name: name, cmd: cmd, ready: make(chan struct{}), done: make(chan struct{})}
	go c.follow(n, stdout)
	return n, nil
}

// serverArgs returns the command line of the node with the index i.
func (c *cluster) serverArgs(i int, diskFlags []string) []string {
	name := nodeName(i)
	args := []string{
		"server",
		"--data-dir", filepath.Join(c.opt.Dir, name),
		"--http", address(c.ports[i].HTTP),
		"--rpc", address(c.ports[i].RPC),
		"--s3", address(c.ports[i].S3),
		// Each node claims to be a separate host, because a cluster keeps only one copy of a file on each host.
		"--host", name,
		"--rack", fmt.Sprintf("rack-%d", i%2+1),
		"--dc", "local",
		"--disk-type", diskTypes[i%len(diskTypes)],
		"--heartbeat-interval", c.opt.Heartbeat.String(),
		"--master-heartbeat-interval", c.opt.MasterInterval.String(),
		"--name", name,
		"--license", licenseFile(c.opt.Dir),
	}
	args = append(args, diskFlags...)
	if c.opt.Keyring != "" {
		args = append(args, "--keyring", c.opt.Keyring)
	}
	if c.secured != nil {
		args = append(args, c.secured.args(i)...)
	}
	// The first node gets no --join, so it creates a cluster if its data directory is new. The others need its address
	// only at their first start, so they can later restart while it is down.
	if i > 0 {
		args = append(args, "--join", address(c.ports[0].RPC))
	}
	return args
}

// follow runs for the life of a process, and closes its channels ready and done. It passes the ready line on to the
// user, and reports an exit unless the whole cluster is stopping.
func (c *cluster) follow(n *node, stdout io.Reader) {
	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		if strings.HasPrefix(lines.Text(), "ready ") {
			c.printf("%s name=%s", lines.Text(), n.name)
			close(n.ready)
			break
		}
	}
	// Read to the end, so that the node never blocks on a full pipe. Wait closes the pipe, and so must come afterwards.
	_, _ = io.Copy(io.Discard, stdout)
	_ = n.cmd.Wait() // the exit status is in ProcessState

	if !c.stopping.Load() {
		c.printf("%s exited (%s); its log is %s", n.name, n.cmd.ProcessState, c.logOf(n.name))
	}
	close(n.done)
}

// serve answers control requests in the background, until stop is called.
func (c *cluster) serve(ctx context.Context) {
	if c.control != nil {
		c.controlLoop.Go(func() { c.serveControl(ctx) })
	}
}

// stop stops all nodes, and returns when they have exited.
func (c *cluster) stop() {
	c.stopping.Store(true)
	// End the control requests first. One that is in flight may still start a node, which would then be left running.
	if c.control != nil {
		_ = c.control.Close()
	}
	c.controlLoop.Wait()
	stopNodes(syscall.SIGTERM, c.nodes...)
}

// stopNodes sends a signal to nodes, and waits until they have exited. It kills those that still run after stopWithin.
func stopNodes(signal syscall.Signal, nodes ...*node) {
	// Signal all of them before waiting for any, so that they stop in parallel.
	for _, n := range nodes {
		_ = n.cmd.Process.Signal(signal) // it may have exited already
		killTimer := time.AfterFunc(stopWithin, func() { _ = n.cmd.Process.Kill() })
		defer killTimer.Stop()
	}
	for _, n := range nodes {
		<-n.done
	}
}

// printf writes a message and a line break to Options.Out. It is safe for concurrent use.
func (c *cluster) printf(format string, args ...any) {
	c.outMu.Lock()
	defer c.outMu.Unlock()
	fmt.Fprintf(c.opt.Out, format+"\n", args...)
}

// logOf returns the path of a node's log, which gets its standard error.
func (c *cluster) logOf(name string) string { return filepath.Join(c.opt.Dir, name+".log") }

func licenseFile(dir string) string { return filepath.Join(dir, "license.txt") }
