package s3

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/cors"
	"tiercel/httpapi/s3/policy"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

const bucketsDir = model.RecordsDir + "buckets/"

// The record of a bucket is an empty file in bucketsDir. Its system attributes are the bucket's settings, so they are
// as durable as the catalog, and no volume is needed to read them. It also uses metaTags and metaACL.
const (
	metaCreated     model.SystemKey = model.MetaHidden + "created" // Unix seconds; absent until the first change
	metaPolicy      model.SystemKey = model.MetaHidden + "policy"
	metaCORS        model.SystemKey = model.MetaHidden + "cors"
	metaLocation    model.SystemKey = model.MetaHidden + "location"
	metaOwnership   model.SystemKey = model.MetaHidden + "ownership"
	metaPublicBlock model.SystemKey = model.MetaHidden + "block" // as XML
)

const (
	recordLifetime = 2 * time.Second // how long a node uses a record before it reads it again
	maxRecords     = 2000            // in the memory of a node
	recordTries    = 32              // of a change that races with others
)

// record holds the settings of a bucket. It is never modified.
type record struct {
	row     *messages.FileRow // nil for a directory that was made by other means than S3
	policy  *policy.Policy    // nil if there is none
	cors    *cors.Config      // nil if there are no rules
	block   publicAccessBlock
	expires time.Time
}

func (b *record) setting(key model.SystemKey) string { return key.In(b.row.GetMeta()) }

// has reports whether the settings have these values.
func (b *record) has(values map[model.SystemKey]string) bool {
	for key, value := range values {
		if b.setting(key) != value {
			return false
		}
	}
	return true
}

// parse fills the fields that are derived from the row.
func (b *record) parse(bucket string) (err error) {
	if text := b.setting(metaPolicy); text != "" {
		b.policy, err = policy.Parse([]byte(text), bucket)
	}
	if text := b.setting(metaPublicBlock); text != "" && err == nil {
		err = decodeXML([]byte(text), rootPublicBlock, &b.block)
	}
	if text := b.setting(metaCORS); text != "" {
		b.cors, _ = cors.Parse([]byte(text)) // rules that cannot be read allow nothing
	}
	if err != nil {
		return fmt.Errorf("read the settings of %s: %s", bucket, err.Error()) // not the client's fault
	}
	return nil
}

// createdAt returns the creation time of a bucket from the row of its record. Without a row it is the start of 1970.
func createdAt(row *messages.FileRow) time.Time {
	seconds, err := strconv.ParseInt(metaCreated.In(row.GetMeta()), 10, 64)
	if err != nil {
		seconds = row.GetModifiedUnixMs() / 1000
	}
	return time.Unix(seconds, 0).UTC()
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
	b, path := &record{expires: time.Now().Add(recordLifetime)}, bucketsDir+bucket
	// Unlike Stat, this never answers from a catalog that may be behind, where a policy could be missing.
	page, err := r.entries(&messages.List{Prefix: path, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(page.Files) > 0 && page.Files[0].Path == path {
		b.row = page.Files[0].Row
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
func (r *request) setting(key model.SystemKey, code, message string) (string, error) {
	b, err := r.readRecord(r.bucket)
	if err != nil {
		return "", err
	}
	if b.setting(key) == "" {
		return "", r.errNotConfigured(code, message)
	}
	return b.setting(key), nil
}

func (r *request) errNotConfigured(code, message string) error {
	return s3err.New(http.StatusNotFound, code, "%s", message).With("BucketName", r.bucket)
}

// removes returns the handler that deletes a setting.
func removes(key model.SystemKey) func(*request) error {
	return func(r *request) error { return r.noContent(r.setSetting(key, "", nil)) }
}

// setSetting changes one setting and keeps the others. An empty value removes it. allowed, if not nil, may reject the
// change because of the other settings; they cannot change in between.
func (r *request) setSetting(key model.SystemKey, value string, allowed func(*record) error) error {
	return r.setSettings(map[model.SystemKey]string{key: value}, allowed)
}

// setSettings is setSetting for several settings, which change together.
func (r *request) setSettings(values map[model.SystemKey]string, allowed func(*record) error) error {
	defer r.records.drop(bucketID{r.Tenant, r.bucket})
	for range recordTries {
		old, err := r.readRecord(r.bucket)
		if err == nil && allowed != nil {
			err = allowed(old)
		}
		if err == nil && !old.has(values) {
			meta := model.DecodeMeta(old.row.GetMeta())
			meta.Set(metaCreated, strconv.FormatInt(createdAt(old.row).Unix(), 10))
			for key, value := range values {
				meta.Set(key, value)
			}
			err = r.writeRecord(old.row, meta)
		}
		if model.CodeOf(err) != model.CodePreconditionFailed && !isNotFound(err) {
			return err
		}
	}
	return model.Errorf(model.CodeOverloaded, "change bucket", "other requests keep changing this bucket; try again")
}

// writeRecord writes a record, on the condition that its row is still old. That is nil for a new record.
func (r *request) writeRecord(old *messages.FileRow, meta model.Meta) (err error) {
	req := &model.PutRequest{Path: bucketsDir + r.bucket, MustNotExist: old == nil}
	if req.Meta, err = meta.Encode(); err != nil {
		return model.Errorf(model.CodeInvalidArgument, "change bucket",
			"the policy, CORS rules and tags of a bucket may have at most %d bytes together", model.MaxMetaBytes)
	}
	if old != nil {
		req.IfMatch, req.Versions = true, []uint64{old.Version}
	}
	_, err = r.put(req)
	return err
}
