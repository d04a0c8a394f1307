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

func expired(_ key, l *lookup) bool { return !l.expires.IsZero() && time.Now().After(l.expires) }

// share returns the cached lookup of a key, or starts one. It returns nil if the node has no room for it.
func (m *Mirror) share(k key, ttl time.Duration, run func(context.Context) (string, error)) *lookup {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l := m.lookups[k]; l != nil && !expired(k, l) {
		return l
	}
	maps.DeleteFunc(m.lookups, expired)
	if m.inFlight == maxLookups || len(m.lookups) >= maxCachedLookups || m.ctx.Err() != nil {
		return nil
	}
	l := &lookup{done: make(chan struct{})}
	m.lookups[k] = l
	m.inFlight++
	m.running.Go(func() {
		defer close(l.done)
		ctx, cancel := context.WithTimeout(m.ctx, lookupTimeout)
		defer cancel()
		l.commit, l.err = run(ctx)
		if isTransient(l.err) {
			ttl = min(ttl, retryAfter)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		l.expires = time.Now().Add(ttl)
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
	select {
	case <-l.done:
		return l.commit, l.err
	case <-ctx.Done():
		return "", busy("the upstream has not responded yet")
	}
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
	if interval == 0 || current.Author != mirroring.Author || age(current.CreatedUnixMs) < interval {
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

func age(unixMs int64) time.Duration { return time.Since(time.UnixMilli(unixMs)) }
