package tiercel

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
)

// This file has the Client and a single attempt at a request. A call passes three layers:
//
//   - A method such as Put or Delete describes its request as a call.
//   - repeat (retry.go) makes attempts, and decides after each failure whether to retry, and on which server.
//   - send makes one attempt. It never retries, but returns a *failure that tells repeat what is safe.
//
// An attempt goes either to the *server in use*, which is the same node for all calls until it fails, or to a *peer*:
// another node of the cluster that the client has discovered in order to spread large transfers.

const (
	basePath = "/api/v1/storage"

	// expectContinueBytes is the body size from which requests use Expect: 100-continue, so that the server can refuse
	// before the body is sent.
	expectContinueBytes = 8 << 20
	// copyBufferBytes is the size of the buffers through which content is copied.
	copyBufferBytes = 256 << 10
	// maxAnswerBytes limits a JSON response. A page of 1,000 files has well under 2 MiB.
	maxAnswerBytes = 16 << 20

	defaultConns   = 16
	defaultBackOff = 100 * time.Millisecond
)

// Options configures a Client. Only Server is required.
type Options struct {
	// Server is the address of a node, as http://host:port, https://host:port or host:port, which means http. It may
	// list several nodes of one cluster, separated by commas.
	Server string
	// NoSpread makes the client use only the addresses in Server. By default it spreads large transfers over the nodes.
	NoSpread bool
	// Learn makes the client discover the other nodes even without a large transfer, so that it can fail over to them.
	// It has no effect with NoSpread.
	Learn  bool
	Tenant string // empty: the tenant of the token, or else the server's default
	Token  string // bearer token; empty: none
	// TokenSource provides a token that changes over time. It is used if Token is empty.
	TokenSource TokenSource
	// Authorities verifies the server's certificate; nil means the system's roots. If it is set, each address in Server
	// must state its scheme.
	Authorities *x509.CertPool
	Certificate *tls.Certificate // of this client, for servers that ask; nil: none
	Timeout     time.Duration    // how long a call may go without progress, retries included; zero: DefaultTimeout
	Conns       int              // idle connections that are kept for reuse; zero: 16
	// Dial opens the connections; nil: TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// OnRetry is called for each attempt that failed and will be repeated after wait. It may be called concurrently.
	OnRetry func(err error, wait time.Duration)
	// AllowStale accepts reads from a node that has no master, which may be out of date. Without it such a read is
	// retried, and then fails with no_master.
	AllowStale bool
	// OnStale is called when AllowStale accepts a read, at most once a minute; nil: the warning goes to slog.
	OnStale func(warning string)
	// StaleTimeout limits the retries of a read after the first response of a node without a master; zero: only
	// Timeout does.
	StaleTimeout time.Duration
	// BackOff is the first pause between attempts; zero: 100 ms.
	BackOff   time.Duration
	UserAgent string // empty: "tiercel-go"
	// Words, if not nil, replaces terms in error messages. A program can use it to name its own flags instead of the
	// fields of Options or the terms of the HTTP API.
	Words *strings.Replacer
}

// DefaultTimeout is how long a call may go without progress.
const DefaultTimeout = time.Minute

// Client calls one cluster. It is safe for concurrent use.
type Client struct {
	*core
	tenant   string   // empty: the tenant of the token
	release  string   // if it is not empty, all reads are from this release; InRelease sets it
	manifest Manifest // the files of that release, if Verified has checked them against its id
	// neverStale overrides Options.AllowStale; withoutStale sets it.
	neverStale bool
}

// core is the state that a Client shares with the clients that InTenant and InRelease derive from it.
type core struct {
	// Where requests go.
	servers *servers     // the server in use, and those to fail over to
	peers   *peers       // the nodes over which large transfers are spread
	http    *http.Client // for the servers that Options.Server names; each discovered node has its own

	// Discovery runs in the background, and Close ends it.
	background     context.Context
	stopBackground context.CancelFunc
	learns         bool      // Options.Learn
	startLearning  sync.Once // at the first response

	// Limits on the concurrency of all large transfers together, and thus on their memory.
	readAhead  slots // for the pieces that downloads fetch ahead of their reader
	extraParts slots // for the parts that uploads send beyond their usual number, partsAtOnce

	// These are the Options of similar names, with their defaults filled in.
	token        string
	tokenSource  TokenSource
	timeout      time.Duration
	backOff      time.Duration
	onRetry      func(error, time.Duration)
	userAgent    string
	words        *strings.Replacer
	allowStale   bool
	onStale      func(string)
	staleTimeout time.Duration

	// everConnected is set once any server has accepted a connection. Until then, a call that can reach no server fails
	// after it has tried each of them once, because the addresses are probably wrong.
	everConnected atomic.Bool
	// firstStall is how long a first attempt may go without progress before another server is tried. It is
	// firstStallTimeout, except in tests.
	firstStall time.Duration
	// learnedStall is a time.Duration that replaces firstStall if it is longer. It grows when a call succeeds only
	// after attempts that stalled, so that a slow cluster does not get every later request several times. A fast
	// success lowers it again.
	learnedStall atomic.Int64
	// warnedStale is when onStale was last called.
	warnedStale atomic.Pointer[time.Time]
}

