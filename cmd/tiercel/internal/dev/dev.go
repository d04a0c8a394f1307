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

// MaxNodes of a local cluster.
const MaxNodes = 16

// Options of a local cluster.
type Options struct {
	Binary         string // of the server
	Dir            string
	Nodes          int
	Disks          int // of each node; 0: only its data directory
	Heartbeat      time.Duration
	MasterInterval time.Duration
	Keyring        string // file for all nodes; empty: none
	License        string // text that the cluster runs under
	TLS            bool   // certificates and a token, too
	Out            io.Writer
}

const (
	starting    = "start local cluster" // the operation, for errors
	readyWithin = 60 * time.Second
	stopWithin  = 20 * time.Second
)

var diskTypes = [...]string{"nvme", "ssd", "hdd"}

// Run starts the cluster, prints how to use it, and stops it when ctx ends. If a node exits, Run reports it and the
// others continue.
func Run(ctx context.Context, opt Options) error {
	if err := checkFormat(opt.Dir); err != nil {
		return err
	}
	c := &cluster{opt: opt, mu: new(sync.Mutex)}
	defer c.stop()
	if err := c.up(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	c.explain()
	c.serve(ctx)
	<-ctx.Done()
	return nil
}

// checkFormat returns an error if dir is, or contains, the directory of a node of another format.
func checkFormat(dir string) error {
	var found []string
	// A VERSION file in dir itself is no sign of a node: many projects have one.
	for _, pattern := range []string{"volumes", "node-*/VERSION", "site-*/node-*/VERSION"} {
		names, _ := fs.Glob(os.DirFS(dir), pattern) // the pattern is valid
		found = append(found, names...)
	}
	for _, name := range found {
		node, err := vfs.NewDirFS(filepath.Join(dir, filepath.Dir(name)))
		if err == nil {
			_, err = datadir.IsNew(node)
		}
		if model.ReasonOf(err) == model.ReasonFormat {
			return err
		}
	}
	return nil
}

// up starts the nodes, and waits until they are ready or ctx ends.
func (c *cluster) up(ctx context.Context) (err error) {
	opt := c.opt
	if err := os.MkdirAll(opt.Dir, 0o755); err != nil {
		return err
	}
	if err := c.listen(); err != nil {
		return err
	}
	if c.ports, err = choosePorts(opt.Dir, opt.Nodes, standard); err != nil {
		return err
	}
	if err := os.WriteFile(licenseFile(opt.Dir), []byte(opt.License), 0o644); err != nil {
		return err
	}
	if opt.TLS && c.secured == nil {
		if c.secured, err = secure(opt.Dir, opt.Nodes); err != nil {
			return err
		}
	}
	_, err = os.Stat(filepath.Join(opt.Dir, "node-1"))
	exists := err == nil
	for i := range opt.Nodes {
		n, err := c.start(i)
		if err != nil {
			return err
		}
		c.nodes = append(c.nodes, n)
		// In a new cluster, the bootstrap node must be ready first. In an existing cluster, no node is ready until a
		// quorum runs, so do not wait.
		if i == 0 && !exists {
			if err := c.waitReady(ctx, n, readyWithin); err != nil {
				return err
			}
		}
	}
	for _, n := range c.nodes {
		if err := c.waitReady(ctx, n, readyWithin); exists && model.CodeOf(err) == model.CodeUnavailable {
			c.printf("continuing without %s. If it was removed from the cluster, delete its directories, "+
				"and 'tiercel dev start %[1]s' creates a new node", n.name)
		} else if err != nil {
			return err
		}
	}
	if len(c.urls()) == 0 && ctx.Err() == nil {
		return model.Errorf(model.CodeUnavailable, starting,
			"every node exited before it was ready; see their logs in %s", opt.Dir)
	}
	return nil
}

// cluster is a running local cluster.
type cluster struct {
	opt     Options
	ports   []ports
	nodes   []*node     // in the order of ports; only serveControl uses them between serve and stop
	secured *secured    // nil: neither TLS nor tokens
	mu      *sync.Mutex // one line at a time to Out
	ends    atomic.Bool
	control net.Listener // nil if it cannot be opened
	serving sync.WaitGroup
}

type node struct {
	name  string
	cmd   *exec.Cmd
	ready chan struct{}
	done  chan struct{}
}

func (n *node) running() bool {
	select {
	case <-n.done:
		return false
	default:
		return true
	}
}

func licenseFile(dir string) string { return filepath.Join(dir, "license.txt") }

func (c *cluster) start(i int) (*node, error) {
	name := nodeName(i)
	log, err := os.OpenFile(c.logOf(name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, model.Errorf(model.CodeUnavailable, "start "+name, "its log cannot be opened: %w", err)
	}
	defer func() { _ = log.Close() }() // the process has its own
	args := []string{
		"server", "--data-dir", filepath.Join(c.opt.Dir, name), "--http", address(c.ports[i].HTTP), "--rpc",
		address(c.ports[i].RPC), "--s3", address(c.ports[i].S3),
		"--host", name, "--rack", fmt.Sprintf("rack-%d", i%2+1), "--dc", "local", "--disk-type",
		diskTypes[i%len(diskTypes)],
		"--heartbeat-interval", c.opt.Heartbeat.String(), "--master-heartbeat-interval", c.opt.MasterInterval.String(),
		"--name", name, "--license", licenseFile(c.opt.Dir),
	}
	disks, err := diskArgs(c.opt.Dir, name, c.opt.Disks)
	if err != nil {
		return nil, model.Errorf(model.CodeUnavailable, "start "+name, "its disks cannot be created: %w", err)
	}
	args = append(args, disks...)
	if c.opt.Keyring != "" {
		args = append(args, "--keyring", c.opt.Keyring)
	}
	if c.secured != nil {
		args = append(args, c.secured.args(i)...)
	}
	if i > 0 {
		args = append(args, "--join", address(c.ports[0].RPC))
	}
	cmd := exec.Command(c.opt.Binary, args...)
	cmd.Stderr = log
	// The shell's TLS variables are for the client, not for servers.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "TIERCEL_TLS_") })
	// Use a separate process group, so that Ctrl-C reaches only this process, which then stops the nodes.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, model.Errorf(model.CodeUnavailable, "start "+name, "the process cannot be started: %w", err)
	}
	n := &node{name: name, cmd: cmd, ready: make(chan struct{}), done: make(chan struct{})}
	go c.follow(n, out)
	return n, nil
}

// follow prints the ready line and reports when the process exits.
func (c *cluster) follow(n *node, out io.Reader) {
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if strings.HasPrefix(lines.Text(), "ready ") {
			c.printf("%s name=%s", lines.Text(), n.name)
			close(n.ready)
			break
		}
	}
	_, _ = io.Copy(io.Discard, out) // nothing more is expected
	_ = n.cmd.Wait()                // its status is in ProcessState
	if !c.ends.Load() {
		c.printf("%s exited (%s); its log is %s", n.name, n.cmd.ProcessState, c.logOf(n.name))
	}
	close(n.done)
}

