package backend

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/pace"
	"tiercel/httpapi/admission"
	"tiercel/internal/data/changes"
	"tiercel/internal/data/mirror"
	"tiercel/internal/env"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// DefaultMaxConnections is the default of Config.MaxConnections.
const DefaultMaxConnections = 4096

// Config holds the limits of the HTTP edge. A field that is zero or negative gets the default in its comment.
type Config struct {
	// Logger gets internal errors and cut responses; nil: slog.Default().
	Logger *slog.Logger
	// Registry is where the metrics go, and what /metrics shows; default a new one.
	Registry *prometheus.Registry
	// MasterTerm returns the term in which this node is the master, or 0; nil: it never is. Only the master has the
	// metrics of the cluster.
	MasterTerm func() uint64
	// ScrapeTimeout is how long a scrape of the master waits for new figures of the cluster before it shows the
	// previous ones. Default 250 ms.
	ScrapeTimeout time.Duration
	// Tracer gets a span for each sampled request of the API and of S3; nil: tracing is off.
	Tracer trace.Tracer
	// Tokens identifies callers; nil: there is no authentication, and every caller may do everything.
	Tokens Tokens
	// AwaitOpen, if not nil, holds a request back until the node knows that it may serve without Tokens. An error
	// rejects the request. A diagnostic request is one that an operator needs while there is no cluster or no master.
	AwaitOpen func(ctx context.Context, diagnostic bool) error
	// TokensReady returns why Tokens cannot identify the cluster's clients at the moment. It may be nil.
	TokensReady func() error
	// Access has the principals and credentials of the cluster.
	Access Access
	// Issuers describes the trusted OpenID Connect providers. It is nil without authentication.
	Issuers Issuers
	// Authority is nil unless the cluster manages its certificates.
	Authority Authority
	// CAFile has the certificates of Authority, which clients must trust. It is empty if Authority is nil.
	CAFile string
	// S3 is the address on which the node serves S3; nil: it does not.
	S3 *net.TCPAddr
	// Policies has the bucket policies, which can also deny requests of this interface. nil: there are none.
	Policies Policies
	// Hosts are the DNS names that a node without Tokens accepts, in addition to the names that are always safe.
	Hosts admission.Hosts
	// TLS configures TLS for all connections; nil means plain TCP.
	TLS *tls.Config
	// Audit is called with each record that does not go to Refused, before the response is sent. It may be nil.
	Audit func(Action)
	// AdmitAudit is called before a change or a watched access. An error rejects the request. It may be nil.
	AdmitAudit func(Action) error
	// Refused is called with each request whose caller is refused: it has no known token, or its role or tenant does
	// not allow the request. (A management action refused to a known token goes to Audit.) It must not block, because
	// every client can cause calls. It may be nil.
	Refused func(Action)
	// Watched says which data access goes to Audit; nil: none.
	Watched Watched
	// WatchedPrefixes returns the prefixes of all audit rules; nil: there are none.
	WatchedPrefixes func() []permit.Prefix
	// SearchAudit serves GET /audit; nil: it answers not_found.
	SearchAudit AuditSearch
	// Warnings are those of this node itself, for /cluster/status; nil: none.
	Warnings func() []*messages.Warning
	// Links serves the links with other clusters; nil: their routes answer not_found.
	Links Links
	// Backups serves the calls of backups and restores; nil: their routes answer not_found.
	Backups func(context.Context, *messages.BackupCall) (*messages.BackupAnswer, error)
	// Changes reads change feeds. Its Run must be running, or consumers get a change only when their wait ends.
	// Default: a reader of the gateway.
	Changes *changes.Reader
	// Mirror fetches the repositories that the hub lacks; nil: off.
	Mirror *mirror.Mirror
	// SpreadHubUploads lets the upload URLs of the hub name other nodes.
	SpreadHubUploads bool
	// Node answers the probes and init; nil: the probes follow Gateway.Ready, and init answers not_found.
	Node Node
	// NodeID identifies this node to clients.
	NodeID string
	// PeerBytes returns the bytes of content that this node has sent to other nodes; nil: none.
	PeerBytes func() uint64
	// Waits receives the time for which downloads are paced.
	Waits pace.Waits

	// MaxHeaderBytes bounds the request line and all headers; it is also the
	// read buffer of each connection. Default 24 KiB: metadata and a path at
	// their limits fit.
	MaxHeaderBytes int
	// MaxConnections bounds the open connections of each listener. At the limit a new connection evicts one that has no
	// authenticated request in flight. If there is none it is refused; a quarter as many, from 8 to 256, may be open
	// while they are being refused. Default 4,096.
	MaxConnections int
	// MaxConnectionsPerIP bounds the connections of one address (IPv6: one /64) that have never authenticated, also by
	// eviction. Default 1,024.
	MaxConnectionsPerIP int
	// Balancers are the addresses that may name another client with the PROXY protocol. Default: none.
	Balancers []netip.Prefix
	// MaxRequests is the number of request slots that the tenants share (admission.Gate). Default 2,048, or three
	// quarters of MaxConnections if that is less, so that a connection can always be evicted.
	MaxRequests int
	// Env starts goroutines. Default: the real one.
	Env env.Env
	// RecheckInterval is how often the credentials of requests in flight are checked again. Default 1 s.
	RecheckInterval time.Duration
	// MaxRequestsPerConnection closes a connection that has served this many requests. Default 1,000,000.
	MaxRequestsPerConnection int

	// HeaderTimeout bounds the wait for a request's header, from its first byte (on a new connection: from accept).
	// Default 30 s.
	HeaderTimeout time.Duration
	// IdleTimeout bounds the wait for the next request. Default 2 min.
	IdleTimeout time.Duration
	// StallTimeout is how long a client may pause within a body or a response. Uploads from a pipe often pause. Default
	// 10 min.
	StallTimeout time.Duration
	// CrowdedStallTimeout is the same while requests or memory are short.
	// Default 30 s.
	CrowdedStallTimeout time.Duration
	// MinBytesPerSecond is the lowest average rate allowed while requests or memory are short. It applies
	// once the server has waited RateGrace for a transfer. Defaults 1,024 and 30 s.
	MinBytesPerSecond int64
	RateGrace         time.Duration
	// Crowded reports whether requests wait for memory that others hold; nil: never.
	Crowded func() bool
	// ExpectPut returns overloaded if the node has no room for an owner's body of size bytes to wait. It may be nil.
	ExpectPut func(owner string, size int64) error
	// Overloaded reports whether an owner's large uploads arrive faster than they complete; nil: never.
	Overloaded func(owner string) bool
	// RequestTimeout is how long the gateway may take: in all for small
	// requests, and beyond the time its body may take for a PUT. The content of a
	// streamed response has no deadline. Default 60 s.
	RequestTimeout time.Duration
	// LingerTimeout is how long the server waits for more data from a refused client before it closes the connection.
	// Some clients read the refusal only after sending their whole body. Default 10 s.
	LingerTimeout time.Duration
	// BatchMemory bounds the bytes that all batches together hold while they are decoded and until their answers are
	// read. File content does not count. Default 256 MiB.
	BatchMemory int64
	// SpoolDir is where long answers to batches are kept until their clients read them;
	// default os.TempDir(). SpoolBytes bounds them all, compressed. Default 4 GiB.
	SpoolDir   string
	SpoolBytes int64
}

