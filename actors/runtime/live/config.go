package live

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// Limits of the network between nodes.
const (
	// batchMessages × MaxMessageBytes must stay below maxFrameBytes on both sides, or batches would be lost silently.
	batchMessages = 32
	frameOverhead = 64 << 10 // names and addresses of one batch
	maxFrameBytes = batchMessages*(runtime.MaxMessageBytes+envelopeOverhead) + frameOverhead
	// envelopeOverhead is the most an Envelope adds to its payload.
	envelopeOverhead = 1 << 10
	// queueMessages is preallocated per peer; the queue grows beyond it.
	queueMessages = 256
	// maxQueuedBytes limits the bytes queued for one peer. Further messages are dropped.
	maxQueuedBytes = 64 << 20

	keepaliveInterval = 10 * time.Second // gRPC's minimum for clients
	keepaliveTimeout  = 5 * time.Second
	connectTimeout    = 3 * time.Second
	handshakeTimeout  = 10 * time.Second // of a connection that a peer opens
	// A peer needs one stream on each connection.
	maxStreams           = 16
	maxStreamHeaderBytes = 16 << 10
	firstRetry           = 100 * time.Millisecond
	longestRetry         = time.Second

	// maxOffloads limits how many offloaded functions run concurrently. Further ones wait.
	maxOffloads = 256
	// maxDeviceOffloads is the same for each other disk. Every call that hangs keeps a thread, and Go allows 10,000.
	maxDeviceOffloads = 64

	// DefaultStopTimeout bounds Stop when Config does not.
	DefaultStopTimeout = 10 * time.Second
)

// Config configures a live node.
type Config struct {
	Node        model.NodeID
	Incarnation uint64 // grows with every start of this node
	FS          vfs.FS
	Log         *slog.Logger // nil: slog.Default()

	// RPC is the host:port on which this node listens for other nodes. Empty means no network.
	RPC string
	// Advertise is the host:port at which other nodes reach RPC; empty: the
	// address it is bound to.
	Advertise string
	// HTTP is the URL for clients. It is shown to a client that connects to the RPC port by mistake.
	HTTP string
	// TLS is called for each incoming and outgoing connection. Its result needs a certificate, RootCAs and ClientCAs. A
	// peer without a certificate signed by ClientCAs is refused; VerifyConnection may add checks, and is repeated
	// while the connection lasts. Nil means plain TCP.
	TLS func() *tls.Config
	// NodeOf returns the only node that may use a certificate, or "" for any. It may be nil.
	NodeOf func(*x509.Certificate) model.NodeID
	// Joins serves the nodes that have no certificate yet. It may be nil.
	Joins Joins
	// Fence has the node's generation. It may be nil.
	Fence Fence
	// Insecure allows plain TCP on an address that is not loopback, where every
	// host that can connect is trusted like a node of the cluster.
	Insecure bool
	// WrapAccepted wraps each incoming TCP connection, below TLS. It may be nil.
	WrapAccepted func(net.Conn) net.Conn

	// Metrics gets the metrics that actors record. It may be nil.
	Metrics prometheus.Registerer
	// Waits receives the time for which writes wait in actors.
	Waits pace.Waits
	// Tracer gets a span for each message of a sampled request; nil: tracing is off.
	Tracer trace.Tracer

	// StopTimeout bounds Stop; 0: DefaultStopTimeout.
	StopTimeout time.Duration
	// OnHalt is called once with the reason of a Halt, and should end the process. If nil, the process exits with
	// status 1.
	OnHalt func(reason error)
}

// Joins is the only service of the RPC port that needs no client certificate.
type Joins interface {
	// JoinTLS returns the configuration for a client that asks to join, and nil for all others.
	JoinTLS(*tls.ClientHelloInfo) *tls.Config
	// ServeJoin serves such a client within the limits of a handshake. The connection is closed afterwards.
	ServeJoin(net.Conn)
}

// Fence keeps a removed node from starting again with the log of an older generation.
type Fence interface {
	// Generation returns the node's cluster, generation and fork.
	Generation() *messages.Superseded
	// Supersede durably records a higher generation, and returns why the node must stop. A node without a log records
	// nothing, and returns nil.
	Supersede(by *messages.Superseded) error
}

// check validates the config and fills in defaults.
func (c *Config) check() error {
	const op = "start node"
	switch {
	case c.Node == "":
		return model.Errorf(model.CodeInvalidArgument, op, "the node has no id")
	case c.FS == nil:
		return model.Errorf(model.CodeInvalidArgument, op, "the node %s has no data directory", c.Node)
	}
	if c.Log == nil {
		c.Log = slog.Default()
	}
	if c.StopTimeout <= 0 {
		c.StopTimeout = DefaultStopTimeout
	}
	if c.RPC == "" {
		return nil
	}
	if c.TLS != nil && c.NodeOf != nil {
		if bound := c.NodeOf(c.TLS().Certificates[0].Leaf); bound != "" && bound != c.Node {
			return model.Errorf(model.CodeInvalidArgument, op,
				"the certificate is bound to the node %s, but this is %s; give it its own", bound, c.Node)
		}
	}
	host, _, err := splitAddress(c.RPC)
	if err != nil {
		return model.Errorf(model.CodeInvalidArgument, op, "the RPC address %q is not host:port: %w", c.RPC, err)
	}
	ip := net.ParseIP(host)
	// Without Advertise, the bound address is what other nodes are told, and they cannot connect to a wildcard.
	if c.Advertise == "" && (host == "" || (ip != nil && ip.IsUnspecified())) {
		return model.Errorf(model.CodeInvalidArgument, op,
			"the RPC address %q is every interface; set an advertised host:port at which other nodes reach it", c.RPC)
	}
	if c.TLS == nil && !c.Insecure && host != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return model.Errorf(model.CodeInvalidArgument, op,
			"the RPC address %q is not loopback and there is no TLS; any host could command this node: "+
				"configure certificates, or allow plain TCP explicitly", c.RPC)
	}
	if c.Advertise != "" {
		if _, port, err := splitAddress(c.Advertise); err != nil || port == 0 {
			return model.Errorf(model.CodeInvalidArgument, op,
				"the advertised address %q is not host:port", c.Advertise)
		}
	}
	return nil
}

func splitAddress(address string) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(text, 10, 16)
	return host, int(n), err
}
