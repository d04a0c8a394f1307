package connection

import (
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"tiercel/httpapi/admission"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/meters"
	"tiercel/internal/env"
)

// Listener enforces the limits on connections. At a limit it evicts a connection that is not in use. If
// there is none, the new connection gets a normal API error.
type Listener struct {
	net.Listener
	Pacer   *Pacer   // nil: downloads are not paced; set before Accept
	Windows *Windows // nil: receive windows are left to the kernel; set before Accept
	limits  *backend.Config
	met     *meters.Metrics
	refuse  func() []byte // a whole HTTP response

	refusing chan struct{} // bounds the refusals being sent
	done     chan struct{}
	closing  sync.Once
	closeErr error
	pauses   pauses

	mu      sync.Mutex
	open    connSet
	unknown map[Source]connSet // the connections that have never authenticated
	Opened  atomic.Int64
}

type connSet map[*Conn]struct{}

// Source is what connections are counted by: an IPv4 address, an IPv6 /64, or
// nothing for a connection without either.
type Source struct{ Addr netip.Addr }

// NewListener wraps ln. refuse returns the whole response for a connection beyond the limits.
func NewListener(ln net.Listener, limits *backend.Config, met *meters.Metrics, refuse func() []byte) *Listener {
	return &Listener{
		Listener: ln, limits: limits, met: met, refuse: refuse,
		refusing: make(chan struct{}, min(max(limits.MaxConnections/4, 8), 256)), done: make(chan struct{}),
		open: make(connSet), unknown: make(map[Source]connSet),
	}
}

// Accept returns the next connection within the limits. A passing shortage of
// file descriptors or memory is waited out: it must not end the server.
func (l *Listener) Accept() (net.Conn, error) {
	pause := 5 * time.Millisecond
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			if !passes(err) {
				return nil, err
			}
			select {
			case <-time.After(pause):
			case <-l.done:
			}
			pause = min(2*pause, time.Second)
			continue
		}
		if admitted := l.Admit(c); admitted != nil {
			return admitted, nil
		}
		l.refuseConn(c)
	}
}

// passes reports whether an Accept error is temporary.
func passes(err error) bool {
	for _, e := range []syscall.Errno{
		syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED, syscall.EINTR,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// Admit registers c. It returns nil if there is no room for it.
func (l *Listener) Admit(c net.Conn) *Conn {
	wrapped := &Conn{Conn: c, owner: l}
	now := time.Now()
	wrapped.began.Store(int64(now.Sub(processStart)))
	// The source of a balancer's connection is known only after its PROXY header; see Conn.identified.
	if l.isBalancer(c.RemoteAddr()) {
		wrapped.balancer = &balancerConn{Conn: c, identified: wrapped.identified}
	} else {
		wrapped.source = SourceOf(c.RemoteAddr())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.makeRoomFor(wrapped.source)
	if len(l.open) >= l.limits.MaxConnections && !l.evict(l.open, now) {
		return nil
	}
	wrapped.Session.Open(c, now)
	l.open[wrapped] = struct{}{}
	l.Opened.Add(1)
	l.addUnknown(wrapped)
	return wrapped
}

// makeRoomFor evicts a connection of a source that is at its limit.
// Only connections that have never authenticated count.
func (l *Listener) makeRoomFor(s Source) {
	if len(l.unknown[s]) >= l.limits.MaxConnectionsPerIP {
		l.evict(l.unknown[s], time.Now())
	}
}

// addUnknown counts c against the limit of its source. A balancer's connection has none before its PROXY header.
func (l *Listener) addUnknown(c *Conn) {
	if c.source.Addr.IsValid() {
		if l.unknown[c.source] == nil {
			l.unknown[c.source] = make(connSet)
		}
		l.unknown[c.source][c] = struct{}{}
	}
}

// evictionSample is how many evictable connections are compared. It bounds the cost of a flood of connections.
const evictionSample = 64

// evict closes the least useful connection in a random sample of among. It returns false if all are busy.
func (l *Listener) evict(among connSet, now time.Time) bool {
	var victim *Conn
	// A busy connection has an authenticated request in flight. Starting with that standing excludes all of them.
	worst := admission.Standing{Busy: true}
	seen := 0
	for c := range among {
		standing := c.Session.Standing(now)
		if standing.Before(worst) {
			victim = c
			worst = standing
		}
		if !standing.Busy {
			seen++
			if seen == evictionSample {
				break
			}
		}
	}
	if victim == nil {
		return false
	}
	l.remove(victim)
	l.met.EvictedConnections.Inc()
	_ = victim.Conn.Close() // its own goroutine meets the error
	return true
}

// Authenticated takes c out of the limit of its address. Tenants behind one proxy share that address.
func (c *Conn) Authenticated() {
	if c.known {
		return
	}
	c.known = true
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	c.owner.removeUnknown(c)
}

// refuseConn sends a refusal and closes c, without holding up Accept.
func (l *Listener) refuseConn(c net.Conn) {
	l.met.RefusedConnections.WithLabelValues("total").Inc()
	select {
	case l.refusing <- struct{}{}:
	default:
		_ = c.Close() // too many rejections are in progress
		return
	}
	l.limits.Env.Go(func() {
		defer func() { <-l.refusing }()
		// This Conn is never registered. It only provides lingerOn, and counts against no limit.
		stray := &Conn{Conn: c, owner: l}
		defer stray.Close()
		to := c
		if l.isBalancer(c.RemoteAddr()) {
			to = &balancerConn{Conn: c, identified: stray.identified}
		}
		if l.limits.TLS != nil {
			to = tls.Server(to, l.limits.TLS)
		}
		// Set the read deadline, too: TLS waits for the client's hello.
		if c.SetDeadline(time.Now().Add(l.limits.LingerTimeout)) == nil {
			if _, err := to.Write(l.refuse()); err == nil {
				// Closing with unread input would reset the connection, and the client could lose the response.
				stray.lingerOn(l.limits.LingerTimeout)
			}
		}
	})
}

// release unregisters a closed connection, if it was registered.
func (l *Listener) release(c *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remove(c)
}

func (l *Listener) remove(c *Conn) {
	delete(l.open, c)
	l.Opened.Store(int64(len(l.open)))
	l.removeUnknown(c)
}

func (l *Listener) removeUnknown(c *Conn) {
	delete(l.unknown[c.source], c)
	if len(l.unknown[c.source]) == 0 {
		delete(l.unknown, c.source)
	}
}

// conns returns the open connections.
func (l *Listener) conns() []*Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.open))
}

