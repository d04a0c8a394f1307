package procs

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Options of a cluster. By default it has the configuration that docs/operations/install.md and many-disks.md deploy:
// --secure, credentials that are stored in the cluster, and several disks for each node.
type Options struct {
	Binary string // of tiercel, see Build
	Dir    string // data directories and logs go below it
	Nodes  int
	Args   []string // more flags of every node
	// ArgsOf are more flags of one node, by its number from 1; they come last.
	ArgsOf func(number int) []string
	// License is the level of the development licence of the new cluster;
	// empty: enterprise. With "none" it has no licence.
	License string
	// Unjoined leaves out --join: the nodes find each other through flags in Args.
	Unjoined bool
	// IP is the address on which all listen; empty: 127.0.0.1.
	IP string
	// Network, if set, runs each node on one of its hosts, with equal disks and racks. Requests come from its client.
	Network *Network
	// FirstUID runs node n as user FirstUID+n, so that a packet filter can tell the nodes apart. With 0, all run as the
	// caller. It needs root.
	FirstUID uint32
	// Plain is the reason why the cluster serves plain HTTP. It has no authentication either, unless Args add some.
	Plain string
	// OneDisk is the reason why the data directory is each node's only disk. A node whose flags have --disk needs none.
	OneDisk string
	// CapacityOf returns the bytes of all disks of a node together, by its number; nil: 12 GiB.
	CapacityOf func(number int) int64
	// TLS is for a cluster that gets its certificates through Args. It is the client's configuration.
	TLS *tls.Config
	// CAFile has the CA of TLS, for commands.
	CAFile string
	// Token is for a cluster that gets a token file through Args. It needs TLS or Plain.
	Token string
	// ReadyWithin bounds each start; 0: Timeout.
	ReadyWithin time.Duration
}

// Cluster is a number of server processes that joined each other.
type Cluster struct {
	opt    Options
	client *http.Client // outlasts a node's 30 s wait for a master
	quick  *http.Client // for polling
	Nodes  []*Node
	later  []*Node
	access atomic.Pointer[Access]
	// joinToken is for the next starts of a secure cluster.
	joinToken string
	// Rejected counts the attempts of Upload and Download that were rejected as overloaded.
	Rejected atomic.Int64
}

// Build compiles tiercel into dir and returns the path of the binary. It uses the Makefile's flags and cache.
func Build(dir string) (string, error) {
	binary := filepath.Join(dir, "tiercel")
	cmd := exec.Command("go", "build", "-trimpath", "-tags=grpcnotrace", "-ldflags=-w", "-o", binary,
		"tiercel/cmd/tiercel")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build tiercel: %w: %s", err, out)
	}
	return binary, nil
}

// diskTypes are assigned to the nodes in rotation, by their numbers.
var diskTypes = [...]string{"nvme", "ssd", "hdd"}

// Timeout bounds waits for events that must happen. It is long because a slow machine can stall a process or a sync
// for seconds.
const Timeout = 2 * time.Minute

// prepare makes a cluster whose nodes have addresses and do not run yet.
func prepare(opt Options) (*Cluster, error) {
	opt.ReadyWithin = cmp.Or(opt.ReadyWithin, Timeout)
	// secure means that neither TLS nor Plain is set. Such a cluster creates its own admin token, and its nodes join
	// with a token from the first one.
	if opt.secure() && (opt.Token != "" || opt.Unjoined) {
		return nil, errors.New("the options Token and Unjoined need TLS or Plain")
	}
	c := &Cluster{opt: opt}
	access := NewAccess(opt.Token, opt.TLS)
	access.CAFile = opt.CAFile
	c.setAccess(access)
	c.client = &http.Client{Timeout: time.Minute, Transport: currentAccess{c}}
	c.quick = &http.Client{Timeout: 5 * time.Second, Transport: c.client.Transport}
	if opt.hasLinkSecrets() {
		// The nodes are started with this file, so that AllowLinkTo can fill it later without a restart.
		if err := os.WriteFile(c.linkSecretsFile(), []byte("secrets: []"), 0o600); err != nil {
			return nil, err
		}
	}
	if err := c.issueLicense(); err != nil {
		return nil, err
	}
	for i := range opt.Nodes {
		c.Nodes = append(c.Nodes, &Node{
			cluster: c, number: i + 1, dir: filepath.Join(opt.Dir, fmt.Sprintf("node-%d", i+1)),
		})
	}
	// Move also assigns the first addresses.
	return c, Move(c.Nodes...)
}

