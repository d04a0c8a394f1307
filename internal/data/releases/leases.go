package releases

import (
	"context"
	"fmt"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// renewInterval is the time between a node's log entries for one release. A release therefore outlives each
	// request by model.DefaultLeaseSeconds less this time.
	renewInterval = 3 * time.Minute
	retryInterval = 10 * time.Second // after a lease has failed
	maxLeased     = 10_000           // releases whose last renewal a node remembers
)

// Leases keeps the releases that clients are reading. The hub and S3 do not tell when a download ends, so all
// clients of a node share one lease for each release, which expires.
type Leases struct {
	id  string // of this process's lease, in every release
	env env.Env

	mu     sync.Mutex
	leased map[leaseKey]*renewal
}

type leaseKey struct{ tenant, release string }

type renewal struct {
	turn    chan struct{} // its one token is taken while the lease is renewed, so that no response precedes the lease
	renewAt time.Time
}

// NewLeases returns the leases of a node. They are safe for concurrent use.
func NewLeases(e env.Env) *Leases {
	// The id must not be 0, which parseLease rejects.
	return &Leases{id: fmt.Sprintf("%x", e.Random()|1), env: e, leased: map[leaseKey]*renewal{}}
}

// Get returns a release of exactly this directory, and holds it. No release has a malformed ref.
func (l *Leases) Get(ctx context.Context, s Service, dir, ref string) (r *messages.Release, err error) {
	if model.CheckReleaseRef(ref) != nil {
		return nil, model.Errorf(model.CodeNotFound, "resolve", "there is no such release").
			With(model.DetailReason, model.ReasonNoRelease)
	}
	for range readAttempts {
		if r, err = s.Get(ctx, dir, ref); err != nil {
			return nil, err
		}
		// If the release was deleted between the two calls, the ref may mean another one by now.
		if err = l.Hold(ctx, s, r); !IsGone(err) {
			return r, err
		}
	}
	return nil, model.Errorf(model.CodeUnavailable, "resolve",
		"releases of %s are deleted faster than they can be read; try again", dir)
}

// Hold takes or renews the lease of a release if that is due. It fails only if the release is gone or ctx is cancelled:
// a cluster that cannot write a lease still serves reads.
func (l *Leases) Hold(ctx context.Context, s Service, r *messages.Release) error {
	held := l.entry(leaseKey{s.Tenant, r.Id})
	_ = l.env.Wait(context.WithoutCancel(ctx), held.turn) // a renewal times out
	defer func() { held.turn <- struct{}{} }()
	now := l.env.Now()
	if now.Before(held.renewAt) {
		return nil
	}
	// 0 seconds mean model.DefaultLeaseSeconds.
	switch _, err := s.Lease(ctx, r.Directory, r.Id, l.id, 0); {
	case err == nil:
		held.renewAt = now.Add(renewInterval)
	// A cancelled request says nothing about the cluster, so it must not postpone the lease for other clients.
	case IsGone(err), ctx.Err() == context.Canceled:
		return err
	default:
		held.renewAt = l.env.Now().Add(retryInterval)
	}
	return nil
}

func (l *Leases) entry(key leaseKey) *renewal {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leased[key] == nil {
		if len(l.leased) >= maxLeased {
			clear(l.leased) // costs one early renewal for each release in use
		}
		l.leased[key] = &renewal{turn: make(chan struct{}, 1)}
		l.leased[key].turn <- struct{}{}
	}
	return l.leased[key]
}

// IsGone reports whether an error means that a release does not exist.
// That includes a ref that has never had one.
func IsGone(err error) bool { return model.ReasonOf(err) == model.ReasonNoRelease }
