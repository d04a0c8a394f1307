package hub

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/releases"
	"tiercel/messages"
)

const (
	// renewInterval is the time between a node's log entries for one release. A release therefore outlives each
	// request by model.DefaultLeaseSeconds less this time.
	renewInterval = 3 * time.Minute
	retryInterval = 10 * time.Second // after a lease has failed
	maxLeased     = 10_000           // releases whose last renewal a node remembers
)

// leases keeps the releases that clients are reading. The protocol does not tell when a download ends, so all clients
// of a node share one lease for each release, which expires.
type leases struct {
	id  string // of this process's lease, in every release
	now func() time.Time

	mu     sync.Mutex
	leased map[leaseKey]*lease
}

type leaseKey struct{ tenant, release string }

type lease struct {
	mu      sync.Mutex // held while the lease is renewed, so that no response precedes the lease
	renewAt time.Time
}

func newLeases() *leases {
	return &leases{id: fmt.Sprintf("%x", rand.Uint64()|1), now: time.Now, leased: map[leaseKey]*lease{}}
}

// hold takes or renews the lease of a release if that is due. It fails only if the release is gone: a cluster that
// cannot write a lease still serves reads.
func (l *leases) hold(ctx context.Context, s releases.Service, r *messages.Release) error {
	held := l.entry(leaseKey{s.Tenant, r.Id})
	held.mu.Lock()
	defer held.mu.Unlock()
	now := l.now()
	if now.Before(held.renewAt) {
		return nil
	}
	switch _, err := s.Lease(ctx, r.Directory, r.Id, l.id, 0); {
	case err == nil:
		held.renewAt = now.Add(renewInterval)
	case isGone(err), ctx.Err() == context.Canceled:
		return err
	default:
		held.renewAt = l.now().Add(retryInterval)
	}
	return nil
}

func (l *leases) entry(key leaseKey) *lease {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leased[key] == nil {
		if len(l.leased) >= maxLeased {
			clear(l.leased) // costs one early renewal for each release in use
		}
		l.leased[key] = new(lease)
	}
	return l.leased[key]
}

// isGone reports whether an error means that a release does not exist.
func isGone(err error) bool { return model.ReasonOf(err) == model.ReasonNoRelease }
