package credit

import (
	"context"
	"slices"
	"sync"

	"tiercel/internal/env"
)

// greed is how many times the free amount an owner may hold. An owner alone gets 3/4 of a pool, the next one 3/4 of
// the rest, and owners that keep returning and taking converge on equal parts (Choudhury and Hahne, "Dynamic queue
// length thresholds for shared-memory packet switches", 1998).
const greed = 3

// tenantGreed is greed for the principals of a tenant together. It is larger, so that a principal that is alone gets as
// much as any other owner, and still leaves room for the rest of its tenant.
const tenantGreed = 7

// Allows reports whether an owner that holds held may take n more while free is left. An owner that holds nothing may
// take whatever is free.
func Allows(held, n, free int64) bool {
	return n <= free && (held == 0 || held+n <= greed*(free-n))
}

// AllowsPrincipal is Allows for a principal. together is what all principals of its tenant hold.
func AllowsPrincipal(held, together, n, free int64) bool {
	return Allows(held, n, free) && (together == 0 || together+n <= tenantGreed*(free-n))
}

// Pool shares an amount, such as bytes or request slots, fairly between owners. Make one with NewPool.
type Pool struct {
	env   env.Env
	limit int64

	mu      sync.Mutex
	free    int64
	held    map[string]int64     // by owner; no entry is zero
	tenants map[string]int64     // the sums of their principals; no entry is zero
	waiting map[string][]*waiter // by owner, the oldest first; no entry is empty
	tickets uint64               // of the newest waiter
}

type waiter struct {
	n       int64
	ticket  uint64 // orders the waiters of all owners
	granted chan struct{}
}

// NewPool returns a pool of the size limit.
func NewPool(e env.Env, limit int64) *Pool {
	return &Pool{
		env: e, limit: limit, free: limit, held: map[string]int64{}, tenants: map[string]int64{},
		waiting: map[string][]*waiter{},
	}
}

// Try takes n without waiting, and reports whether it could. It never overtakes a waiter of the same owner.
func (p *Pool) Try(owner string, n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.waiting[owner]) == 0 && p.take(owner, n)
}

// Has reports whether Try would succeed.
func (p *Pool) Has(owner string, n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.waiting[owner]) == 0 && p.allows(owner, n)
}

// Wait takes n as soon as the owner may. It returns an error if ctx ends before.
func (p *Pool) Wait(ctx context.Context, owner string, n int64) error {
	w := &waiter{n: n, granted: make(chan struct{})}
	p.mu.Lock()
	p.tickets++
	w.ticket = p.tickets
	p.waiting[owner] = append(p.waiting[owner], w)
	p.grant()
	p.mu.Unlock()
	if p.env.Wait(ctx, w.granted) == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	at := slices.Index(p.waiting[owner], w)
	if at < 0 { // granted meanwhile
		return nil
	}
	// The owner's next waiter may need less than this one, and so be allowed now.
	p.dequeue(owner, at)
	p.grant()
	return ctx.Err()
}

// Release returns n that the owner has taken.
func (p *Pool) Release(owner string, n int64) {
	if n == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count(owner, -n)
	p.grant()
}

// Use returns the amount that is taken, and the size of the pool.
func (p *Pool) Use() (held, limit int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.limit - p.free, p.limit
}

func (p *Pool) take(owner string, n int64) bool {
	if n == 0 {
		return true
	}
	if !p.allows(owner, n) {
		return false
	}
	p.count(owner, n)
	return true
}

func (p *Pool) allows(owner string, n int64) bool {
	return AllowsPrincipal(p.held[owner], p.tenants[TenantOf(owner)], n, p.free)
}

// count adds n, which may be negative, to what an owner holds.
func (p *Pool) count(owner string, n int64) {
	p.free -= n
	add(p.held, owner, n)
	// The owner is a principal, and also counts towards its tenant's sum.
	if tenant := TenantOf(owner); tenant != owner {
		add(p.tenants, tenant, n)
	}
}

func add(amounts map[string]int64, name string, n int64) {
	if sum := amounts[name] + n; sum > 0 {
		amounts[name] = sum
	} else {
		delete(amounts, name)
	}
}

// grant serves waiters for as long as possible.
func (p *Pool) grant() {
	for len(p.waiting) > 0 {
		next := ""
		found := false
		for owner, queue := range p.waiting {
			if p.allows(owner, queue[0].n) && (!found || p.precedes(owner, next)) {
				next = owner
				found = true
			}
		}
		if !found {
			return
		}
		w := p.waiting[next][0]
		p.take(next, w.n)
		p.dequeue(next, 0)
		close(w.granted)
	}
}

// precedes reports whether owner a is served before b: its tenant holds less, or else it holds less, or else it has
// waited longer.
func (p *Pool) precedes(a, b string) bool {
	// An owner without a principal is not counted in tenants, so its own amount stands in for that of its tenant.
	if x, y := max(p.tenants[TenantOf(a)], p.held[a]), max(p.tenants[TenantOf(b)], p.held[b]); x != y {
		return x < y
	}
	if p.held[a] != p.held[b] {
		return p.held[a] < p.held[b]
	}
	return p.waiting[a][0].ticket < p.waiting[b][0].ticket
}

func (p *Pool) dequeue(owner string, at int) {
	if p.waiting[owner] = slices.Delete(p.waiting[owner], at, at+1); len(p.waiting[owner]) == 0 {
		delete(p.waiting, owner)
	}
}
