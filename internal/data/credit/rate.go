package credit

import (
	"maps"
	"sync"
	"time"
)

// Rate limits how fast principals use something, such as processor time. Each use adds to a debt, which passing time
// pays. A tenant gets twice the rate and the burst of a principal. An owner without a principal has no limit.
type Rate struct {
	Burst time.Duration // the debt from which a principal is rejected

	mu      sync.Mutex
	paidAt  map[string]time.Time // by owner and by tenant
	pruneAt int                  // the size of paidAt from which paid debts are removed
}

// Allows reports whether an owner may begin another use.
func (r *Rate) Allows(now time.Time, owner string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.paidAt[owner].Sub(now) < r.Burst && r.paidAt[TenantOf(owner)].Sub(now) < r.Burst
}

// Charge adds the time that a principal needs to pay for a use.
func (r *Rate) Charge(now time.Time, owner string, cost time.Duration) {
	tenant := TenantOf(owner)
	if tenant == owner {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.paidAt == nil {
		r.paidAt = map[string]time.Time{}
	}
	if len(r.paidAt) > r.pruneAt {
		maps.DeleteFunc(r.paidAt, func(_ string, at time.Time) bool { return at.Before(now) })
		r.pruneAt = 2 * len(r.paidAt)
	}
	r.paidAt[owner] = now.Add(max(r.paidAt[owner].Sub(now), 0) + cost)
	r.paidAt[tenant] = now.Add(max(r.paidAt[tenant].Sub(now), 0) + cost/2)
}