// Close stops accepting connections and leaves existing ones open. It is idempotent.
func (l *Listener) Close() error {
	l.closing.Do(func() {
		close(l.done)
		l.closeErr = l.Listener.Close()
	})
	return l.closeErr
}

// CloseConns closes the open connections: all of them, or those that have never
// sent a byte.
func (l *Listener) CloseConns(all bool) {
	for _, c := range l.conns() {
		if !all && c.sawBytes.Load() {
			continue
		}
		if all {
			_ = c.Conn.Close() // also ends a Close that lingers
		}
		_ = c.Close() // its own goroutine meets the error
	}
}

// closed reports whether the server shuts down.
func (l *Listener) closed() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

func (l *Listener) received(n int) { l.met.BytesIn.Add(float64(n)) }
func (l *Listener) sent(n int)     { l.met.BytesOut.Add(float64(n)) }

// waitsFor reports whether to keep waiting for a client that has stalled within a body or a response.
func (l *Listener) waitsFor(c *Conn, silent time.Duration) bool {
	return silent < l.limits.StallTimeout && !(silent >= l.limits.CrowdedStallTimeout && l.crowded(c))
}

// tooSlow reports whether a transfer is below the minimum rate after RateGrace, while the server is crowded.
func (l *Listener) tooSlow(c *Conn, t *transfer) bool {
	return t.waited > l.limits.RateGrace &&
		float64(t.bytes) < t.waited.Seconds()*float64(l.limits.MinBytesPerSecond) && l.crowded(c)
}

// crowded reports whether the short timeouts apply to c: its request is anonymous, or resources are short.
func (l *Listener) crowded(c *Conn) bool {
	claim, _ := c.Session.Claim()
	return claim.Class == admission.Anonymous || l.limits.Crowded()
}

// SourceOf returns the Source of a remote address.
func SourceOf(a net.Addr) Source {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return Source{}
	}
	addr := tcp.AddrPort().Addr().Unmap().WithZone("")
	if addr.Is6() {
		if prefix, err := addr.Prefix(64); err == nil {
			addr = prefix.Addr()
		}
	}
	return Source{addr}
}

// Of unwraps c to our Conn, or returns nil.
func Of(c net.Conn) *Conn {
	if secret, ok := c.(*tlsConn); ok {
		c = secret.records.Conn
	}
	own, _ := c.(*Conn)
	return own
}

// Recheck stops abandoned uploads and requests with invalid credentials. Calls must not overlap.
func (l *Listener) Recheck(now time.Time) {
	l.pauses.note(now.Sub(processStart), l.limits.RecheckInterval)
	for _, c := range l.conns() {
		// A panic ends only its connection. Failing the task would delay the checks of all others by its backoff.
		if p := env.Catch(func() { l.recheck(c, now) }); p != nil {
			_ = c.Conn.Close()
			l.limits.Logger.Error("the check of a request panicked", "reason", p.Value, "stack", string(p.Stack))
		}
	}
}

func (l *Listener) recheck(c *Conn, now time.Time) {
	c.cancelAbandoned(now)
	// The connection's own goroutine meets any error of these calls.
	switch c.Session.Recheck(now) {
	// A deadline that has passed wakes a blocked read, which then finds the revocation. If the request has still not
	// ended at the next check, the verdict is Disconnect.
	case admission.Interrupt:
		l.met.RefusedRequests.WithLabelValues("revoked").Inc()
		_ = c.Conn.SetReadDeadline(now)
	case admission.Disconnect:
		_ = c.Conn.Close()
	}
}
