package procs

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// Path describes the way between any two hosts of a Network. The zero value adds no delay and no loss.
type Path struct {
	RoundTrip time.Duration
	Loss      float64 // share of the packets, in each direction
}

// Network is a switch with hosts, each in its own network namespace. It is not connected to the caller's network. It
// needs ip, tc and the right to create namespaces; a Path also needs /dev/net/tun.
type Network struct {
	Client *Host   // its link is never limited, so it can stand for many clients
	Hosts  []*Host // one for each node
	bridge *Host
	files  []*os.File
}

// Host is a network namespace. A nil Host is the caller's own.
type Host struct {
	IP        string
	port      string // its device at the switch
	namespace *os.File
}

const maxHosts = 250

// NewNetwork creates a network with unlimited links.
func NewNetwork(hosts int, path Path) (*Network, error) {
	if hosts > maxHosts {
		return nil, fmt.Errorf("a network has at most %d hosts", maxHosts)
	}
	ns, err := newNamespace()
	if err != nil {
		return nil, err
	}
	n := &Network{bridge: &Host{namespace: ns}, files: []*os.File{ns}, Hosts: make([]*Host, hosts)}
	if err = n.bridge.shell("ip link add switch up type bridge"); err == nil {
		// The client's address follows those of all possible nodes.
		n.Client, err = n.attach(maxHosts+1, path)
	}
	for i := 0; i < hosts && err == nil; i++ {
		n.Hosts[i], err = n.attach(i+1, path)
	}
	if err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

func (n *Network) attach(number int, path Path) (*Host, error) {
	ns, err := newNamespace()
	if err != nil {
		return nil, err
	}
	n.files = append(n.files, ns)
	h := &Host{IP: fmt.Sprintf("10.0.0.%d", number), port: fmt.Sprintf("port%d", number), namespace: ns}
	if err := n.connect(h, path); err != nil {
		return nil, err
	}
	return h, errors.Join(n.bridge.shell("ip link set %s master switch up", h.port),
		h.shell("ip addr add %s/24 dev eth0; ip link set eth0 up; ip link set lo up", h.IP))
}

// connect creates the devices at both ends of a host's link.
func (n *Network) connect(h *Host, path Path) error {
	// Without delay and loss, a veth pair keeps the packets in the kernel. Otherwise they pass through relay in this
	// process, between two TAP devices. The namespace has no name, so ip gets the path of its descriptor.
	if path == (Path{}) {
		return n.bridge.shell("ip link add %s type veth peer name eth0 netns /proc/%d/fd/%d",
			h.port, os.Getpid(), h.namespace.Fd())
	}
	offload := path.Loss == 0 // loss must hit single packets
	var inner, outer *os.File
	err := errors.Join(
		h.Do(func() (err error) { inner, err = openTap("eth0", offload); return err }),
		n.bridge.Do(func() (err error) { outer, err = openTap(h.port, offload); return err }))
	n.files = append(n.files, inner, outer)
	if err == nil {
		// Only the way into the switch adds delay and loss, so each packet between two hosts meets them once.
		go relay(inner, outer, path.RoundTrip/2, path.Loss)
		go relay(outer, inner, 0, 0)
	}
	return err
}

// Close releases the network. Stop its processes first.
func (n *Network) Close() {
	for _, f := range n.files {
		_ = f.Close() // nothing is buffered
	}
}

// Limit limits the link of each node in both directions. A link queues 20 ms of traffic, and drops the rest.
func (n *Network) Limit(megabitsPerSecond int) error {
	const command = "tc qdisc replace dev %s root tbf rate %dmbit burst 256k latency 20ms"
	var errs []error
	for _, h := range n.Hosts {
		errs = append(errs, h.shell(command, "eth0", megabitsPerSecond),
			n.bridge.shell(command, h.port, megabitsPerSecond))
	}
	return errors.Join(errs...)
}

// Traffic counts bytes at the switch, including headers and retransmissions.
type Traffic struct {
	Total        int64   // sent by the nodes and the client
	BetweenNodes int64   // sent by one node to another
	Received     []int64 // by each of Hosts
}

// Traffic returns the counts since the network was created.
func (n *Network) Traffic() (t Traffic, err error) {
	var table []byte
	err = n.bridge.Do(func() (err error) { table, err = os.ReadFile("/proc/thread-self/net/dev"); return err })
	const sent, received = 0, 8 // columns; the switch receives what a host sends
	count := func(h *Host, column int) int64 {
		_, row, found := strings.Cut(string(table), h.port+":")
		if !found {
			err = errors.Join(err, fmt.Errorf("the switch has no counters for %s", h.port))
			return 0
		}
		bytes, parseErr := strconv.ParseInt(strings.Fields(row)[column], 10, 64)
		err = errors.Join(err, parseErr)
		return bytes
	}
	for _, h := range n.Hosts {
		t.Total += count(h, sent)
		t.Received = append(t.Received, count(h, received))
	}
	// So far Total has what the nodes have sent. All of it that the client did not receive went to other nodes.
	t.BetweenNodes = t.Total - count(n.Client, received)
	t.Total += count(n.Client, sent)
	return t, err
}

// Do runs fn on the host: its sockets and processes belong to the host. Those of goroutines that it starts do not.
func (h *Host) Do(fn func() error) error {
	if h == nil {
		return fn()
	}
	return inNamespace(h.namespace, fn)
}

// Dial connects from the host to a numeric address.
func (h *Host) Dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = h.Do(func() (err error) { conn, err = new(net.Dialer).DialContext(ctx, network, address); return err })
	return conn, err
}

func (h *Host) shell(format string, args ...any) error {
	script := fmt.Sprintf(format, args...)
	return h.Do(func() error {
		if out, err := exec.Command("sh", "-ec", "PATH=$PATH:/usr/sbin:/sbin; "+script).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", script, err, out)
		}
		return nil
	})
}
