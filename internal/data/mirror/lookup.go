package mirror

import (
	"context"
	"maps"
	"time"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	lookupTimeout    = 45 * time.Second
	lookupTTL        = time.Minute // also of negative results
	maxLookups       = 16          // in flight
	maxCachedLookups = 4096        // this also limits the rate at which clients can cause upstream requests

	refreshRef = "/refresh" // the key of a check of main; no revision has this form
)

// lookup is the shared result of a request to the upstream.
type lookup struct {
	done    chan struct{}
	commit  string
	err     error
	expires time.Time // zero while in flight; guarded by Mirror.mu
}

func (m *Mirror) expired(_ key, l *lookup) bool {
	return !l.expires.IsZero() && m.env.Now().After(l.expires)
}

// share returns the cached lookup of a key, or starts one. It returns nil if the node has no room for it.
func (m *Mirror) share(k key, ttl time.Duration, run func(context.Context) (string, error)) *lookup {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l := m.lookups[k]; l != nil && !m.expired(k, l) {
		return l
	}
	maps.DeleteFunc(m.lookups, m.expired)
	if m.inFlight == maxLookups || len(m.lookups) >= maxCachedLookups || m.ctx.Err() != nil {
		return nil
	}
	l := &lookup{done: make(chan struct{}), err: errStopped} // the error remains after a panic
	m.lookups[k] = l
	m.inFlight++
	m.spawn(func() {
		defer close(l.done)
		ctx, cancel := m.env.Timeout(m.ctx, lookupTimeout)
		defer cancel()
		l.commit, l.err = run(ctx)
		if isTransient(l.err) {
			ttl = min(ttl, retryAfter)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		l.expires = m.env.Now().Add(ttl)
		m.inFlight--
	})
	return l
}

// cachedCommit is commitOf with one upstream request for all clients of the node.
func (m *Mirror) cachedCommit(ctx context.Context, req Request) (string, error) {
	l := m.share(key{req.Tenant, req.Repo, req.Revision}, lookupTTL, func(ctx context.Context) (string, error) {
		commit, err := m.commitOf(ctx, req)
		if err != nil && model.CodeOf(err) != model.CodeNotFound {
			m.report(req, err)
		}
		return commit, err
	})
	if l == nil {
		return "", busy("this node has too many requests for the upstream")
	}
	if m.env.Wait(ctx, l.done) != nil {
		return "", busy("the upstream has not responded yet")
	}
	return l.commit, l.err
}

// commitOf resolves a revision. During a fetch it means the same commit on all nodes, even if the upstream moves it.
func (m *Mirror) commitOf(ctx context.Context, req Request) (string, error) {
	records, err := m.unfinished(ctx, req.Tenant, recordPrefix(req.Repo))
	if err != nil {
		return "", err
	}
	for _, r := range records {
		if req.Revision == r.revision() || req.Revision == r.commit() {
			return r.commit(), nil
		}
	}
	return m.upstream.Via(req.Via).Resolve(ctx, req.Repo, req.Revision)
}

// refresh checks the upstream's main in the background, if that is due.
func (m *Mirror) refresh(req Request, current *messages.Release) {
	interval := m.settings.Refresh
	if interval == 0 || current.Author != mirroring.Author || m.age(current.CreatedUnixMs) < interval {
		return
	}
	m.share(key{req.Tenant, req.Repo, refreshRef}, interval, func(ctx context.Context) (string, error) {
		if owns, err := m.Owns(ctx, req.Tenant, req.Repo); !owns {
			return "", err
		}
		commit, err := m.commitOf(ctx, req)
		if err == nil && mirroring.Follows(current, commit) {
			_, err = m.obtain(ctx, req, commit)
		}
		m.report(req, err)
		return commit, nil // a failure also waits for the interval
	})
}

func (m *Mirror) age(unixMs int64) time.Duration { return m.env.Now().Sub(time.UnixMilli(unixMs)) }
