package edge

import (
	"context"
	"sync"

	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxCachedRuleBytes limits the memory of a ruleCache, which counts cachedRuleBytes for each rule and its texts.
const (
	maxCachedRuleBytes = 16 << 20
	cachedRuleBytes    = 256
)

// ruleCache has the encoding rules of tenants. A tenant that is not in it is assumed to have none. Entries do not
// expire, because the coordinator rejects a write that has applied outdated rules.
type ruleCache struct {
	refreshing chan struct{} // holds a token while a rejected write reads the rules

	mu       sync.RWMutex
	byTenant map[string]*messages.EncodingRules
	bytes    int // added since it was last emptied
}

func (r *ruleCache) get(tenant string) *messages.EncodingRules {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.byTenant[tenant]
}

func (r *ruleCache) put(tenant string, rules *messages.EncodingRules) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch rules.GetVersion() {
	case r.byTenant[tenant].GetVersion():
	case 0:
		delete(r.byTenant, tenant)
	default:
		size := encoding.Bytes(rules.Rules) + cachedRuleBytes*len(rules.Rules)
		if r.byTenant == nil || r.bytes+size > maxCachedRuleBytes {
			r.byTenant, r.bytes = map[string]*messages.EncodingRules{}, 0
		}
		r.byTenant[tenant] = rules
		r.bytes += size
	}
}

// rulesChanged reports whether a write has failed because of outdated rules, and they have been refreshed. The caller
// must limit its retries.
func (c *Client) rulesChanged(ctx context.Context, tenant string, err error) bool {
	if reason := model.ReasonOf(err); reason != model.ReasonRulesChanged && reason != model.ReasonEncryptionRequired {
		return false
	}
	select {
	case c.rules.refreshing <- struct{}{}:
		defer func() { <-c.rules.refreshing }()
	case <-ctx.Done():
		return false
	}
	if encoding.IsCurrent(c.rules.get(tenant).GetVersion(), err) {
		return true // another write has refreshed them
	}
	_, err = c.EncodingRules(ctx, tenant)
	return err == nil
}

// EncodingRules returns the current encoding rules of a tenant, sorted by prefix. The caller must not change them.
func (c *Client) EncodingRules(ctx context.Context, tenant string) ([]*messages.EncodingRule, error) {
	page, err := c.List(ctx, &messages.List{
		Header: &messages.Header{CheckedOnly: true}, Of: messages.List_ENCODING, Tenant: tenant, Prefix: "/",
	})
	if err != nil {
		return nil, err
	}
	c.rules.put(tenant, page.Encoding)
	return page.Encoding.GetRules(), nil
}

// SetEncoding sets or removes an encoding rule, and reports whether its prefix had one. It returns invalid_argument for
// a rule that the cluster cannot follow.
func (c *Client) SetEncoding(ctx context.Context, set *messages.SetEncoding) (existed bool, err error) {
	if err := c.checkRule(ctx, set); err != nil {
		return false, err
	}
	res, err := c.mutate(ctx, "set encoding rule", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Encoding{Encoding: set},
	})
	return res.GetId() != 0, err
}

// checkRule makes the checks of a rule that do not need the catalog.
func (c *Client) checkRule(ctx context.Context, set *messages.SetEncoding) error {
	return encoding.Check(set)
}