// StartWaiting starts nodes that all have the same --join list and licence, and so wait for 'tiercel cluster init'.
func StartWaiting(opt Options) (*Cluster, error) {
	opt.Unjoined = true
	c, err := prepare(opt)
	if err != nil {
		return nil, err
	}
	var join []string
	for _, n := range c.Nodes {
		join = append(join, n.RPC)
	}
	c.opt.Args = slices.Concat(opt.Args, c.licenseArgs(), []string{"--join", strings.Join(join, ",")})
	for _, n := range c.Nodes {
		if err := n.Start(); err != nil {
			c.Kill()
			return nil, err
		}
	}
	return c, nil
}

// Start starts n nodes and waits until all of them serve and know each other. The first node bootstraps the cluster.
func Start(opt Options) (*Cluster, error) {
	c, err := prepare(opt)
	if err != nil {
		return nil, err
	}
	for i, n := range c.Nodes {
		err := n.Start()
		if err == nil && (i == 0 || i == len(c.Nodes)-1) {
			// Wait for the bootstrap node first. The others may start concurrently.
			err = n.WaitReady(c.opt.ReadyWithin)
		}
		// This creates the join token, which the other nodes need on their command lines.
		if err == nil && i == 0 && opt.secure() {
			err = c.authorize(n)
		}
		if err != nil {
			c.Kill()
			return nil, err
		}
	}
	if err := c.WaitFormed(c.opt.ReadyWithin); err != nil {
		err = fmt.Errorf("%w\n%s", err, c.Logs(80))
		c.Kill()
		return nil, err
	}
	return c, nil
}

// Add makes and starts one more node; it is not one of Nodes.
func (c *Cluster) Add() (*Node, error) {
	number := len(c.Nodes) + len(c.later) + 1
	n := &Node{cluster: c, number: number, dir: filepath.Join(c.opt.Dir, fmt.Sprintf("node-%d", number))}
	if err := Move(n); err != nil {
		return nil, err
	}
	c.later = append(c.later, n)
	return n, n.Start()
}

// Move gives stopped nodes new addresses.
func Move(nodes ...*Node) error {
	ports, err := FreePorts(3 * len(nodes))
	if err != nil {
		return err
	}
	for i, n := range nodes {
		ip := cmp.Or(n.cluster.opt.IP, "127.0.0.1")
		if host := n.host(); host != nil {
			ip = host.IP
		}
		for j, address := range []*string{&n.HTTP, &n.RPC, &n.S3} {
			*address = net.JoinHostPort(ip, strconv.Itoa(ports[3*i+j]))
		}
	}
	return nil
}

// All returns Nodes and the nodes from Add.
func (c *Cluster) All() []*Node { return slices.Concat(c.Nodes, c.later) }

// Servers returns the URLs of Nodes.
func (c *Cluster) Servers() (urls []string) {
	for _, n := range c.Nodes {
		urls = append(urls, n.Server())
	}
	return urls
}

// usedPorts has the ports that FreePorts has returned.
var usedPorts sync.Map

// FreePorts asks the system for ports that nobody listens on right now. It returns no port twice: a cluster keeps
// calling the port of a killed node, and a node that created a new cluster there would stop.
func FreePorts(n int) ([]int, error) {
	var ports []int
	var open []net.Listener
	defer func() {
		for _, l := range open {
			_ = l.Close() // only the number was wanted
		}
	}()
	for len(ports) < n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		// Keep each listener open until the end, so that the system offers another port each time.
		open = append(open, l)
		port := l.Addr().(*net.TCPAddr).Port
		if _, used := usedPorts.LoadOrStore(port, true); !used {
			ports = append(ports, port)
		}
	}
	return ports, nil
}

// Kill ends every node with SIGKILL.
func (c *Cluster) Kill() {
	for _, n := range c.All() {
		n.Kill()
	}
}

// Stop ends every node with SIGTERM and reports those that did not end cleanly.
func (c *Cluster) Stop() error {
	var errs []error
	for _, n := range c.All() {
		errs = append(errs, n.Stop(30*time.Second))
	}
	return errors.Join(errs...)
}

