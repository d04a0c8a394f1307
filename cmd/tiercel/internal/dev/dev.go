package dev

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.yaml.in/yaml/v3"

	"tiercel/cluster/model"
)

// MaxNodes of a local cluster.
const MaxNodes = 16

// Options of a local cluster.
type Options struct {
	Binary         string // of the server
	Dir            string
	Nodes          int
	Heartbeat      time.Duration
	MasterInterval time.Duration
	License        string // text that the cluster runs under; empty: none
	TLS            bool   // certificates and a token, too
	Out            io.Writer
}

// ports of one node, kept in ports.yaml.
type ports struct {
	HTTP int `yaml:"http"`
	RPC  int `yaml:"rpc"`
	S3   int `yaml:"s3"`
}

const (
	readyWithin = 60 * time.Second
	stopWithin  = 20 * time.Second
)

var diskTypes = [...]string{"nvme", "ssd", "hdd"}

// Run starts the cluster, prints how to use it, and stops it when ctx ends. If a node exits, Run reports it and the
// others continue.
func Run(ctx context.Context, opt Options) error {
	c := &cluster{opt: opt, mu: new(sync.Mutex)}
	defer c.stop()
	if err := c.up(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	c.explain()
	<-ctx.Done()
	return nil
}

// up starts the nodes, and waits until they are ready or ctx ends.
func (c *cluster) up(ctx context.Context) (err error) {
	opt := c.opt
	if c.ports, err = readPorts(opt.Dir, opt.Nodes); err != nil {
		return err
	}
	if err := writeLicense(opt); err != nil {
		return err
	}
	if opt.TLS && c.secured == nil {
		if c.secured, err = secure(opt.Dir, opt.Nodes); err != nil {
			return err
		}
	}
	_, err = os.Stat(filepath.Join(opt.Dir, "node-1"))
	founded := err == nil
	for i := range opt.Nodes {
		n, err := c.start(i)
		if err != nil {
			return err
		}
		// A new cluster needs its founder first. In an existing cluster, no node is ready until a quorum runs, so do
		// not wait.
		if i == 0 && !founded {
			if err := c.waitReady(ctx, n); err != nil {
				return err
			}
		}
	}
	var up []*node
	for _, n := range c.nodes {
		err := c.waitReady(ctx, n)
		switch {
		case err == nil:
			up = append(up, n)
		case founded && model.CodeOf(err) == model.CodeUnavailable:
			c.printf(
				"node-%d is left out; the others go on. If it was removed from the cluster, remove its directory, "+
					"and the next start makes a new node", n.number)
		default:
			return err
		}
	}
	if len(up) == 0 {
		return model.Errorf(model.CodeUnavailable, "start local cluster",
			"every node ended before it was ready; their logs in %s say why", opt.Dir)
	}
	c.nodes = up
	return nil
}

// cluster is a running local cluster.
type cluster struct {
	opt     Options
	ports   []ports
	nodes   []*node
	secured *secured    // nil: neither TLS nor tokens
	mu      *sync.Mutex // one line at a time to Out
	ends    bool
}

type node struct {
	number int
	cmd    *exec.Cmd
	ready  chan struct{}
	done   chan struct{}
}

// readPorts returns the ports of an earlier run, and free ones for new nodes.
func readPorts(dir string, n int) ([]ports, error) {
	const op = "start local cluster"
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, model.Errorf(model.CodeUnavailable, op, "%s cannot be made: %w", dir, err)
	}
	name := filepath.Join(dir, "ports.yaml")
	var known []ports
	text, err := os.ReadFile(name)
	if err == nil {
		err = yaml.Unmarshal(text, &known)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, model.Errorf(model.CodeInvalidArgument, op,
			"%s cannot be read; remove it, or choose another directory with --data-dir: %w", name, err)
	}
	var open []net.Listener
	defer func() {
		for _, l := range open {
			_ = l.Close() // only its number was wanted
		}
	}()
	known = append(known, make([]ports, max(0, n-len(known)))...)
	for i := range known {
		for _, port := range []*int{&known[i].HTTP, &known[i].RPC, &known[i].S3} {
			if *port != 0 {
				continue
			}
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				return nil, model.Errorf(model.CodeUnavailable, op, "no free port: %w", err)
			}
			open = append(open, l)
			*port = l.Addr().(*net.TCPAddr).Port
		}
	}
	if text, err = yaml.Marshal(known); err == nil {
		err = os.WriteFile(name, text, 0o644)
	}
	if err != nil {
		return nil, model.Errorf(model.CodeUnavailable, op, "%s cannot be written: %w", name, err)
	}
	return known, nil
}

