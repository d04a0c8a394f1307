package s3

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/cors"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

type bucketRow = messages.BucketRow

const (
	recordLifetime = 2 * time.Second // how long a node uses a record before it reads it again
	maxRecords     = 2000            // single reads after which the cache is swept
	tenantIdleTime = time.Minute     // after which a sweep forgets the policies of a tenant
	recordTries    = 32              // of a change that races with others
)

// record holds the settings of a bucket. It is never modified.
type record struct {
	row     *bucketRow     // nil for a directory that was made by other means than S3
	policy  *policy.Policy // nil if there is none
	cors    *cors.Config   // nil if there are no rules
	block   publicAccessBlock
	expires time.Time
}

// parse fills the fields that are derived from the row.
func (b *record) parse(bucket string) (err error) {
	if text := b.row.GetPolicy(); text != "" {
		b.policy, err = policy.Parse([]byte(text), bucket)
	}
	if text := b.row.GetPublicAccessBlock(); text != "" && err == nil {
		err = decodeXML([]byte(text), rootPublicBlock, &b.block)
	}
	if err == nil && b.policy != nil && b.row.PolicyByAdmin && !b.block.RestrictPublicBuckets {
		b.policy = b.policy.OpeningRepositories()
	}
	if text := b.row.GetCors(); text != "" {
		b.cors, _ = cors.Parse([]byte(text)) // rules that cannot be read allow nothing
	}
	if err != nil {
		return fmt.Errorf("read the settings of %s: %s", bucket, err.Error()) // not the client's fault
	}
	return nil
}

type bucketID struct{ tenant, name string }

// BucketCache holds the settings of buckets for all interfaces of a node. S3 reads single buckets, and the others need
// all policies of a tenant. Both kinds of read update the same records. It is safe for concurrent use.
type BucketCache struct {
	store messages.Querier

	mu      sync.Mutex
	tenants map[string]*tenantBuckets
	changes uint64 // made through this node
	kept    int    // single reads since sweptAt
	sweptAt time.Time
}

type tenantBuckets struct {
	records  map[string]*record
	policies map[string]*policy.Policy // derived from records, and never modified; nil: out of date
	listedAt time.Time                 // when records had all policies
	listing  *policyListing            // nil if none is in flight
}

type policyListing struct {
	done     chan struct{}
	policies map[string]*policy.Policy
	err      error
}

// NewBucketCache returns an empty cache of the buckets in store.
func NewBucketCache(store messages.Querier) *BucketCache {
	return &BucketCache{store: store, tenants: map[string]*tenantBuckets{}}
}

// entry returns the buckets of a tenant. It needs c.mu. From time to time it first sweeps the cache. That removes the
// records without a policy, which All does not need, and the other tenants whose policies have not been listed lately.
func (c *BucketCache) entry(tenant string, now time.Time) *tenantBuckets {
	if c.kept >= maxRecords || now.Sub(c.sweptAt) > tenantIdleTime {
		maps.DeleteFunc(c.tenants, func(name string, t *tenantBuckets) bool {
			maps.DeleteFunc(t.records, func(_ string, b *record) bool { return b.policy == nil })
			return name != tenant && t.listing == nil && now.Sub(t.listedAt) > tenantIdleTime
		})
		c.kept = 0
		c.sweptAt = now
	}
	t := c.tenants[tenant]
	if t == nil {
		t = &tenantBuckets{records: map[string]*record{}}
		c.tenants[strings.Clone(tenant)] = t // not the whole request target
	}
	return t
}

// get returns a record that has not expired, or nil, and the count to pass to keep.
func (c *BucketCache) get(id bucketID) (b *record, changes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.tenants[id.tenant]; t != nil {
		if b := t.records[id.name]; b != nil && time.Until(b.expires) > 0 {
			return b, c.changes
		}
	}
	return nil, c.changes
}

// keep stores a record, unless this node has changed one since get: the read may have missed that change.
func (c *BucketCache) keep(id bucketID, b *record, changes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.entry(id.tenant, time.Now())
	old := cmp.Or(t.records[id.name], &record{})
	c.kept++
	// An expiry counts from the start of its read, so the record with the later one is the fresher.
	if changes != c.changes || old.expires.After(b.expires) {
		return
	}
	// All derives the policies from the records again.
	if old.row.GetVersion() != b.row.GetVersion() && (old.policy != nil || b.policy != nil) {
		t.policies = nil
	}
	t.records[strings.Clone(id.name)] = b
}