// WaitFormed waits until every node is ready and a master lists all workers as healthy.
func (c *Cluster) WaitFormed(within time.Duration) error {
	var last error
	if Until(within, func() bool { last = c.formed(); return last == nil }) {
		return nil
	}
	return fmt.Errorf("the cluster did not form within %v: %w", within, last)
}

func (c *Cluster) formed() error {
	for _, n := range c.Nodes {
		if !n.Ready() {
			return fmt.Errorf("%s is not ready", n)
		}
	}
	var list struct{ Workers []listedWorker }
	if err := c.get(c.quick, c.Nodes[0], "/cluster/workers", &list); err != nil {
		return err
	}
	healthy := 0
	voters := 0
	hosts := make(map[string]bool)
	for _, w := range list.Workers {
		hosts[w.Host] = true
		if w.State == "healthy" {
			healthy++
		}
		if w.Role == "master" || w.Role == "voter" {
			voters++
		}
	}
	// The cluster has formed only when it has all its voters: 1, 3 or 5, as the number of hosts allows.
	wanted := 1
	if min(len(c.Nodes), len(hosts)) >= 5 {
		wanted = 5
	} else if min(len(c.Nodes), len(hosts)) >= 3 {
		wanted = 3
	}
	if healthy < len(c.Nodes) || voters < wanted {
		return fmt.Errorf("%d of %d workers are healthy and %d of %d vote", healthy, len(c.Nodes), voters, wanted)
	}
	// The nodes have mixed disk types, and the master moves votes from hard disks to SSDs. Until it has, the voters
	// would still change under the caller.
	if voteMoveDue(list.Workers) {
		return errors.New("a vote has yet to move to an SSD")
	}
	return nil
}

// Get reads a JSON document of the API from a node.
func (c *Cluster) Get(n *Node, path string, into any) error { return c.get(c.client, n, path, into) }

// Soon retries Get until it succeeds, for example across an election.
func (c *Cluster) Soon(n *Node, path string, into any) (err error) {
	Until(Timeout, func() bool {
		err = c.Get(n, path, into)
		return err == nil
	})
	return err
}

func (c *Cluster) get(client *http.Client, n *Node, path string, into any) error {
	_, err := n.call(client, http.MethodGet, path, nil, "", into)
	return err
}

// Until polls a condition ten times a second, and reports whether it became true in time.
func Until(within time.Duration, so func() bool) bool {
	for deadline := time.Now().Add(within); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		if so() {
			return true
		}
	}
	return false
}

// Do sends a request with a JSON body, or none, and reads the JSON answer into into, if
// that is not nil; any status but 2xx is an error with the answer in it. As long as there
// is no master to answer, it is sent again.
func (c *Cluster) Do(n *Node, method, path string, header http.Header, body string, into any) (err error) {
	Until(Timeout, func() bool {
		var status int
		status, err = n.call(c.client, method, path, header, body, into)
		return status != http.StatusServiceUnavailable
	})
	return err
}

// StatusFor sends one GET with a token, and returns the status of the response.
func (c *Cluster) StatusFor(n *Node, token, path string) (int, error) {
	status, _, err := n.exchange(c.client, http.MethodGet, path, http.Header{"Authorization": {"Bearer " + token}}, nil)
	return status, err
}

// Master polls the nodes until one names a running master, and returns that master.
func (c *Cluster) Master(ctx context.Context) (*Node, error) {
	for {
		for _, n := range c.Nodes {
			if !n.Running() {
				continue
			}
			var m struct {
				Address string
			}
			if err := c.get(c.quick, n, "/cluster/master", &m); err != nil {
				continue
			}
			for _, candidate := range c.All() {
				// Until the next election, a node may still name a master that was killed.
				if candidate.RPC == m.Address && candidate.Running() {
					return candidate, nil
				}
			}
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("nobody names a master that runs: %w", ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// Logs returns the end of every node's log, for a failure report.
func (c *Cluster) Logs(lines int) string {
	var b strings.Builder
	for _, n := range c.All() {
		text, _ := os.ReadFile(n.logName()) // without a log there is nothing to show
		all := strings.Split(strings.TrimSpace(string(text)), "\n")
		fmt.Fprintf(&b, "--- %s\n%s\n", n, strings.Join(all[max(0, len(all)-lines):], "\n"))
	}
	return b.String()
}