// WithDefaults returns c with every unset field set.
func (c Config) WithDefaults() Config {
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.Registry == nil {
		c.Registry = prometheus.NewRegistry()
	}
	if c.MasterTerm == nil {
		c.MasterTerm = func() uint64 { return 0 }
	}
	if c.PeerBytes == nil {
		c.PeerBytes = func() uint64 { return 0 }
	}
	orInt(&c.ScrapeTimeout, 250*time.Millisecond)
	orInt(&c.MaxHeaderBytes, 24<<10)
	orInt(&c.MaxConnections, DefaultMaxConnections)
	orInt(&c.MaxConnectionsPerIP, 1024)
	orInt(&c.MaxRequests, min(2048, max(1, c.MaxConnections*3/4)))
	c.Env = env.OrLive(c.Env)
	orInt(&c.RecheckInterval, time.Second)
	orInt(&c.MaxRequestsPerConnection, 1_000_000)
	orInt(&c.MinBytesPerSecond, 1024)
	orInt(&c.HeaderTimeout, 30*time.Second)
	orInt(&c.IdleTimeout, 2*time.Minute)
	orInt(&c.StallTimeout, 10*time.Minute)
	orInt(&c.CrowdedStallTimeout, 30*time.Second)
	c.CrowdedStallTimeout = min(c.CrowdedStallTimeout, c.StallTimeout)
	orInt(&c.RateGrace, 30*time.Second)
	orInt(&c.RequestTimeout, time.Minute)
	orInt(&c.LingerTimeout, 10*time.Second)
	orInt(&c.BatchMemory, 256<<20)
	orInt(&c.SpoolBytes, 4<<30)
	if c.Crowded == nil {
		c.Crowded = func() bool { return false }
	}
	return c
}

func orInt[T ~int | ~int64](field *T, standard T) {
	if *field <= 0 {
		*field = standard
	}
}

// Policies has the policies of buckets.
type Policies interface {
	// All returns those of a tenant, by bucket. The map is never modified. Each request about files calls it once.
	All(ctx context.Context, tenant string) (map[string]*policy.Policy, error)
	// Forget is called after an attempt to change a bucket, so that the next All shows the change.
	Forget(tenant, bucket string)
}
