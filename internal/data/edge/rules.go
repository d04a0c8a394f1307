package edge

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
	"tiercel/store/codec"
)

// maxCachedRuleBytes limits the memory of a ruleCache, which counts cachedRuleBytes for each rule and its texts.
const (
	maxCachedRuleBytes = 16 << 20
	cachedRuleBytes    = 256
)

// ruleCache has the encoding rules of tenants. A tenant that is not in it is assumed to have none. Entries do not
// expire, because the coordinator rejects a write that has applied outdated rules.
type ruleCache struct {
	refreshing atomic.Pointer[chan struct{}] // set while a rejected write reads the rules; closed afterwards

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
	// Nothing to do if the cache has this version. Version 0 means no rules, which needs no entry.
	case r.byTenant[tenant].GetVersion():
	case 0:
		delete(r.byTenant, tenant)
	default:
		size := encoding.Bytes(rules.Rules) + cachedRuleBytes*len(rules.Rules)
		if r.byTenant == nil || r.bytes+size > maxCachedRuleBytes {
			r.byTenant = map[string]*messages.EncodingRules{}
			r.bytes = 0
		}
		r.byTenant[tenant] = rules
		r.bytes += size
	}
}

// rulesAfter returns rules that are at least as new as those that were current when a write failed with cause.
func (c *Client) rulesAfter(ctx context.Context, tenant string, cause error) (*messages.EncodingRules, error) {
	// A rejection for outdated rules names the current version. Any other cause names none, and always leads to a read.
	if cached := c.rules.get(tenant); encoding.IsCurrent(cached.GetVersion(), cause) {
		return cached, nil // another write has refreshed them
	}
	// A change rejects many writes. They wait for one read, and read for themselves only if it did not help.
	done := make(chan struct{})
	if c.rules.refreshing.CompareAndSwap(nil, &done) {
		defer func() { close(*c.rules.refreshing.Swap(nil)) }()
	} else if other := c.rules.refreshing.Load(); other != nil {
		_ = c.cfg.Env.Wait(ctx, *other) // if ctx has ended, the next request fails
	}
	if cached := c.rules.get(tenant); encoding.IsCurrent(cached.GetVersion(), cause) {
		return cached, nil
	}
	return c.readRules(ctx, tenant)
}

// EncodingRules returns the current encoding rules of a tenant, sorted by prefix. The caller must not change them.
func (c *Client) EncodingRules(ctx context.Context, tenant string) ([]*messages.EncodingRule, error) {
	rules, err := c.readRules(ctx, tenant)
	return rules.GetRules(), err
}

func (c *Client) readRules(ctx context.Context, tenant string) (*messages.EncodingRules, error) {
	rules, err := messages.Ask(ctx, c, tenant, &messages.EncodingQuery{})
	if err != nil {
		return nil, err
	}
	c.rules.put(tenant, rules)
	return rules, nil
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
	if err := encoding.Check(set); err != nil || set.Remove || !set.Rule.Encrypt {
		return err
	}
	_, err := c.keyFor(ctx, set.Tenant, model.Encryption{Mode: model.WithNamedKey, KeyName: set.Rule.KeyName})
	return err
}

// An estimate lists at most estimatePages pages of files, and reads one block for each of its samples.
const (
	estimatePages   = 10
	estimateSamples = 64
)

// EstimateEncoding is a dry run of SetEncoding. It returns the disk space of the current files with the rule's prefix,
// now and if they were written after the change. The samples are evenly spaced over their content.
func (c *Client) EstimateEncoding(ctx context.Context, set *messages.SetEncoding) (*messages.EncodingEstimate, error) {
	if err := c.checkRule(ctx, set); err != nil {
		return nil, err
	}
	after, err := messages.Ask(ctx, c, set.Tenant, &messages.EncodingPreviewQuery{Change: set})
	if err != nil {
		return nil, err
	}
	status, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	e := &estimate{client: c, tenant: set.Tenant, rules: after.GetRules(), cluster: status.Cluster}
	if err := e.list(ctx, set.Rule.Prefix); err != nil {
		return nil, err
	}
	for i := uint64(0); i < estimateSamples && e.sum.ContentBytes > 0; i++ {
		// Each sample is in the middle of one of estimateSamples equal slices of the content.
		err := e.sample(ctx, e.sum.ContentBytes*(2*i+1)/(2*estimateSamples))
		if err != nil && model.CodeOf(err) != model.CodeNotFound { // not_found: it was deleted or moved meanwhile
			return nil, err
		}
	}
	// Each sample that could be taken stands for an equal share of the content.
	weight := float64(e.sum.ContentBytes) / max(1, e.samples)
	e.sum.DiskBytes = uint64(e.now * weight)
	e.sum.DiskBytesAfter = uint64(e.after * weight)
	return &e.sum, nil
}

