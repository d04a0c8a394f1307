package mirror

import (
	"cmp"
	"context"
	"strings"
	"time"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// maxResumeAge is the age from which a download resumes only on request.
const maxResumeAge = 24 * time.Hour

// Run lets the mirror fetch until ctx ends, and resumes abandoned fetches. It returns when the mirror no longer uses
// the store; other nodes then continue its fetches. If one of its goroutines panics then so does Run, which may then be
// called again.
func (m *Mirror) Run(ctx context.Context) error {
	m.mu.Lock()
	m.ctx, m.cancel = context.WithCancelCause(ctx)
	m.mu.Unlock()
	m.panicked.Store(nil)
	defer m.stop()
	for m.env.Sleep(m.ctx, sweepInterval) {
		m.resumeAbandoned()
	}
	if p := m.panicked.Load(); p != nil {
		panic(p)
	}
	return nil
}

// resumeAbandoned continues the work in the staging areas of all commits. After an error, the next call tries again.
func (m *Mirror) resumeAbandoned() {
	for _, tenant := range m.settings.Tenants {
		areas, _ := m.releases(tenant).Stagings(m.ctx)
		for _, area := range areas {
			req := Request{Tenant: tenant, Repo: mirroring.RepoAt(model.Destination(area))}
			// The mirror's areas are private. The others belong to clients that are about to publish.
			if !model.InPrivateStaging(area) {
				continue
			}
			if owns, _ := m.Owns(m.ctx, tenant, req.Repo); !owns {
				continue
			}
			all, _ := m.releases(tenant).List(m.ctx, req.Repo.Directory())
			for _, r := range all {
				// The address of an area is a hash of its commit, so the commit is found by trying each release.
				if AreaOf(req.Repo, r.Name) == area {
					m.resume(req, r)
				}
			}
		}
	}
}

// resume publishes the staged files of a release, and continues its recent downloads that no node has locked.
func (m *Mirror) resume(req Request, r *messages.Release) {
	req.Revision = r.Name
	c, err := m.Commit(m.ctx, req, r)
	if err != nil {
		return
	}
	c.startPublishing()
	uploads, _ := c.unfinished(m.ctx)
	for _, u := range uploads {
		file, listed := c.File(strings.TrimPrefix(u.Row.Path, c.area()))
		d := c.downloadOf(file)
		d.Row = u.Row
		if !listed || m.age(u.Row.File.ModifiedUnixMs) > maxResumeAge {
			continue
		}
		rejection, unread := d.rejection(m.ctx)
		locked, err := d.Leased(m.ctx, lockName)
		// An upload with a rejection has failed verification. It is fetched again only if a client asks for the file.
		if cmp.Or(unread, err) == nil && rejection == nil && !locked {
			c.start(file)
		}
	}
}

func (m *Mirror) stop() {
	m.mu.Lock() // requests start goroutines under the lock, and only before the cancellation
	m.cancel(nil)
	m.mu.Unlock()
	for m.running.Load() > 0 {
		_ = m.env.Wait(context.WithoutCancel(m.ctx), m.ended) // this context never ends
	}
}

// spawn starts a goroutine for which Run waits. The caller is such a goroutine, or holds mu and has checked ctx.
func (m *Mirror) spawn(f func()) (wait func()) {
	m.running.Add(1)
	return m.env.Go(func() {
		defer func() {
			m.running.Add(-1)
			select {
			case m.ended <- struct{}{}:
			default:
			}
		}()
		m.guard(f)
	})
}

// guard calls f. If f panics, it ends Run with that panic.
func (m *Mirror) guard(f func()) {
	if p := env.Catch(f); p != nil {
		m.panicked.CompareAndSwap(nil, p)
		m.cancel(errStopped)
	}
}
