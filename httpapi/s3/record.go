package s3

import (
	"cmp"
	"fmt"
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
	maxRecords     = 2000            // in the memory of a node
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
	if text := b.row.GetCors(); text != "" {
		b.cors, _ = cors.Parse([]byte(text)) // rules that cannot be read allow nothing
	}
	if err != nil {
		return fmt.Errorf("read the settings of %s: %s", bucket, err.Error()) // not the client's fault
	}
	return nil
}

type bucketID struct{ tenant, name string }

// recordCache holds the records that this node has read lately.
type recordCache struct {
	mu      sync.Mutex
	records map[bucketID]*record
	changes uint64 // made through this node
}

// get returns a record that has not expired, or nil, and the count to pass to keep.
func (c *recordCache) get(id bucketID) (b *record, changes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b := c.records[id]; b != nil && time.Until(b.expires) > 0 {
		return b, c.changes
	}
	return nil, c.changes
}

// keep stores a record, unless this node has changed one since get: the read may have missed that change.
func (c *recordCache) keep(id bucketID, b *record, changes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if changes != c.changes {
		return
	}
	if c.records == nil || len(c.records) >= maxRecords {
		c.records = make(map[bucketID]*record)
	}
	c.records[bucketID{strings.Clone(id.tenant), strings.Clone(id.name)}] = b // not the whole request target
}

// drop is called after each attempt to change a record. An attempt that failed may have been applied, too.
func (c *recordCache) drop(id bucketID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes++
	delete(c.records, id)
}

// recordOf returns the record of a bucket, from memory if possible, or nil if there is no such bucket.
func (r *request) recordOf(bucket string) (*record, error) {
	if bucket == "" || bucket == r.bucket && r.recordKnown {
		return r.record, nil
	}
	id := bucketID{r.Tenant, bucket}
	b, changes := r.records.get(id)
	if b == nil {
		var err error
		if b, err = r.readRecord(bucket); err == nil {
			r.records.keep(id, b, changes)
		} else if s3err.Code(err) != s3err.NoSuchBucket.Code {
			return nil, err
		}
	}
	if bucket == r.bucket {
		r.record, r.recordKnown = b, true
	}
	return b, nil
}

// readRecord returns the newest record of a bucket, or NoSuchBucket. A directory with files counts as a bucket.
func (r *request) readRecord(bucket string) (*record, error) {
	b := &record{expires: time.Now().Add(recordLifetime)}
	// Unlike Stat, this never answers from a catalog that may be behind, where a policy could be missing.
	page, err := r.entries(&messages.List{Of: messages.List_BUCKETS, Prefix: bucket, Limit: 1})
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
		if proto.Equal(row, before) {
			r.records.drop(bucketID{r.Tenant, r.bucket})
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
	defer r.records.drop(bucketID{r.Tenant, r.bucket})
	return r.Store.ChangeBucket(r.ctx,
		&messages.ChangeBucket{Tenant: r.Tenant, Name: r.bucket, Row: row, IfVersion: ifVersion})
}
