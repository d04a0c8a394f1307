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

const (
	basePath = "/api/v1/storage"

	// expectContinueBytes is the body size from which requests use Expect: 100-continue, so that the server can refuse
	// before the body is sent.
	expectContinueBytes = 8 << 20
	copyBufferBytes     = 256 << 10
	maxAnswerBytes      = 16 << 20 // of JSON; a page of 1,000 files has well under 2 MiB
)

// Options configures a Client.
type Options struct {
	Server string // http://host:port, or host:port; several nodes of one cluster with commas between
	// NoSpread makes the client use only the addresses in Server. By default it spreads large transfers over the nodes.
	NoSpread bool
	Learn    bool   // discover the other nodes without a large transfer, too, in order to fail over to them
	Tenant   string // empty: the server's default
	Token    string // bearer token; empty: none
	// TokenSource provides a token that changes over time. It is used if Token is empty.
	TokenSource TokenSource
	// Authorities verifies the server's certificate; nil means the system's roots.
	Authorities *x509.CertPool
	Certificate *tls.Certificate // of this client, for servers that ask; nil: none
	Timeout     time.Duration    // see the package comment; zero: DefaultTimeout
	Conns       int              // connections kept for reuse; zero: 16
	// Dial opens the connections; nil: TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// OnRetry is called for each attempt that failed and will be repeated after wait. It may be called concurrently.
	OnRetry func(err error, wait time.Duration)
	// AllowStale accepts reads from a node that has no master, which may be out of date. Without it such a read is
	// retried, and then fails with no_master.
	AllowStale bool
	// OnStale is called when AllowStale accepts a read, at most once a minute; nil: the warning goes to slog.
	OnStale func(warning string)
	// StaleTimeout limits the retries of a read after its first unchecked response; zero: only Timeout does.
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

// Client is safe for concurrent use.
type Client struct {
	*core
	tenant   string   // "" is that of the token
	release  string   // see InRelease
	manifest Manifest // of that release, if Verified has checked it
}

// core is the state that a Client shares with those that InTenant and InRelease derive from it.
type core struct {
	servers    *servers
	life       context.Context // ends with Close
	end        context.CancelFunc
	peers      *peers
	ahead      slots // for pieces of downloads
	extraParts slots // for parts beyond partsAtOnce
	learns     bool
	learned    sync.Once
	token      string
	source     TokenSource
	timeout    time.Duration
	backOff    time.Duration
	onRetry    func(error, time.Duration)
	agent      string
	words      *strings.Replacer
	http       *http.Client
	connected  atomic.Bool   // a server has accepted a connection, so the address is right
	firstStall time.Duration // firstStallTimeout, except in tests
	needed     atomic.Int64  // the timeout that the last successful call needed; the next one begins with it

	allowStale   bool
	onStale      func(string)
	staleTimeout time.Duration
	warnedStale  atomic.Pointer[time.Time]
}

// New checks the options and makes a client; it does not connect. The error is
// about the options, for a person.
func New(o Options) (*Client, error) {
	nodes, err := parseServers(o.Server)
	if err != nil {
		return nil, err
	}
	for server := range strings.SplitSeq(o.Server, ",") {
		// The default scheme would send the token in clear.
		if server = strings.TrimSpace(server); o.Authorities != nil && !strings.Contains(server, "://") {
			return nil, model.Errorf(model.CodeInvalidArgument, "read the server's address",
				"with a CA, the address needs its scheme: https://%s", server)
		}
	}
	if o.Tenant != "" {
		if err := model.CheckTenant(o.Tenant); err != nil {
			return nil, err
		}
	}
	if o.Words == nil {
		o.Words = strings.NewReplacer()
	}
	o.Token = strings.TrimSpace(o.Token)
	if err := checkToken(o.Token, o.Words); err != nil {
		return nil, err
	}
	o.UserAgent = cmp.Or(o.UserAgent, "tiercel-go")
	o.Timeout, o.BackOff = positive(o.Timeout, DefaultTimeout), positive(o.BackOff, 100*time.Millisecond)
	o.Conns = positive(o.Conns, 16)
	if o.OnRetry == nil {
		o.OnRetry = func(error, time.Duration) {}
	}
	if o.OnStale == nil {
		o.OnStale = func(warning string) { slog.Warn("tiercel: stale read", "reason", warning) }
	}
	transport := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           dialConn,
		MaxIdleConns:          o.Conns,
		MaxIdleConnsPerHost:   o.Conns,
		IdleConnTimeout:       time.Minute,
		ExpectContinueTimeout: time.Second,
		TLSHandshakeTimeout:   10 * time.Second,
		DisableCompression:    true, // lengths and checksums are those of the content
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
	life, end := context.WithCancel(context.Background())
	return &Client{tenant: o.Tenant, core: &core{
		servers: nodes, life: life, end: end, learns: o.Learn, token: o.Token, timeout: o.Timeout,
		backOff: o.BackOff, onRetry: o.OnRetry, agent: o.UserAgent, words: o.Words, source: o.TokenSource,
		allowStale: o.AllowStale, onStale: o.OnStale, staleTimeout: cmp.Or(o.StaleTimeout, o.Timeout),
		http: newHTTPClient(transport), peers: newPeers(o.NoSpread, transport),
		ahead: make(slots, maxPiecesAhead), extraParts: make(slots, maxExtraParts), firstStall: firstStallTimeout,
	}}, nil
}

// InTenant returns a client that acts in another tenant, which needs a token of the cluster. Both clients share their
// connections; close only one of them.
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

// Close drops idle connections.
func (c *Client) Close() {
	c.end()
	c.http.CloseIdleConnections()
	for _, p := range c.peers.list() {
		p.http.CloseIdleConnections()
	}
}

// errorf is model.Errorf with Options.Words applied.
func (c *Client) errorf(code model.Code, op, format string, args ...any) *model.Error {
	return model.Errorf(code, op, c.words.Replace(format), args...)
}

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
	op     string // "put /a/b", begins every error
	method string
	path   string // below basePath. A file's path is not percent-encoded; an id is, because it may contain slashes
	query  url.Values
	header http.Header
	// body makes the content afresh for each attempt; nil: none.
	body   func() (io.Reader, error)
	length int64    // of the body; -1: unknown
	server *url.URL // target of the last attempt
	route  *route   // nil: it goes to the server in use
	watch  *watch   // of the current attempt, if the call carries content
}