// estimate is the state of EstimateEncoding.
type estimate struct {
	client  *Client
	tenant  string
	rules   []*messages.EncodingRule // after the change
	cluster *messages.ClusterRow
	sum     messages.EncodingEstimate

	paths  []string
	starts []uint64 // of each file in the content of all

	path    string // of the previous sample
	stat    *messages.StatReply
	extents []*messages.Extent

	samples, now, after float64 // sums over the samples of 1, and of the bytes on disk for each byte of content
}

func (e *estimate) list(ctx context.Context, prefix string) error {
	next := ""
	for range estimatePages {
		page, err := e.client.List(ctx,
			&messages.List{Tenant: e.tenant, Prefix: prefix, After: next, Limit: model.MaxListLimit})
		if err != nil {
			return err
		}
		for _, f := range page.Files {
			e.paths = append(e.paths, f.Path)
			e.starts = append(e.starts, e.sum.ContentBytes)
			e.sum.Files++
			e.sum.ContentBytes += f.Row.SizeBytes
		}
		if next = page.Next; next == "" {
			return nil
		}
	}
	e.sum.Partial = true
	return nil
}

// sample adds the record at a position in the content of all files.
func (e *estimate) sample(ctx context.Context, at uint64) error {
	// This finds the first file that starts after at. The one before it contains at, and so is never an empty file.
	following, _ := slices.BinarySearch(e.starts, at+1)
	if path := e.paths[following-1]; path != e.path {
		stat, err := e.client.Stat(ctx, e.tenant, path, true)
		if err != nil {
			return err
		}
		extents, err := e.client.Extents(ctx, e.tenant, path, stat.Row)
		if err != nil {
			return err
		}
		e.path = path
		e.stat = stat
		e.extents = extents
	}
	at -= e.starts[following-1]
	for _, x := range e.extents {
		if at < x.ContentBytes() {
			return e.addRecord(ctx, x, at)
		}
		at -= x.ContentBytes()
	}
	return nil // a shorter file has replaced it
}

// addRecord adds a record, assuming that all of it compresses like the block at a position.
func (e *estimate) addRecord(ctx context.Context, x *messages.Extent, at uint64) error {
	i := slices.IndexFunc(e.stat.Volumes, func(v *messages.VolumeRow) bool { return v.Id == x.Volume })
	if i < 0 {
		return nil // it has just been moved
	}
	v := e.stat.Volumes[i]
	rule := encoding.For(e.rules, e.path)
	body := x.ContentBytes()
	// Content with a customer's key is never compressed, and could not be read here.
	if rule.GetCompress() && !e.stat.Row.NeedsCustomerKey() {
		from := at - at%codec.BlockBytes
		block, err := e.client.ReadExtent(ctx, x, from, min(from+codec.BlockBytes, body), nil)
		if err != nil {
			return err
		}
		packed, _, err := codec.Encode(slices.Clone(block), codec.Options{Compress: true})
		if err != nil {
			return err
		}
		e.sum.SampledBytes += uint64(len(block))
		body = body * uint64(len(packed)) / uint64(len(block))
	}
	if rule.GetEncrypt() {
		body = uint64(codec.Bound(int(body)))
	}
	// The record would be coded if it is large enough and its tier allows the rule's scheme. Otherwise it has full
	// copies: as many as now, or the tier's number if it is coded now.
	scheme := model.Replicated
	members := len(v.Members)
	large := encoding.LargeEnough(e.cluster.GetSettings(), body, x.ContentBytes(), e.stat.Row.SizeBytes)
	if s := model.Scheme(rule.GetErasure()); large &&
		tier.AllowsScheme(e.cluster.GetTiers(), model.Tier(v.Tier), int(e.cluster.GetReplicationFactor()), s) {
		scheme = s
		members = s.Fragments()
	} else if v.Scheme().Coded() {
		members = int(e.stat.CopiesWanted)
	}
	// RecordBytes is the size on one member. The record's overhead is assumed to stay the same.
	header := x.RecordBytes - v.Scheme().MemberBytes(x.BodyBytes)
	e.samples++
	e.now += float64(x.RecordBytes) * float64(len(v.Members)) / float64(x.ContentBytes())
	e.after += float64(header+scheme.MemberBytes(body)) * float64(members) / float64(x.ContentBytes())
	return nil
}
