package simtest

import (
	"context"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// This file checks that a release stays readable while a node's shared lease holds it, and that readers do share it.

const (
	// leaseSpeedup shortens all times of the shared leases, so that a seed sees them renewed and expired.
	leaseSpeedup = 30
	// These are the promises of releases.Leases.
	heldAfterRequest = 7 * time.Minute / leaseSpeedup
	betweenRenewals  = 3 * time.Minute / leaseSpeedup
	unheldAfterError = 10 * time.Second / leaseSpeedup
)

// fastClock runs leaseSpeedup times as fast as a node's clock.
type fastClock struct {
	*coroutines
	began time.Time
}

func (c fastClock) Now() time.Time {
	return c.began.Add(leaseSpeedup * c.coroutines.Now().Sub(c.began))
}

// leaseHolder has the shared leases of one process. As their store, it shortens and observes them.
type leaseHolder struct {
	releases.Store
	n      *siteNode
	leases *releases.Leases
	// By release: when the last successful renewal began, and when the last failed one ended.
	renewed, failed map[string]time.Duration
}

func newLeaseHolder(n *siteNode) *leaseHolder {
	return &leaseHolder{
		Store: n.edge, n: n, leases: releases.NewLeases(fastClock{n.coroutines, n.Now()}),
		renewed: map[string]time.Duration{}, failed: map[string]time.Duration{},
	}
}

func (h *leaseHolder) now() time.Duration { return h.n.site.world.Elapsed() }

func (h *leaseHolder) ChangeRelease(ctx context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	id, began := m.Name, h.now()
	m.LeaseSeconds /= leaseSpeedup
	result, err := h.Store.ChangeRelease(ctx, m)
	if err != nil {
		if !releases.IsGone(err) {
			h.failed[id] = h.now()
		}
		return result, err
	}
	if last, renews := h.renewed[id]; renews {
		h.n.site.count("lease renewed")
		if began-last < betweenRenewals {
			h.n.site.violate("readers do not share their lease: it was renewed after %v", began-last)
		}
	}
	h.renewed[id] = began
	return result, nil
}

// hold resolves and holds a release, and returns until when it must stay readable. A node that has just failed to write
// the lease promises nothing.
func (h *leaseHolder) hold(ref string) (r *messages.Release, until time.Duration, err error) {
	began, service := h.now(), releases.Service{Store: h, Tenant: clientTenant, Env: h.n.coroutines}
	r, err = h.leases.Get(h.n.ctx, service, hubRepo.Directory(), ref)
	if at, failed := h.failed[r.GetId()]; err != nil || (failed && began < at+unheldAfterError) {
		return r, 0, err
	}
	return r, began + heldAfterRequest, nil
}

// checkHeld reads the file of a release that some node holds until a time.
func (n *siteNode) checkHeld(r *messages.Release, until time.Duration) error {
	from, body, err := n.getFile(r.Directory+leasedFile, r.Id)
	left := until - n.site.world.Elapsed()
	switch code := model.CodeOf(err); {
	case err == nil && string(body) != string(leasedContent(r.Name)):
		n.site.violate("the held release %s has other content", r.Name)
	case err == nil && from.Deleted:
		n.site.count("deleted release read")
	case code != model.CodeNotFound && code != model.CodeCorrupt:
	case left > 0:
		n.site.violate("the release %s is unreadable although it is held for another %v: %v", r.Name, left, err)
	default:
		n.site.count("lease expired")
	}
	return err
}
