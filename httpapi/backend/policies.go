package backend

import (
	"context"
	"maps"
	"sync"
	"time"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	policyLifetime = 2 * time.Second // after half of it, one request reads the policies again while the others go on
	policyIdleTime = time.Minute     // after which a tenant is forgotten
)

// PolicyCache implements Policies. It is safe for concurrent use.
type PolicyCache struct {
	list func(context.Context, *messages.List) (*messages.ListReply, error)
	now  func() time.Time

	mu      sync.Mutex
	tenants map[string]*tenantPolicies
	sweptAt time.Time
}

type tenantPolicies struct {
	known   policySet
	readAt  time.Time
	reading *policyRead // nil if no read is in flight
}

// policySet has policies and the versions of their rows, by bucket.
type policySet struct {
	policies map[string]*policy.Policy
	versions map[string]uint64
}

type policyRead struct {
	done chan struct{}
	set  policySet
	err  error
}

// NewPolicyCache returns an empty cache that reads buckets with list.
func NewPolicyCache(list func(context.Context, *messages.List) (*messages.ListReply, error)) *PolicyCache {
	return &PolicyCache{list: list, now: time.Now, tenants: map[string]*tenantPolicies{}}
}

// Forget makes later requests of a tenant wait for a new read.
func (c *PolicyCache) Forget(tenant string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.tenants[tenant]; t != nil { // a read in flight stores its result in the old entry
		c.tenants[tenant] = &tenantPolicies{known: t.known}
	}
}

// All implements Policies.
func (c *PolicyCache) All(ctx context.Context, tenant string) (map[string]*policy.Policy, error) {
	now := c.now()
	c.mu.Lock()
	t := c.entry(tenant, now)
	known, read, age := t.known, t.reading, now.Sub(t.readAt)
	leads := read == nil && age >= policyLifetime/2
	if leads {
		read = &policyRead{done: make(chan struct{})}
		t.reading = read
	}
	c.mu.Unlock()
	switch {
	case leads:
		read.set, read.err = c.read(ctx, tenant, known)
		c.mu.Lock()
		if t.reading = nil; read.err == nil {
			t.known, t.readAt = read.set, c.now()
		}
		c.mu.Unlock()
		close(read.done)
	case age < policyLifetime:
		return known.policies, nil
	}
	<-read.done // it began earlier, and has the same timeout
	return read.set.policies, read.err
}

func (c *PolicyCache) entry(tenant string, now time.Time) *tenantPolicies {
	if t := c.tenants[tenant]; t != nil {
		return t
	}
	if now.Sub(c.sweptAt) > policyIdleTime {
		maps.DeleteFunc(c.tenants, func(_ string, t *tenantPolicies) bool { return now.Sub(t.readAt) > policyIdleTime })
		c.sweptAt = now
	}
	c.tenants[tenant] = &tenantPolicies{}
	return c.tenants[tenant]
}

// read lists the buckets of a tenant. Without a master it uses the node's own catalog, as reads of files do. That may
// be behind, so it then gives up no known policy, except for a newer one.
func (c *PolicyCache) read(ctx context.Context, tenant string, known policySet) (policySet, error) {
	set, unchecked := policySet{map[string]*policy.Policy{}, map[string]uint64{}}, false
	for after, more := "", true; more; more = after != "" {
		page, err := c.list(ctx,
			&messages.List{Tenant: tenant, Of: messages.List_BUCKETS, After: after, Limit: model.MaxListLimit})
		if err != nil {
			return policySet{}, err
		}
		for _, b := range page.Buckets {
			if b.Row.GetPolicy() == "" {
				continue
			}
			p := known.policies[b.Name]
			if p == nil || known.versions[b.Name] != b.Row.Version {
				if p, err = policy.Parse([]byte(b.Row.Policy), b.Name); err != nil {
					p = policy.DenyAll()
				}
			}
			set.policies[b.Name], set.versions[b.Name] = p, b.Row.Version
		}
		after, unchecked = page.Next, unchecked || page.Unchecked
	}
	for name, version := range known.versions {
		if unchecked && version > set.versions[name] {
			set.policies[name], set.versions[name] = known.policies[name], version
		}
	}
	return set, nil
}
