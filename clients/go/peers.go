package tiercel

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/httpapi/api"
)

const (
	// discoverBytes is how much content a client transfers before it looks for other nodes.
	discoverBytes = 1 << 20
	// refreshEvery is how often the nodes are listed and probed again during transfers.
	refreshEvery = 15 * time.Second
	// The first large transfer waits for the probes for probeWait plus four round trips, and maxProbeWait at most.
	probeWait    = 30 * time.Millisecond
	maxProbeWait = 300 * time.Millisecond
	// identifyTimeout bounds the TLS handshake and the identity check of a connection.
	identifyTimeout = 10 * time.Second
)

// A peer is a node at an address that the cluster has reported.
type peer struct {
	api.Node
	url   *url.URL
	http  *http.Client // each of its connections has passed identify
	local atomic.Bool  // it runs on this machine

	// peers.mu guards the rest.
	seen      bool    // it has passed a probe
	up        bool    // it has passed the last probe, and no request has failed since
	busy      int     // requests in flight
	rate      float64 // of all its downloads as last estimated, in bytes a second; 0: unknown
	slowUntil time.Time
}

// peers is what a client knows of the nodes of its cluster.
type peers struct {
	off       bool            // Options.NoSpread
	transport *http.Transport // the template for each peer's
	probed    chan struct{}   // closed when transfers need no longer wait for the first probes
	endWait   func()

	mu        sync.Mutex
	all       []*peer
	entry, dc string    // id and datacenter of the node that responded first
	bytes     int64     // of content so far
	refreshed time.Time // when the last refresh began
}

func newPeers(off bool, transport *http.Transport) *peers {
	probed := make(chan struct{})
	return &peers{off: off, transport: transport, probed: probed, endWait: sync.OnceFunc(func() { close(probed) })}
}

// discover counts content that is transferred, and refreshes the peers in the background when that is due. Only the
// first large transfers wait for it, and only briefly.
func (c *Client) discover(ctx context.Context, bytes int64) {
	ps := c.peers
	if ps.off {
		return
	}
	ps.mu.Lock()
	ps.bytes += bytes
	if ps.bytes >= discoverBytes && time.Since(ps.refreshed) >= refreshEvery {
		ps.refreshed = time.Now()
		time.AfterFunc(maxProbeWait, ps.endWait)
		go c.refresh()
	}
	ps.mu.Unlock()
	if bytes >= discoverBytes {
		select {
		case <-ps.probed:
		case <-ctx.Done():
		}
	}
}

// refresh lists the nodes, and probes them. If the list is unavailable, it probes the nodes that it knows.
func (c *Client) refresh() {
	ps := c.peers
	began := time.Now()
	defer ps.endWait()
	ctx, cancel := context.WithTimeout(c.background, firstStallTimeout)
	defer cancel()
	k := &call{op: "list nodes", method: http.MethodGet, path: "/nodes"}
	if resp, err := c.send(ctx, k); err == nil {
		var list api.NodeList
		if decodeJSON(ctx, k.op, resp, &list) == nil {
			ps.update(k.server, list)
		}
		_ = resp.Body.Close()
	}
	// The time of the listing stands for one round trip. Transfers must not wait for nodes that never respond.
	time.AfterFunc(probeWait+4*time.Since(began), ps.endWait)
	var probes sync.WaitGroup
	for _, p := range ps.list() {
		probes.Go(func() {
			up := isReady(c.background, p.http, p.url)
			ps.mu.Lock()
			defer ps.mu.Unlock()
			p.up = up
			p.seen = p.seen || up
			// A peer that has ever passed a probe can also replace the server in use, even if it is down now.
			c.servers.setLearned(slices.DeleteFunc(slices.Clone(ps.all), func(p *peer) bool { return !p.seen }))
		})
	}
	probes.Wait()
}

func (ps *peers) list() []*peer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.all
}

// update replaces the peers with the nodes that source has listed.
func (ps *peers) update(source *url.URL, list api.NodeList) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	// Only the first list decides the entry node and the datacenter. A later failover does not move the transfers.
	if ps.entry == "" {
		ps.entry = list.NodeID
		ps.dc = list.DC
	}
	var all []*peer
	for _, n := range list.Nodes[:min(len(list.Nodes), api.MaxNodes)] {
		// An unchanged node keeps its peer, and so its connections and measurements.
		if i := slices.IndexFunc(ps.all, func(p *peer) bool { return p.Node == n }); i >= 0 {
			all = append(all, ps.all[i])
		} else if u, err := parseServer(n.URL); err == nil && n.NodeID != "" && ps.mayUse(source, u) {
			all = append(all, ps.newPeer(n, u))
		}
	}
	ps.all = all
}

// mayUse reports whether an address that source has listed may be probed. It must have the same scheme, may be loopback
// only if source is, and must not need an HTTP proxy. Another scheme could send the token in clear, and the loopback
// address of a remote node would lead to the client's own machine.
func (ps *peers) mayUse(source, u *url.URL) bool {
	proxy, err := ps.transport.Proxy(&http.Request{URL: u})
	return err == nil && proxy == nil && u.Scheme == source.Scheme && (!isLoopback(u) || isLoopback(source))
}

func isLoopback(u *url.URL) bool {
	return u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
}

func (ps *peers) newPeer(n api.Node, u *url.URL) *peer {
	transport := ps.transport.Clone()
	p := &peer{Node: n, url: u, http: newHTTPClient(transport)}
	transport.TLSClientConfig.ServerName = u.Hostname()
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialConn(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if u.Scheme == "https" {
			conn = tls.Client(conn, transport.TLSClientConfig)
		}
		if err := p.identify(conn); err != nil {
			_ = conn.Close()
			// As a dial error, this tells transportError that the request was not sent, and may go to another node.
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		here := conn.LocalAddr().(*net.TCPAddr).IP
		there := conn.RemoteAddr().(*net.TCPAddr).IP
		p.local.Store(there.IsLoopback() || there.Equal(here))
		return conn, nil
	}
	transport.DialContext = dial
	// dial does the TLS handshake itself, because identify must run within TLS, before net/http uses the connection.
	transport.DialTLSContext = dial
	return p
}

// identify returns an error unless a new connection leads to this node. Its address may belong to something else in
// the client's network, or may have been reassigned. The request reveals neither credentials nor the expected id.
func (p *peer) identify(conn net.Conn) error {
	req := &http.Request{Method: http.MethodHead, URL: &url.URL{Host: p.url.Host, Path: "/healthz"}}
	_ = conn.SetDeadline(time.Now().Add(identifyTimeout)) // if it fails, so does the write
	if err := req.Write(conn); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxErrorBytes)), req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.Header.Get(api.HeaderNode) != p.NodeID {
		return errors.New("another server has this address")
	}
	return conn.SetDeadline(time.Time{})
}

// isReady reports whether a node responds and has a master. It sends no credentials.
func isReady(ctx context.Context, client *http.Client, server *url.URL) bool {
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, server.String()+"/readyz?writes=true", nil)
	if err != nil {
		return false
	}
	resp, err := client.Do(req)
	return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}
