package admission

import (
	"hash/maphash"
	"slices"
	"sync"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
)

// Class is a kind of caller. Each class has its own request slots, so no class can starve another.
type Class int

// The classes, and the owners between which their slots are shared.
const (
	Tenant    Class = iota // requests about files, by tenant
	Operator               // requests about the cluster, by token
	Anonymous              // requests without verified credentials, by address
	Admin                  // requests of a tenant about its credentials or its audit log, by tenant
	Waiting                // requests that wait for an event, such as a change, by tenant
	classes
)

// String returns the name of the class in metrics.
func (c Class) String() string {
	return [classes]string{"tenant", "operator", "anonymous", "admin", "waiting"}[c]
}

// Claim says whose share a request counts against. Each field divides the share of the one before it.
type Claim struct {
	Class      Class
	Owner      string
	Credential string // a token or key of the owner, or all URLs and forms that one key has signed; may be empty
	Grant      string // one of these URLs or forms; may be empty
}

// shares names the nested shares that a claim counts against, the widest first. The last ones may be equal. The names
// are hashes with a secret seed, so that the gate compares no strings while it is locked.
type shares [3]uint64

var seed = maphash.MakeSeed()

func (c Claim) shares() (s shares) {
	name := uint64(c.Class)
	for i, field := range [...]string{c.Owner, c.Credential, c.Grant} {
		// An empty credential or grant repeats the wider share.
		if i == 0 || field != "" {
			name = maphash.Comparable(seed, [...]uint64{name, uint64(i), maphash.String(seed, field)})
		}
		s[i] = name
	}
	return s
}

// Waiting requests get three quarters as many slots as the tenants, which leaves connections for the other classes.
// These each get an eighth, and at least leastSlots.
const (
	smallShare = 8
	leastSlots = 8
)

// Gate holds the request slots of a node.
type Gate struct {
	limits    [classes]int
	preempted func()

	mu      sync.Mutex
	holders [classes]map[*Session]shares
	held    map[uint64]int // by share; no entry is zero
}

// NewGate returns a gate with tenantSlots for all tenants together. preempted is called for each request that loses
// its slot to another.
func NewGate(tenantSlots int, preempted func()) *Gate {
	small := max(tenantSlots/smallShare, leastSlots)
	g := &Gate{
		limits: [classes]int{
			Tenant: tenantSlots, Operator: small, Anonymous: small, Admin: small, Waiting: max(tenantSlots*3/4, 1),
		},
		preempted: preempted, held: make(map[uint64]int),
	}
	for class := range classes {
		g.holders[class] = make(map[*Session]shares)
	}
	return g
}

// Crowded reports whether more than two thirds of the tenants' slots are in use.
func (g *Gate) Crowded() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return 3*len(g.holders[Tenant]) > 2*g.limits[Tenant]
}

// enter gives s a slot in place of the one that it holds, or returns overloaded. If the owner may take no free slot,
// a request of a much larger share is disconnected, and its slot is used.
func (g *Gate) enter(s *Session, c Claim) error {
	own := c.shares()
	g.mu.Lock()
	var victim *Session
	free := g.limits[c.Class] - len(g.holders[c.Class])
	// An owner may hold at most three times as many slots as stay free, which leaves room for other owners.
	if !credit.Allows(int64(g.held[own[0]]), 1, int64(free)) {
		if victim = g.victimFor(c.Class, own); victim == nil {
			g.mu.Unlock()
			whose := [classes]string{
				"of this tenant", "with this token", "without credentials", "of admins", "that wait for changes",
			}[c.Class]
			return model.Errorf(model.CodeOverloaded, "admit request",
				"too many requests %s are in flight on this node; try again", whose)
		}
		g.remove(victim)
	}
	g.remove(s)
	g.holders[c.Class][s] = own
	g.count(own, 1)
	g.mu.Unlock()
	if victim != nil {
		g.preempted()
		victim.disconnect()
	}
	return nil
}

// victimSample is how many holders of slots are compared. It bounds the cost of a rejection. A share that is large
// enough to keep others out is in nearly every sample.
const victimSample = 64

// victimFor returns a request of the largest share, the one that has waited longest for its client. Only a share with
// more than twice as many slots as own qualifies. It returns nil if there is none, or if the server is working on all
// sampled requests of the largest.
func (g *Gate) victimFor(class Class, own shares) (victim *Session) {
	var largest shares
	var longest int64
	seen := 0
	for s, other := range g.holders[class] {
		since := s.waitingSince()
		if mine, theirs := g.sizes(own, other); theirs > 2*mine { // the factor keeps two shares from taking turns
			best, this := g.sizes(largest, other)
			if victim == nil || this > best || (this == best && since < longest) {
				victim = s
				largest = other
				longest = since
			}
		}
		seen++
		if seen == victimSample {
			break
		}
	}
	// The chosen request does not wait for its client. Only a request that does may lose its slot.
	if longest == notWaiting {
		return nil
	}
	return victim
}

// sizes returns the slots that a and b hold in the widest shares in which they differ. It returns zeros if they are
// equal.
// Two requests of different owners are thus compared by owner, and two of one owner by credential.
func (g *Gate) sizes(a, b shares) (int, int) {
	for i, share := range a {
		if share != b[i] {
			return g.held[share], g.held[b[i]]
		}
	}
	return 0, 0
}

// leave returns the slot of s, unless it has been taken away.
func (g *Gate) leave(s *Session) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.remove(s)
}

func (g *Gate) remove(s *Session) {
	for _, holders := range g.holders {
		if own, holds := holders[s]; holds {
			delete(holders, s)
			g.count(own, -1)
			return
		}
	}
}

func (g *Gate) count(own shares, change int) {
	// A share that is repeated counts once.
	for _, share := range slices.Compact(own[:]) {
		if n := g.held[share] + change; n > 0 {
			g.held[share] = n
		} else {
			delete(g.held, share)
		}
	}
}