func (c *cluster) start(i int) (*node, error) {
	name := fmt.Sprintf("node-%d", i+1)
	log, err := os.OpenFile(filepath.Join(c.opt.Dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, model.Errorf(model.CodeUnavailable, "start "+name, "its log cannot be opened: %w", err)
	}
	defer func() { _ = log.Close() }() // the process has its own
	args := []string{
		"server", "--data-dir", filepath.Join(c.opt.Dir, name), "--http", address(c.ports[i].HTTP), "--rpc",
		address(c.ports[i].RPC), "--s3", address(c.ports[i].S3),
		"--host", fmt.Sprintf("host-%d", i+1), "--rack", fmt.Sprintf("rack-%d", i%2+1), "--dc", "local", "--disk-type",
		diskTypes[i%len(diskTypes)],
		"--heartbeat-interval", c.opt.Heartbeat.String(), "--master-heartbeat-interval", c.opt.MasterInterval.String(),
	}
	if c.opt.License != "" {
		args = append(args, "--license", licenseFile(c.opt.Dir))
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
	n := &node{number: i + 1, cmd: cmd, ready: make(chan struct{}), done: make(chan struct{})}
	c.nodes = append(c.nodes, n)
	go c.follow(n, out)
	return n, nil
}

func address(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// follow prints the ready line and says when the process ends.
func (c *cluster) follow(n *node, out io.Reader) {
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		c.printf("%s", lines.Text())
		if strings.HasPrefix(lines.Text(), "ready ") {
			close(n.ready)
			break
		}
	}
	_, _ = io.Copy(io.Discard, out) // nothing more is expected
	_ = n.cmd.Wait()                // its status is in ProcessState
	c.mu.Lock()
	ends := c.ends
	c.mu.Unlock()
	if !ends {
		c.printf("node-%d has ended: %s; its log is %s", n.number, n.cmd.ProcessState,
			filepath.Join(c.opt.Dir, fmt.Sprintf("node-%d.log", n.number)))
	}
	close(n.done)
}

func (c *cluster) printf(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprintf(c.opt.Out, format+"\n", args...)
}

func (c *cluster) waitReady(ctx context.Context, n *node) error {
	op := fmt.Sprintf("start node-%d", n.number)
	log := filepath.Join(c.opt.Dir, fmt.Sprintf("node-%d.log", n.number))
	select {
	case <-n.ready:
		return nil
	case <-ctx.Done():
		return nil
	case <-n.done:
		return model.Errorf(model.CodeUnavailable, op, "it ended before it was ready; %s says why", log)
	case <-time.After(readyWithin):
		return model.Errorf(model.CodeDeadlineExceeded, op,
			"it was not ready within %v; %s may say why", readyWithin, log)
	}
}

func (c *cluster) explain() {
	first := 0
	if len(c.nodes) > 0 {
		first = c.nodes[0].number - 1
	}
	url, environment, curl, more := "http://"+address(c.ports[first].HTTP), "", "", ""
	if c.secured != nil {
		url, environment, curl, more =
			"https://"+address(c.ports[first].HTTP), c.secured.environment(), c.secured.curl(), c.secured.more()
	}
	pids := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		pids[i] = fmt.Sprintf("node-%d %d", n.number, n.cmd.Process.Pid)
	}
	another := ""
	if len(c.nodes) > 1 {
		scheme, _, _ := strings.Cut(url, "://")
		another = fmt.Sprintf("\nName several nodes, so that commands work while one is down: --server %s,%s://%s", url,
			scheme, address(c.ports[c.nodes[1].number-1].HTTP))
	}
	c.printf(`
%d nodes are up; data and logs are in %s. Any of them takes requests:

  export TIERCEL_SERVER=%s%s
  tiercel workers
  tiercel master
  curl %s-T README.md %s/api/v1/storage/files/models/readme
  curl %s%s/api/v1/storage/files/models/readme
  %s
%s
Kill one with kill -9 and watch; their process ids: %s.%s
Ctrl-C stops them all; the same command starts them again.`,
		len(c.nodes), c.opt.Dir, url, environment, curl, url, curl, url, c.s3Example(first), more,
		strings.Join(pids, ", "), another)
}

// s3Example lists a bucket with the command line of AWS.
func (c *cluster) s3Example(i int) string {
	const list = "aws --endpoint-url %s://%s s3 ls s3://models/"
	if c.secured != nil {
		return "env $(cat " + c.secured.s3Key() + ") AWS_CA_BUNDLE=" + c.secured.ca() + " " +
			fmt.Sprintf(list, "https", address(c.ports[i].S3))
	}
	return "AWS_ACCESS_KEY_ID=tiercel-dev AWS_SECRET_ACCESS_KEY=tiercel-dev " +
		fmt.Sprintf(list, "http", address(c.ports[i].S3))
}

// stop sends SIGTERM to every process, and SIGKILL after stopWithin.
func (c *cluster) stop() {
	c.mu.Lock()
	c.ends = true
	c.mu.Unlock()
	for _, n := range c.nodes {
		_ = n.cmd.Process.Signal(syscall.SIGTERM) // it may have ended already
	}
	deadline := time.After(stopWithin)
	for _, n := range c.nodes {
		select {
		case <-n.done:
		case <-deadline:
			_ = n.cmd.Process.Kill()
			<-n.done
		}
	}
}