// New validates the options and returns a client. It does not connect, so an error is always about the options.
func New(o Options) (*Client, error) {
	nodes, err := parseServers(o.Server)
	if err != nil {
		return nil, err
	}
	o = o.withDefaults()
	if err := o.check(); err != nil {
		return nil, err
	}

	transport := newTransport(o)
	background, stopBackground := context.WithCancel(context.Background())
	return &Client{tenant: o.Tenant, core: &core{
		servers: nodes, peers: newPeers(o.NoSpread, transport), http: newHTTPClient(transport),
		background: background, stopBackground: stopBackground, learns: o.Learn,
		readAhead: make(slots, maxPiecesAhead), extraParts: make(slots, maxExtraParts),
		token: o.Token, tokenSource: o.TokenSource, userAgent: o.UserAgent, words: o.Words,
		timeout: o.Timeout, backOff: o.BackOff, onRetry: o.OnRetry, firstStall: firstStallTimeout,
		allowStale: o.AllowStale, onStale: o.OnStale, staleTimeout: o.StaleTimeout,
	}}, nil
}

// withDefaults returns the options with a default in place of each that is not set.
func (o Options) withDefaults() Options {
	o.Token = strings.TrimSpace(o.Token) // a token from a file usually ends with a line break
	o.UserAgent = cmp.Or(o.UserAgent, "tiercel-go")
	o.Timeout = positive(o.Timeout, DefaultTimeout)
	o.StaleTimeout = cmp.Or(o.StaleTimeout, o.Timeout)
	o.BackOff = positive(o.BackOff, defaultBackOff)
	o.Conns = positive(o.Conns, defaultConns)
	if o.Words == nil {
		o.Words = strings.NewReplacer()
	}
	if o.OnRetry == nil {
		o.OnRetry = func(error, time.Duration) {}
	}
	if o.OnStale == nil {
		o.OnStale = func(warning string) { slog.Warn("tiercel: stale read", "reason", warning) }
	}
	return o
}

// check returns the first problem of options that have their defaults.
func (o Options) check() error {
	// A caller who names a CA expects TLS. An address without a scheme means http, and would send the token in clear.
	for server := range strings.SplitSeq(o.Server, ",") {
		server = strings.TrimSpace(server)
		if o.Authorities != nil && !strings.Contains(server, "://") {
			return model.Errorf(model.CodeInvalidArgument, "read the server's address",
				"with a CA, the address needs its scheme: https://%s", server)
		}
	}
	if o.Tenant != "" {
		if err := model.CheckTenant(o.Tenant); err != nil {
			return err
		}
	}
	return checkToken(o.Token, o.Words)
}

// newTransport returns a transport without a timeout for whole requests, because a large transfer may take any time.
// Each call instead limits the time without progress.
func newTransport(o Options) *http.Transport {
	transport := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           dialConn,
		MaxIdleConns:          o.Conns,
		MaxIdleConnsPerHost:   o.Conns,
		IdleConnTimeout:       time.Minute,
		ExpectContinueTimeout: time.Second,
		TLSHandshakeTimeout:   10 * time.Second,
		DisableCompression:    true, // Content-Length and the checksum must describe the bytes that the client reads
		WriteBufferSize:       64 << 10,
		ReadBufferSize:        64 << 10,
		TLSClientConfig:       &tls.Config{RootCAs: o.Authorities, MinVersion: tls.VersionTLS12},
	}
	if o.Dial != nil {
		transport.DialContext = o.Dial
	}
	if o.Certificate != nil {
		transport.TLSClientConfig.Certificates = []tls.Certificate{*o.Certificate}
	}
	return transport
}