// drop is called after each attempt to change a record. An attempt that failed may have been applied, too. The record
// stays as an expired one, in case the next listing is unchecked.
func (c *BucketCache) drop(id bucketID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes++
	if t := c.tenants[id.tenant]; t != nil {
		// A listing in flight may have missed the change, so it must not be stored. The next All lists again.
		t.listing = nil
		t.listedAt = time.Now().Add(-recordLifetime)
		if b := t.records[id.name]; b != nil {
			t.records[strings.Clone(id.name)] = b.until(time.Time{})
		}
	}
}

// Forget is drop for the other interfaces.
func (c *BucketCache) Forget(tenant, bucket string) { c.drop(bucketID{tenant, bucket}) }

// until returns a copy of b with another expiry.
func (b *record) until(expires time.Time) *record {
	next := *b
	next.expires = expires
	return &next
}

// All returns the policies of a tenant by bucket. After half of their lifetime, one caller lists them again while the
// others continue.
func (c *BucketCache) All(ctx context.Context, tenant string) (map[string]*policy.Policy, error) {
	now := time.Now()
	c.mu.Lock()
	t := c.entry(tenant, now)
	l := t.listing
	age := now.Sub(t.listedAt)
	switch {
	// The policies are fresh, or they are still valid and another caller is already listing them.
	case age < recordLifetime/2, age < recordLifetime && l != nil:
		defer c.mu.Unlock()
		if t.policies == nil {
			t.policies = policiesOf(t.records)
		}
		return t.policies, nil
	case l != nil:
		c.mu.Unlock()
		<-l.done // it began earlier, and has the same timeout
		return l.policies, l.err
	}
	l = &policyListing{done: make(chan struct{})}
	known := maps.Clone(t.records)
	t.listing = l
	c.mu.Unlock()
	defer close(l.done)
	expires := now.Add(recordLifetime)
	listed, unchecked, err := c.listPolicies(ctx, tenant, known, expires)

	c.mu.Lock()
	defer c.mu.Unlock()
	for name, old := range t.records {
		// A cached record survives the listing in three cases. It was read after the listing began. The listing lacks
		// the bucket and proves nothing by that, because it is unchecked or the bucket had no policy to list. Or the
		// listing is unchecked, and so may be behind, and has no newer version of the row.
		if b := listed[name]; old.expires.After(expires) || (b == nil && (unchecked || old.policy == nil)) ||
			(unchecked && old.row.GetVersion() >= b.row.Version) {
			listed[name] = old
		}
	}
	if l.err = err; err == nil {
		l.policies = policiesOf(listed)
	}
	if t.listing == l { // otherwise this node has changed a bucket meanwhile
		if t.listing = nil; err == nil {
			t.records = listed
			t.policies = l.policies
			t.listedAt = time.Now()
		}
	}
	return l.policies, l.err
}

func policiesOf(records map[string]*record) map[string]*policy.Policy {
	all := map[string]*policy.Policy{}
	for name, b := range records {
		if b.policy != nil {
			all[name] = b.policy
		}
	}
	return all
}

// listPolicies returns the records that have a policy. Without a master it uses the node's own catalog, as reads of
// files do. Such records and unreadable ones are expired, so that S3 does not use them.
func (c *BucketCache) listPolicies(
	ctx context.Context, tenant string, known map[string]*record, expires time.Time,
) (listed map[string]*record, unchecked bool, _ error) {
	listed = map[string]*record{}
	for after, more := "", true; more; more = after != "" {
		reply, err := c.store.Query(ctx, messages.NewQuery(tenant, &messages.BucketsQuery{After: after}))
		if err != nil {
			return listed, unchecked, err
		}
		after = reply.Buckets.GetNext()
		if reply.Unchecked {
			unchecked = true
			expires = time.Time{}
		}
		for _, named := range reply.Buckets.GetBuckets() {
			if named.Row.GetPolicy() == "" {
				continue
			}
			b := &record{row: named.Row, expires: expires}
			old := known[named.Name]
			// An unchanged row is not parsed again. A bucket whose settings cannot be parsed denies everything, because
			// its policy may have had a Deny.
			if old != nil && !old.expires.IsZero() && proto.Equal(old.row, b.row) {
				b = old.until(expires)
			} else if b.parse(named.Name) != nil {
				b = &record{row: named.Row, policy: policy.DenyAll()}
			}
			listed[named.Name] = b
		}
	}
	return listed, unchecked, nil
}

