package mirror

import (
	"context"
	"errors"
	"maps"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/multipart"
)

const (
	attempts   = 3
	failureTTL = time.Minute // unless the failure is transient
	maxResults = 4096        // of a pool. This also limits the rate at which clients can cause upstream requests
)

// pool runs one kind of background work, once for all requests of the node with the same key.
type pool[T any] struct {
	limit   int           // of running jobs
	ttl     time.Duration // of a successful result
	repeats bool          // a job runs again if it is requested while it runs

	// Guarded by Mirror.mu:
	jobs    map[key]*job[T]
	running int
}

// job is work that outlives the request which started it.
type job[T any] struct {
	owner  string        // Request.Owner of that request
	done   chan struct{} // closed when result and err are set
	result T
	err    error

	// Guarded by Mirror.mu:
	expires   time.Time // zero while it runs
	requested bool      // since its latest run began
}

// share returns the running or cached job of a key, or starts one. It returns nil if the node has no room for it.
func (p *pool[T]) share(m *Mirror, owner string, k key, run func(context.Context) (T, error)) *job[T] {
	m.mu.Lock()
	defer m.mu.Unlock()
	expired := func(_ key, j *job[T]) bool { return !j.expires.IsZero() && !m.env.Now().Before(j.expires) }
	if j := p.jobs[k]; j != nil && !expired(k, j) {
		j.requested = true
		return j
	}
	maps.DeleteFunc(p.jobs, expired)
	if p.running == p.limit || len(p.jobs) >= maxResults || !p.allows(owner) || m.ctx.Err() != nil {
		return nil
	}
	if p.jobs == nil {
		p.jobs = map[key]*job[T]{}
	}
	j := &job[T]{owner: owner, done: make(chan struct{})}
	p.jobs[k] = j
	p.running++
	m.spawn(func() {
		defer close(j.done)
		for ended := false; !ended; ended = p.end(m, j) {
			j.err = errStopped // remains after a panic
			m.guard(func() { j.result, j.err = run(m.ctx) })
		}
	})
	return j
}

// allows reports whether another job keeps a principal within its share of the running jobs and of the results.
func (p *pool[T]) allows(owner string) bool {
	tenant := credit.TenantOf(owner)
	within := func(free int, counts func(*job[T]) bool) bool {
		var own, together int64
		for _, j := range p.jobs { // sums: the order does not matter
			if credit.TenantOf(j.owner) != tenant || !counts(j) {
				continue
			}
			together++
			if j.owner == owner {
				own++
			}
		}
		return credit.AllowsPrincipal(own, together, 1, int64(free))
	}
	// An owner without a principal, such as the node itself, has only the limits of the pool.
	return tenant == owner || (within(p.limit-p.running, func(j *job[T]) bool { return j.expires.IsZero() }) &&
		within(maxResults-len(p.jobs), func(*job[T]) bool { return true }))
}

// end caches the result of a job. It reports false instead if the job must run again.
func (p *pool[T]) end(m *Mirror, j *job[T]) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	ttl := p.ttl
	switch {
	case isTransient(j.err):
		ttl = retryAfter
	case j.err != nil:
		ttl = failureTTL
	case p.repeats && j.requested:
		// A request that arrived during the run may have brought work that the run has missed, such as a newly staged
		// file.
		j.requested = false
		return false
	}
	j.expires = m.env.Now().Add(ttl)
	p.running--
	return true
}

// wait returns the result of a job, which may be nil. It returns overloaded if ctx ends first.
func (j *job[T]) wait(ctx context.Context, m *Mirror) (none T, _ error) {
	switch {
	case j == nil:
		return none, busy("this node has too many requests for the upstream")
	case m.env.Wait(ctx, j.done) != nil:
		return none, busy("the upstream has not responded yet")
	}
	return j.result, j.err
}

// failure returns the error of a job that has ended. The job may be nil.
func (j *job[T]) failure() error {
	if j == nil {
		return nil
	}
	select {
	case <-j.done:
		return j.err
	default:
		return nil
	}
}

// isTransient reports whether a retry may succeed without a change by the operator or the upstream.
func isTransient(err error) bool {
	switch model.CodeOf(err) {
	case model.CodeNotFound:
		// Another node may just have ended the upload or the staging area, and the next attempt creates it again.
		return errors.Is(err, multipart.ErrNoUpload) || model.ReasonOf(err) == model.ReasonNoStaging
	case model.CodeQuotaExceeded, model.CodeClusterFull, model.CodeTooLarge, model.CodePermissionDenied,
		model.CodeCorrupt, model.CodeInvalidArgument:
		return false
	}
	// ReasonIDBound means that the catalog has permanently bound the commit to other content.
	return err != nil && model.ReasonOf(err) != model.ReasonIDBound
}

// retry repeats a call after a transient failure. The first repeat is immediate, because the usual cause is that
// another node has just ended an upload or a staging area.
func (m *Mirror) retry(ctx context.Context, try func() error) error {
	for n := 0; ; n++ {
		if err := try(); !isTransient(err) || n+1 == attempts || !m.env.Sleep(ctx, time.Duration(n)*2*time.Second) {
			return err
		}
	}
}