// InTenant returns a client that acts in another tenant, which needs a token that is not limited to one tenant. It
// reads the plain files, even if c reads a release. Both clients share their connections; close only one of them.
func (c *Client) InTenant(tenant string) *Client { return &Client{core: c.core, tenant: tenant} }

func newHTTPClient(transport *http.Transport) *http.Client {
	return &http.Client{
		Transport: transport,
		// The API never redirects; following one would send data somewhere else.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// positive returns an option if it is above zero, and otherwise its default.
func positive[T ~int | ~int64](option, standard T) T { return cmp.Or(max(option, 0), standard) }

// Server returns the address of the server in use.
func (c *Client) Server() string { return c.servers.now().url.String() }

// Close stops the discovery of nodes, and closes the idle connections. It does not wait for calls in flight.
func (c *Client) Close() {
	c.stopBackground()
	c.http.CloseIdleConnections()
	for _, p := range c.peers.list() {
		p.http.CloseIdleConnections()
	}
}

// errorf is model.Errorf with Options.Words applied. That applies only to format, so it never changes a user's path.
func (c *Client) errorf(code model.Code, op, format string, args ...any) *model.Error {
	return model.Errorf(code, op, c.words.Replace(format), args...)
}

// parseServer parses one address of Options.Server.
func parseServer(text string) (*url.URL, error) {
	const op = "read the server's address"
	full := text
	if !strings.Contains(full, "://") {
		full = "http://" + full
	}
	u, err := url.Parse(full)
	switch {
	case err != nil || u.Host == "":
		return nil, model.Errorf(model.CodeInvalidArgument, op,
			"%q is not an address such as http://127.0.0.1:8880", text)
	case u.Scheme != "http" && u.Scheme != "https":
		return nil, model.Errorf(model.CodeInvalidArgument, op, "%q must begin with http:// or https://", text)
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" || u.User != nil:
		return nil, model.Errorf(model.CodeInvalidArgument, op, "%q must be only scheme, host and port", text)
	}
	u.Path = ""
	return u, nil
}

// A call is one request that may be sent several times.
type call struct {
	op     string // such as "put /a/b"; it begins the message of every error
	method string
	// path is below basePath. One that begins with /files has a file's path as the user gave it. In all others, the
	// caller has percent-encoded each id, because an id may contain slashes.
	path   string
	query  url.Values
	header http.Header
	// body returns the content from its beginning, and is called for each attempt. It is nil if there is no body.
	body   func() (io.Reader, error)
	length int64  // of the body, in bytes; -1: unknown
	route  *route // lets the call use peers; nil: it goes to the server in use

	server *url.URL // where the latest attempt was sent
	watch  *watch   // cancels the current attempt if it makes no progress; nil unless the call transfers content
}

// send makes one attempt, at a peer if the call has a route and a peer is usable, and otherwise at the server in use.
// Unless it returns an error, the response is a success, and the caller must close its body.
func (c *Client) send(ctx context.Context, k *call) (*http.Response, error) {
	peer := c.peers.pick(k.route)
	if peer == nil {
		inUse := c.servers.now()
		return c.sendTo(ctx, k, inUse.url, cmp.Or(inUse.http, c.http), c.allowStale && !c.neverStale)
	}

	// Never accept stale data from a peer: the server in use may still have a master, and a retry can go there.
	const allowStale = false
	resp, err := c.sendTo(ctx, k, peer.url, peer.http, allowStale)
	if err != nil {
		c.peers.release(peer)
		return nil, err
	}
	// The peer counts as busy until the body is closed.
	resp.Body = &peerBody{ReadCloser: resp.Body, peers: c.peers, peer: peer, route: k.route, size: resp.ContentLength}
	return resp, nil
}

// sendTo makes one attempt at a given server. allowStale accepts a read from a node that has no master.
func (c *Client) sendTo(
	ctx context.Context, k *call, server *url.URL, client *http.Client, allowStale bool,
) (*http.Response, error) {
	token, err := c.bearer(ctx, k.op)
	if err != nil {
		return nil, err
	}
	// A transfer that stands still may only be under backpressure. Its watch waits longer while this server is ready.
	// k.watch may be nil.
	k.watch.probeWith(func() bool { return isReady(ctx, client, server) })

	var connected atomic.Bool // in this attempt
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		connected.Store(true)
		c.everConnected.Store(true)
	}})
	req, err := c.newRequest(traced, k, server, token)
	if err != nil {
		return nil, err
	}

	resp, err := client.Do(req)
	if err != nil {
		f := c.transportError(ctx, k, err)
		// stalled and largeBody slow down the retries, to spare the cluster. An attempt that got no connection has cost
		// the cluster nothing, so it has neither.
		f.stalled = connected.Load() && errors.Is(context.Cause(ctx), errStalled)
		f.largeBody = connected.Load() && k.length >= spreadBytes
		f.harmless = f.harmless || !connected.Load()
		return nil, f
	}
	if c.learns {
		// Wait a little, because most runs of the command line end before they could use another node. discover starts
		// only once discoverBytes of content have been transferred, so it is told that they have.
		c.startLearning.Do(func() { time.AfterFunc(learnAfter, func() { c.discover(c.background, discoverBytes) }) })
	}

	// A node without a master answers reads from its own catalog, and marks them as unchecked. Test that before the
	// status, because a 404 or a 412 may be just as much out of date as a 200. A 5xx is not turned into no_master, and
	// keeps its own error. needsCheck is false for writes, and for the calls whose result has a field Unchecked.
	mayBeStale := isUnchecked(resp) && resp.StatusCode < 500 && k.needsCheck()
	if mayBeStale {
		if err := c.checkStale(k, allowStale); err != nil {
			_ = resp.Body.Close()
			return nil, err
		}
	}
	if !k.accepts(resp.StatusCode) {
		defer resp.Body.Close()
		// A rejected token is worth a retry if the TokenSource has replaced it meanwhile.
		return nil, c.retryIfReplaced(ctx, token, c.responseError(k, resp))
	}
	return resp, nil
}