// recordOf returns the record of a bucket, from memory if possible, or nil if there is no such bucket.
func (r *request) recordOf(bucket string) (*record, error) {
	// A request keeps the first record of its own bucket, so that all its decisions use the same settings.
	if bucket == "" || (bucket == r.bucket && r.recordKnown) {
		return r.record, nil
	}
	id := bucketID{r.Tenant, bucket}
	b, changes := r.Buckets.get(id)
	if b == nil {
		var err error
		if b, err = r.readRecord(bucket); err == nil {
			r.Buckets.keep(id, b, changes)
		} else if s3err.Code(err) != s3err.NoSuchBucket.Code {
			return nil, err
		}
	}
	if bucket == r.bucket {
		r.record = b
		r.recordKnown = true
	}
	return b, nil
}

// readRecord returns the newest record of a bucket, or NoSuchBucket. A directory with files counts as a bucket.
func (r *request) readRecord(bucket string) (*record, error) {
	b := &record{expires: time.Now().Add(recordLifetime)}
	// Unlike Stat, this never answers from a catalog that may be behind, where a policy could be missing.
	page, err := messages.Ask(r.ctx, r.Store, r.Tenant, &messages.BucketsQuery{NamePrefix: bucket, Limit: 1})
	if err != nil {
		return nil, err
	}
	if b.row = page.Bucket(bucket); b.row != nil {
		err = b.parse(bucket)
	} else if empty, unknown := r.isEmpty(bucket); empty {
		err = errNoBucket(bucket)
	} else {
		err = unknown
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}

// isEmpty reports whether a bucket has no file, old version or delete marker.
func (r *request) isEmpty(bucket string) (bool, error) {
	page, err := r.entries(&messages.List{Prefix: "/" + bucket + "/", Of: messages.List_VERSIONS, Limit: 1})
	return err == nil && len(page.Files) == 0, err
}

// setting returns the newest value of a setting. If the bucket does not have it, it returns a 404 with this code.
func (r *request) setting(get func(*bucketRow) string, code, message string) (string, error) {
	b, err := r.readRecord(r.bucket)
	if err != nil {
		return "", err
	}
	if get(b.row) == "" {
		return "", r.errNotConfigured(code, message)
	}
	return get(b.row), nil
}

func (r *request) errNotConfigured(code, message string) error {
	return s3err.New(http.StatusNotFound, code, "%s", message).With("BucketName", r.bucket)
}

// removes returns the handler that deletes a setting.
func removes(unset func(*bucketRow)) func(*request) error {
	return func(r *request) error { return r.noContent(r.changeSettings(unset, nil)) }
}

// changeSettings changes some settings and keeps the others. allowed, if not nil, may reject the change because of the
// other settings; they cannot change in between.
func (r *request) changeSettings(change func(*bucketRow), allowed func(*record) error) error {
	for range recordTries {
		old, err := r.readRecord(r.bucket)
		if err == nil && allowed != nil {
			err = allowed(old)
		}
		if err != nil {
			return err
		}
		before := cmp.Or(old.row, &bucketRow{CreatedUnixMs: 1}) // a plain directory stays listed with the date 1970
		row := proto.CloneOf(before)
		change(row)
		// Nothing needs to be written, but the cached record may be older than the one that was just read.
		if proto.Equal(row, before) {
			r.Buckets.drop(bucketID{r.Tenant, r.bucket})
			return nil
		}
		if err := r.writeBucket(row, &before.Version); model.CodeOf(err) != model.CodePreconditionFailed {
			return err
		}
	}
	return model.Errorf(model.CodeOverloaded, "change bucket", "other requests keep changing this bucket; try again")
}

// writeBucket sends a ChangeBucket for the request's bucket.
func (r *request) writeBucket(row *bucketRow, ifVersion *uint64) error {
	if row.SettingsBytes() > model.MaxMetaBytes || !utf8.ValidString(row.GetPolicy()) {
		return model.Errorf(model.CodeInvalidArgument, "change bucket",
			"the policy, CORS rules and tags of a bucket must be UTF-8 of at most %d bytes together",
			model.MaxMetaBytes)
	}
	defer r.Buckets.drop(bucketID{r.Tenant, r.bucket})
	return r.Store.ChangeBucket(r.ctx,
		&messages.ChangeBucket{Tenant: r.Tenant, Name: r.bucket, Row: row, IfVersion: ifVersion})
}
