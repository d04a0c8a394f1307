package tiercel

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/url"
	"slices"
	"sync"
	"time"

	"tiercel/cluster/model"
)

const (
	// spreadBytes is the size from which the body of a request goes to any node.
	spreadBytes = 256 << 10
	// maxPeerFailures is after how many failed peers a call uses only the server in use.
	maxPeerFailures = 2
	// A download leaves its holder after slowAfter if another one is slowFactor times as fast. The slow holder is then
	// chosen last for slowFor. Each move wastes the bytes in flight, so a call makes at most maxMoves.
	slowAfter  = 500 * time.Millisecond
	slowFactor = 3
	maxMoves   = 3
	slowFor    = 30 * time.Second
)

// A route lets a call use peers. It lasts for all attempts of the call.
type route struct {
	holders []string // the nodes that have the content; empty: any node will do
	small   bool     // the content may be small, so it stays with the entry node unless that is busier

	last     *peer // of the previous attempt
	failures int
	moves    int   // away from slow holders
	faster   *peer // to which the next attempt moves
}

// spreadBody gives a call a route if its body is large enough.
func (c *Client) spreadBody(ctx context.Context, k *call, size int64) {
	if size >= spreadBytes && k.route == nil {
		c.discover(ctx, size)
		k.route = &route{}
	}
}

// usable returns the peers that share transfers: those of the entry node's datacenter. If the entry node runs on this
// machine, they must too, because its disk and cache need no network. A single peer is no better than the given
// address. The lock is held.
func (ps *peers) usable() (found []*peer) {
	local := slices.ContainsFunc(ps.all, func(p *peer) bool { return p.NodeID == ps.entry && p.up && p.local.Load() })
	for _, p := range ps.all {
		if p.up && p.DC == ps.dc && (!local || p.local.Load()) {
			found = append(found, p)
		}
	}
	if len(found) < 2 {
		return nil
	}
	return found
}

// width returns over how many nodes transfers are spread now, or 0.
func (ps *peers) width() int {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return len(ps.usable())
}

// wantLocations reports whether peers are usable, or may turn out to be: the nodes have not been listed yet, or there
// are several and their probes are due again.
func (ps *peers) wantLocations() bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return (!ps.off && (ps.entry == "" || (len(ps.all) > 1 && time.Since(ps.refreshed) >= refreshEvery))) ||
		ps.usable() != nil
}

// candidates returns the usable peers that suit a route. The lock is held.
func (ps *peers) candidates(r *route) []*peer {
	return slices.DeleteFunc(ps.usable(), func(p *peer) bool {
		return len(r.holders) > 0 && !slices.Contains(r.holders, p.NodeID)
	})
}

// pick returns the least busy peer for the next attempt, or nil for the server in use. The caller must release it.
func (ps *peers) pick(r *route) (best *peer) {
	if r == nil {
		return nil
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	// avoid marks a peer as down when its attempt fails. Leaving a slow holder does not count as a failure.
	if r.last != nil && !r.last.up {
		r.failures++
	}
	if r.failures >= maxPeerFailures {
		return nil
	}
	var least float64
	for _, p := range ps.candidates(r) {
		// The cost is the number of requests in flight, and a random fraction breaks ties. For small content, the entry
		// node gets no fraction, and so wins them.
		cost := float64(p.busy)
		if !r.small || p.NodeID != ps.entry {
			cost += rand.Float64() // separate clients must not all choose the same node
		}
		// The peer of the previous attempt and slow peers stay eligible, but only if the others are much busier.
		if p == r.last || time.Now().Before(p.slowUntil) {
			cost = (cost + 2) * slowFactor
		}
		// tooSlow has ended the previous attempt in favour of this peer, so it wins whatever its load is.
		if p == r.faster {
			cost = -1
		}
		if best == nil || cost < least {
			best = p
			least = cost
		}
	}
	if best != nil {
		best.busy++
	}
	r.last = best
	r.faster = nil
	return best
}

func (ps *peers) release(p *peer) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p.busy--
}

// avoid reports whether a failure may be that of one peer, and then stops using that peer until the next refresh. This
// includes refused credentials, because each node has its own token file.
func (ps *peers) avoid(f *failure) bool {
	code := f.err.Code
	refused := code == model.CodeUnauthenticated || code == model.CodePermissionDenied || code == model.CodeInternal
	// Overload and permanent errors would be the same on any node.
	if f.busy || (!f.retryable && !f.failover && !refused) {
		return false
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.at(f.server)
	// A slow peer still works. It stays usable, and pick only ranks it lower.
	if p != nil && !errors.Is(f, errSlow) {
		p.up = false
	}
	return p != nil
}

// at returns the peer that pick has chosen for an attempt at u, or nil. The lock is held. It compares pointers, so that
// an attempt at the server in use never matches a peer with the same address.
func (ps *peers) at(u *url.URL) *peer {
	if i := slices.IndexFunc(ps.all, func(p *peer) bool { return p.url == u }); i >= 0 {
		return ps.all[i]
	}
	return nil
}

var errSlow = errors.New("another holder is much faster")

// peerBody is the body of a peer's response. It keeps the peer busy, measures its rate, and fails with errSlow if the
// rest is better read from another holder.
type peerBody struct {
	io.ReadCloser
	peers      *peers
	peer       *peer
	route      *route
	size, read int64
	waited     time.Duration // in Read; other time depends on the master or the consumer
	released   sync.Once
}

// Read implements io.Reader.
func (b *peerBody) Read(p []byte) (int, error) {
	began := time.Now()
	n, err := b.ReadCloser.Read(p)
	b.read += int64(n)
	b.waited += time.Since(began)
	// A fast peer finishes before slowAfter. Its rate is recorded at the end, so that others can be compared with it.
	measurable := b.waited >= slowAfter || (b.read == b.size && b.size >= discoverBytes)
	// tooSlow comes before the test of err, because it also records the rate after the last read.
	if len(b.route.holders) > 0 && measurable && b.tooSlow() && err == nil {
		err = errSlow
	}
	return n, err
}

// tooSlow records the peer's rate, and reports whether the download should leave the peer.
func (b *peerBody) tooSlow() bool {
	b.peers.mu.Lock()
	defer b.peers.mu.Unlock()
	rate := float64(b.read) / max(b.waited, time.Microsecond).Seconds()
	// This response is one of busy requests, which are assumed to share the peer's bandwidth equally.
	b.peer.rate = rate * float64(b.peer.busy)
	// A move is not worthwhile if the rest arrives within slowAfter anyway.
	if b.route.moves == maxMoves || float64(b.size-b.read) <= rate*slowAfter.Seconds() {
		return false
	}
	best := slowFactor * rate
	for _, p := range b.peers.candidates(b.route) {
		// share is the rate that this download would get next to the peer's other requests.
		if share := p.rate / float64(p.busy+1); share > best {
			best = share
			b.route.faster = p
		}
	}
	if b.route.faster == nil {
		return false
	}
	b.route.moves++
	b.peer.slowUntil = time.Now().Add(slowFor)
	return true
}

// detach ends the accounting, and returns the plain body.
func (b *peerBody) detach() io.ReadCloser {
	b.released.Do(func() { b.peers.release(b.peer) })
	return b.ReadCloser
}

// Close implements io.Closer.
func (b *peerBody) Close() error { return b.detach().Close() }