// accepts reports whether a status is a success for the call. 300 is one only for a download that has asked for it
// with ?locate. The body then lists the nodes that hold the content.
func (k *call) accepts(status int) bool {
	if status == http.StatusMultipleChoices {
		return k.query.Has("locate")
	}
	return status < http.StatusMultipleChoices
}

// newRequest returns the HTTP request of one attempt, and records its server in the call.
func (c *Client) newRequest(ctx context.Context, k *call, server *url.URL, token string) (*http.Request, error) {
	var body io.Reader
	if k.body != nil {
		var err error
		if body, err = k.body(); err != nil {
			return nil, err
		}
	}
	k.server = server
	req, err := http.NewRequestWithContext(ctx, k.method, c.requestURL(k), body)
	if err != nil {
		return nil, model.Errorf(model.CodeInvalidArgument, k.op, "cannot make the request: %w", err)
	}

	for name, values := range k.header {
		req.Header[name] = values
	}
	if c.tenant != "" {
		req.Header.Set("X-Tenant-ID", c.tenant)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	req.Header.Set("User-Agent", c.userAgent)

	if k.body != nil {
		req.ContentLength = k.length
		if k.length == 0 {
			req.Body = http.NoBody // with any other body, net/http takes 0 for an unknown length, and sends chunks
		}
		if k.length >= expectContinueBytes {
			req.Header.Set("Expect", "100-continue")
		}
	}
	return req, nil
}

// requestURL returns the URL of a call at k.server.
func (c *Client) requestURL(k *call) string {
	// net/url sends RawPath only if it is a valid encoding of Path, so both must be set. A "%" in a file's path is a
	// plain character, and must be encoded. Other paths are encoded already, and must not be encoded twice.
	plain := k.path
	encoded := escapePath(k.path)
	if decoded, err := url.PathUnescape(k.path); err == nil && !strings.HasPrefix(k.path, "/files") {
		plain = decoded
		encoded = k.path
	}

	u := *k.server
	u.Path = basePath + plain
	u.RawPath = basePath + encoded
	u.RawQuery = k.query.Encode()
	if c.readsRelease(k) { // the parameter is added to the text, so that k.query, which may be nil, stays unchanged
		u.RawQuery = strings.TrimPrefix(u.RawQuery+"&release="+url.QueryEscape(c.release), "&")
	}
	return u.String()
}

// pathEscapes turns the result of url.QueryEscape into a path: slashes stay, and a space is no "+".
var pathEscapes = strings.NewReplacer("%2F", "/", "+", "%20")

// escapePath percent-encodes every byte but unreserved ones and slashes, so that the path arrives unchanged.
func escapePath(path string) string {
	return pathEscapes.Replace(url.QueryEscape(path))
}