// send makes one attempt. The answer's body is open unless err is set; a
// status of 300 and above becomes an error, except for locations that the call has asked for.
func (c *Client) send(ctx context.Context, k *call) (*http.Response, error) {
	p := c.peers.pick(k.route)
	if p == nil {
		s := c.servers.now()
		return c.sendTo(ctx, k, s.url, cmp.Or(s.http, c.http), c.allowStale)
	}
	resp, err := c.sendTo(ctx, k, p.url, p.http, false) // the server in use may have a master
	if err != nil {
		c.peers.release(p)
		return nil, err
	}
	resp.Body = &peerBody{ReadCloser: resp.Body, peers: c.peers, peer: p, route: k.route, size: resp.ContentLength}
	return resp, nil
}

func (c *Client) sendTo(
	ctx context.Context, k *call, server *url.URL, client *http.Client, allowStale bool,
) (*http.Response, error) {
	token, err := c.bearer(ctx, k.op)
	if err != nil {
		return nil, err
	}
	k.watch.probeWith(func() bool { return isReady(ctx, client, server) })
	var body io.Reader
	if k.body != nil {
		if body, err = k.body(); err != nil {
			return nil, err
		}
	}
	k.server = server
	u := *k.server
	u.Path, u.RawPath = basePath+k.path, basePath+escapePath(k.path)
	if plain, err := url.PathUnescape(k.path); err == nil && !strings.HasPrefix(k.path, "/files") {
		u.Path, u.RawPath = basePath+plain, basePath+k.path
	}
	u.RawQuery = k.query.Encode()
	if c.readsRelease(k) {
		u.RawQuery = strings.TrimPrefix(u.RawQuery+"&release="+url.QueryEscape(c.release), "&")
	}
	var connected atomic.Bool
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		connected.Store(true)
		c.connected.Store(true)
	}})
	req, err := http.NewRequestWithContext(traced, k.method, u.String(), body)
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
	req.Header.Set("User-Agent", c.agent)
	if k.body != nil {
		req.ContentLength = k.length
		if k.length == 0 {
			req.Body = http.NoBody // else net/http sends it chunked
		}
		if k.length >= expectContinueBytes {
			req.Header.Set("Expect", "100-continue")
		}
	}
	resp, err := client.Do(req)
	if err != nil {
		f := c.transportError(ctx, k, err)
		f.stalled = connected.Load() && errors.Is(context.Cause(ctx), errStalled)
		f.costly = connected.Load() && k.length >= spreadBytes
		return nil, f
	}
	if c.learns {
		c.learned.Do(func() { time.AfterFunc(learnAfter, func() { c.discover(c.life, discoverBytes) }) })
	}
	if isUnchecked(resp) && resp.StatusCode < 500 && k.needsCheck() { // a 404 or 412 may be out of date, too
		if err := c.checkStale(k, allowStale); err != nil {
			_ = resp.Body.Close()
			return nil, err
		}
	}
	if resp.StatusCode > 300 || resp.StatusCode == http.StatusMultipleChoices && !k.query.Has("locate") {
		defer resp.Body.Close()
		return nil, c.retryIfReplaced(ctx, token, c.answerError(k, resp))
	}
	return resp, nil
}

var pathEscapes = strings.NewReplacer("%2F", "/", "+", "%20")

// escapePath percent-encodes every byte but unreserved ones and slashes, so that the path arrives unchanged.
func escapePath(path string) string {
	return pathEscapes.Replace(url.QueryEscape(path))
}