func (c *cluster) printf(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprintf(c.opt.Out, format+"\n", args...)
}

func (c *cluster) logOf(name string) string { return filepath.Join(c.opt.Dir, name+".log") }

func (c *cluster) waitReady(ctx context.Context, n *node, limit time.Duration) error {
	select {
	case <-n.ready:
	case <-ctx.Done():
	case <-n.done:
		return model.Errorf(model.CodeUnavailable, "start "+n.name,
			"it exited before it was ready; see %s", c.logOf(n.name))
	case <-time.After(limit):
		return model.Errorf(model.CodeDeadlineExceeded, "start "+n.name,
			"it was not ready within %v; see %s", limit, c.logOf(n.name))
	}
	return nil
}

// serve answers control requests in the background, until stop is called.
func (c *cluster) serve(ctx context.Context) {
	if c.control != nil {
		c.serving.Go(func() { c.serveControl(ctx) })
	}
}

// stop closes the control socket and stops all nodes.
func (c *cluster) stop() {
	c.ends.Store(true)
	if c.control != nil {
		_ = c.control.Close()
	}
	c.serving.Wait()
	halt(syscall.SIGTERM, c.nodes...)
}

// halt sends a signal to nodes, and waits until they have exited. It sends SIGKILL after stopWithin.
func halt(signal syscall.Signal, nodes ...*node) {
	for _, n := range nodes {
		_ = n.cmd.Process.Signal(signal) // it may have exited already
		defer time.AfterFunc(stopWithin, func() { _ = n.cmd.Process.Kill() }).Stop()
	}
	for _, n := range nodes {
		<-n.done
	}
}
